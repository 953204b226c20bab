// Package quota holds the quotas of prefixes and users, and counts what each such prefix holds: its live keys, and the
// bytes of these keys and their values.
//
// A command is judged by its net effect before it writes anything (Change). It is refused only if it makes a prefix
// grow in bytes or keys and leaves it above that limit, so a command that frees space succeeds however full the prefix
// is. A key counts towards every prefix that it begins with.
//
// When a prefix gets a quota, its existing keys are counted in key order, in bounded steps, each of which is a command
// in the log. Meanwhile, writes to keys that are already counted update the count, and later steps pick up the other
// writes. A partial count is never too high, so a write that it refuses would also be refused by the complete count.
//
// Rates are only stored here. Each member enforces them before a request reaches the log.
//
// Goroutines: none. Only the apply goroutine uses a Table, except for Table.View. A View is safe for concurrent use.
//
// Limits: MaxQuotas, MaxNameBytes, stepKeys and stepBytes.
package quota
