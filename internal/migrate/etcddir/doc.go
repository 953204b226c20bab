// Package etcddir reads the data directory of an etcd server: its database file and its write-ahead log. It
// never changes the directory, and while it is open, it holds etcd's own lock on the database, so that no
// etcd can start on it. For new data directories, Bootstrap encodes the files that etcd needs beside the
// database.
//
// The package reads directories of etcd 3.5 to 3.8. The formats are those of etcd's packages
// storage/schema, storage/mvcc and storage/wal; docs/internals/formats.md lists the parts that are used.
//
// # Use
//
// Open opens a Dir. Dir.Metadata holds the small tables, Dir.Records streams the history of the keys, and
// Dir.Log is the raft log, whose entries Log.Entries streams. Records and entries are read from the files on
// demand: memory does not grow with the size of the directory, except for the requests of the v2 API in the log.
// Dir.Omissions names the data that is not read.
//
// # Goroutines
//
// None. A Dir must not be used concurrently, except for ReadValue.
//
// # Damage
//
// etcd's database has no checksums. An invalid page is reported as ErrDamaged, even if bbolt panics while it
// reads it. The log has checksums. A last record that a crash has cut short is not an error.
package etcddir
