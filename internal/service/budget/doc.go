// Package budget keeps the work of a member's clients within its memory limit, with one rule: a connection gets more
// memory only while it holds less than is still free.
//
// The rule is that of the shared buffer in a network switch. One busy connection takes half of the budget, two take a
// third each, and so on, so a newcomer finds room without a lane or a reserve that is set aside for it. The rule does
// not look at the size of the next piece of work, so large work cannot starve. The price is that the last piece may
// overdraw the budget, and the budget is small enough to allow for that.
//
// Work that ends, such as a request or a response, takes a Share, and waits in the queue if the rule says no. What
// stays open, such as a stream or a watcher, would wait for ever and would hold up work for ever. A Tally therefore
// counts it apart, by the same rule, and refuses it instead.
//
// Goroutines: Budget.Run ends the calls of clients that have stalled. SteerCollector adjusts the garbage collector.
//
// Invariants: a share holds nothing while it waits and a call has one share, so waiting cannot deadlock. The mutex of
// a Budget is not held while a Peer is called.
//
// Limits: see Limit, from which all sizes follow, and StallTime.
package budget
