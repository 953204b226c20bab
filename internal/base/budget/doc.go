// Package budget divides a member's memory limit, and queues the work of clients fairly when its part is used up.
//
// A Budget has one Pool for each kind of work. Work takes a Share of a pool before it allocates, and releases it when the
// memory is garbage. Work that needs at most SmallBytes takes none unless there is a flood of it, so keepalives, small
// transactions and health checks go on, and so does raft. A Tally counts such work by its number, and refuses the connection that has too much of it.
//
// Waiting work is served by start-time fair queueing on bytes: first among users (or addresses, for clients without a name),
// then among the connections of one. A modest share of a connection that holds little passes the queue in a lane of its own.
//
// Goroutines: while work waits, Budget.Run shrinks the shares of slow clients or moves them to their pool's reserve, and when that
// is full it drops the clients that neither read nor send. LimitRuntime and LimitGrowth steer the garbage collector.
//
// Invariants: work holds at most one share of a pool, and waits for Requests before Reads, so waiting cannot deadlock. A
// share that is larger than its pool is granted when it is the only one. A pool's mutex is not held while a Peer is called.
//
// Limits: see Plan, SmallBytes and StallTime.
package budget
