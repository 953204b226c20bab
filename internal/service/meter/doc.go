// Package meter estimates which clients and which keys cause the load of a member, for "keelson top".
//
// A Meter sees a sample of all calls. While there are few, that is every call; under load it takes one of many, so that
// it never records more than some hundred per second. Each sampled call counts for those that were left out.
//
// Keys are counted below their prefixes, which end with a slash, at every depth up to MaxDepth. The number of counted
// prefixes and clients is limited: those that cost least are forgotten first. So everything that matters is there, and
// what is rare may be missing.
//
// All figures are averages over about the last ten seconds. Older calls fade out exponentially: nothing has to run
// periodically, and two readers do not disturb each other.
//
// HeldBack is the one table of the clients that a limit has delayed or refused.
//
// Goroutines: none. A Meter is safe for concurrent use.
//
// Limits: MaxRows, maxSamplesPerSecond, maxPrefixBytes and maxHeldBack.
package meter
