// Package maintenance runs the background jobs of a member:
//
//   - RevisionGC removes the key versions that compactions have made unreachable, a bounded number at a time, so that it
//     does not block writes. It also removes changes from the archive when their retention is over.
//   - Purger removes purged versions from the archive and from the files of the state and the raft log.
//   - LogCompactor truncates the raft log up to what the state machine holds durably, and flushes the state early when
//     the log grows too long.
//   - Compactor compacts history automatically, on etcd's schedule.
//   - Quota refuses requests that would make the state too large or for which the disk is too full, raises the NOSPACE
//     alarm, and clears it when there is space again.
//   - Reclaimer limits the archive to what the disk can spare, and frees the files of deleted rows.
//   - ChecksumVerifier compares stored records with their checksums, and stops a damaged member or raises the CORRUPT alarm.
//   - ConsistencyChecker lets the members compare their data, and stops a member that differs from the majority.
//   - FeatureLevelUpgrader raises the cluster's feature level when every member supports the next one.
//   - Autopilot promotes learners that have caught up, and removes dead members that have a replacement.
//   - ReplicaRemover removes read replicas that are gone.
//   - MemoryReleaser returns memory to the operating system after the start and after a load.
//
// # Goroutines
//
// The package starts no goroutines: the server starts Run of each job. RevisionGC, Reclaimer and LogCompactor do not change
// replicated state. The other jobs change it by proposing commands in the name of the member itself. Compactor,
// FeatureLevelUpgrader, Autopilot and ReplicaRemover act only on the leader. An alarm is raised and cleared by the member that it
// belongs to. A read replica raises none, because an alarm stops the writes of the whole cluster. After a crash, every job simply
// starts again.
//
// # Limits
//
// The quota does not count requests that were admitted and are not applied yet. The state may therefore exceed the quota
// by as much as the replica keeps in flight.
package maintenance
