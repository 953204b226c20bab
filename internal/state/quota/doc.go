// Package quota holds the quotas of prefixes and users, and counts what each such prefix holds: its live keys, and the
// bytes of these keys and their values.
//
// A command is judged by its net effect before it writes anything (Change). It is refused if it makes a prefix grow in
// bytes or keys and leaves it above that limit, so whatever frees space passes, however full the prefix is. A key counts
// for every prefix that it has.
//
// The keys that a prefix has when it gets its quota are counted in bounded steps, in key order, each step by a command of
// the log. Meanwhile the count follows the writes below the next key to count; the steps find the others. A partial
// count is never too high, so a write that it refuses would also be refused by the whole one.
//
// Rates are only stored here. Each member enforces them before a request reaches the log.
//
// Goroutines: none. Only the apply goroutine uses a Table, except for Table.View. A View is safe for concurrent use.
//
// Limits: MaxQuotas, MaxNameBytes, stepKeys and stepBytes.
package quota
