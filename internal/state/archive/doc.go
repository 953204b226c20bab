// Package archive keeps what compactions remove: the changes of keys, with their times and authors, and the records that
// they replaced. People read it through package history. etcd's API, hashes, backups, exports and the quota do not see it,
// because it has tables of its own.
//
// Physical compaction adds each change that it passes, together with the record that the change replaced (Add), in the
// batch that removes this record. A large record is not copied: the archive refers to it and removes it with the
// change. Changes are kept in the order of history, so the archive is written at one end and removed at the other,
// which an LSM tree does at the least cost. The records of one key are found by following the changes backwards, and
// the newest change of a deleted key through an index of deletions.
//
// The changes of Kubernetes secrets are kept only if a retention names them. A Purge removes the changes of some keys
// from the archives of all members.
//
// Each member decides for itself what it keeps (Policy). The archive is sent to new members with the rest of the state.
//
// Goroutines: none. One goroutine uses an Archive, except for Bytes; any number use Views.
//
// Invariants: of the keys that a retention applies to, every compacted change after the retention's floor is there, with the
// record that it replaced. So the state at the floor and at every later revision is known.
//
// Limits: Policy.MaxBytes for the archive of a member, or less if its disk cannot spare that (SetRoom).
package archive
