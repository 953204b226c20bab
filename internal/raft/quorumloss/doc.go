// Package quorumloss turns one surviving member of a cluster that has lost its quorum into a single-member cluster.
//
// Inspect reads a member's data directory without changing it. GroupByCluster groups the members that were found by
// cluster and sorts them by how complete their logs are; Cluster.Assess computes what a recovery from one of them would
// lose. Recover makes the member of a directory the only one of its cluster, and ForceNewCluster does the same with an
// open member, without raising the revision. CopyDataDir copies a data directory first.
//
// # Goroutines
//
// None. The package works on stopped members; their lock files refuse a directory that is in use.
//
// # Invariants
//
// ForceNewCluster takes effect with a single write: it appends the removal of all other members together with a commit
// index that covers them. Before this write is durable, the member is unchanged. After it, replaying the log leads to
// the new cluster, after any number of crashes. No log entry is dropped, because it is not known which of the last
// entries were acknowledged. The appended entries have a higher term than any that this member has seen. Running
// ForceNewCluster again changes nothing.
//
// Assess reports a recovery as safe only where raft's rules prove it: fewer than a quorum of voters are unknown, under
// every membership in the chosen log, and no known member has a later log.
//
// # Limits
//
// A log is read in chunks of chunkBytes. ForceNewCluster holds in memory all entries from the one that removes the
// member itself, and writes at most raftlog.MaxBatchBytes. A MemberStatus holds a few numbers for each term of the log.
package quorumloss
