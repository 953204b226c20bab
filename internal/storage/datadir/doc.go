// Package datadir knows the layout of a data directory: where the state, the raft log and the other files of a member
// are. docs/internals/formats.md lists them.
//
// As with etcd, the directory "member" holds the whole member, so copying, moving or removing it has the effect that an
// etcd operator expects. The state is at the path of etcd's database file, and the log at the path of etcd's
// write-ahead log. Because the state is a directory, etcd cannot open it, and a script that copies the file as a backup
// fails.
//
// Builds up to feature level 4 use the flat layout, with all files directly in the data directory. Upgrade and Revert
// convert between the two with one rename per file. The state is the last to enter "member" and the first to leave it.
// A directory whose state is outside "member" therefore counts as flat, and after a crash the next call continues the
// conversion.
package datadir
