// Package etcdimport converts the data directory of an etcd into one of Keelson. The member continues where
// the etcd stopped: with the same keys at the same revisions, the same leases, users and members, and the
// same position in the raft log.
//
// # How
//
// The database becomes the state up to the last entry that it contains. It is loaded in bulk: rows are sorted
// on disk and written as finished SSTables. The log entries after it keep their index and term and are
// translated into commands, which the state machine applies once they are committed, as after any crash. So
// the members of a cluster can be imported one by one, each from the point at which it was stopped, and reach
// the same state. docs/internals/decisions/migration.md gives the reasons.
//
// Restore loads a backup snapshot in the same way, as the initial state of a new cluster.
//
// # Order of writes
//
// An import builds the member in a staging directory. Moving the etcd's directory into it commits the import: if the
// process dies before that, the next start begins again. A second rename then turns the staging directory into the
// member. The import never changes the files of the etcd. While the marker file of a restore (datadir.RestoreMarker)
// exists, no server starts, and the next restore begins again.
//
// # Goroutines
//
// None that outlive a call.
package etcdimport
