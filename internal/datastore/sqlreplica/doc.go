// Package sqlreplica replicates commands through a log in a SQL database: it puts them into one order with the other servers and
// applies them to the state machine. Its Replica implements replication.Replica. Package sqllog keeps the log.
//
// # From Propose to the result
//
//	Propose          queues a command                                                         propose.go
//	append           stores all queued commands as one entry, while no other one is stored    append.go
//	apply            applies the entry, after those of other servers before it, and answers   apply.go
//
// A command is acknowledged when the database has committed it and this server has applied it. An entry that this server has
// stored itself is not read again, unless other servers have stored entries before it.
//
// # Linearizable reads
//
// A read asks the database for the last index, and waits until this server has applied up to there. One question serves all reads
// that have arrived before it was asked (read.go).
//
// # Leadership
//
// Every server can write, so there is no leader for writes. One server keeps the deadlines of leases, compacts and stores
// snapshots: the one that leads in the database (leadership.go). What it decides as the leader of a term is stored only while that
// term lasts.
//
// # Without the database
//
// Requests wait until the database is back, as long as requests of a cluster wait for a leader, and then end with the same errors.
// A command that may have been stored ends with an error that says so. Serializable reads go on.
//
// # Timelines
//
// A database that has lost entries would issue their revisions a second time. A server that finds evidence of a loss
// when it starts (evidence.go) seals the log. Any server then begins the next timeline (timeline.go): it stores a
// snapshot with a higher revision and a compacted history, and all servers restart from it. No new command is involved,
// so servers of every release can follow.
//
// # Goroutines
//
// Run starts one goroutine for each of the steps above, one that ends requests after their time, one that follows what other
// servers append, and on the leader one that stores snapshots. It waits for them.
//
// # Invariants
//
// Entries are applied in the order of the log, without gaps. Every request is answered once. If the database does not have the
// entries that this server has applied, Run returns sqllog.ErrDiverged, and the server has to start again.
package sqlreplica
