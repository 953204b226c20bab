package command

// Level is the feature level of this release: the newest commands and peer formats that it supports. A cluster
// runs at the lowest level of its members, so that members can be upgraded one after the other: commands of a
// level are proposed only after the whole cluster has reached it.
//
//	1  a single member
//	2  several members: membership changes, release announcements, consistency checks
//	3  clusters created from an etcd's data: a user's epoch is derived from the password's hash
//	4  the time and the author of each write
//	5  purges of history
//	6  quotas by prefix, updates as deltas, large records apart from their keys, read replicas
const Level = 6

// HashedEpochs is the level from which on a user's epoch is derived from the password's hash. Members that
// import an etcd's data have the hash but not the time when it was set.
const HashedEpochs = 3

// Authors is the level from which on entries have a time, commands their author, and the state keeps both.
const Authors = 4

// Purges is the first level at which the past versions of keys can be purged.
const Purges = 5

// Quotas is the first level at which prefixes and users can have quotas.
const Quotas = 6

// LargeRecords is the first level at which large records are stored apart from their keys.
const LargeRecords = 6

// ReadReplicas is the first level at which a learner can be a read replica.
const ReadReplicas = 6

// levelOf returns the level that introduced a kind of command.
func levelOf(k Kind) uint32 {
	switch {
	case k.base() >= SetQuota:
		return Quotas
	case k.base() >= PurgeHistory:
		return Purges
	case k.base() >= UpdateMember:
		return 2
	}
	return 1
}

// Supported reports whether an operation may be proposed in a cluster of a given level. SetLevel and
// AnnounceMember are always allowed: a member whose release does not support them cannot be in one cluster with
// a member whose release does.
func Supported(op Op, level uint32) bool {
	kind, err := kindOf(op)
	return err == nil && (kind.base() == SetLevel || levelOf(kind) <= level)
}
