package storage

import (
	"encoding/binary"
)

// Every key of the engine begins with one byte that identifies its table. The tables are also described in
// docs/internals/formats.md:
//
//	'k' records    k · esc(user key) · ^rev(8) · ^sub(4)   encoded KeyValue, or empty for a tombstone
//	'r' revisions  r · rev(8) · sub(4)                     flags(1) · prev rev · prev sub · length · crc(4) · time · author · user key
//	'v' large      v · rev(8) · sub(4)                     encoded KeyValue, see large.go
//	'l' leases     l · id(8)                               see package lease
//	'n' members    n · id(8)                               see package membership
//	'u' users      u · name                                see package rbac
//	'o' roles      o · name                                see package rbac
//	'a' authors    a · number(4)                           see package state
//	'h' changes    h · rev(8) · sub(4)                     see package archive
//	'p' replaced   p · rev(8) · sub(4)                     see package archive
//	'd' deletions  d · esc(user key) · ^rev(8) · ^sub(4)   see package archive
//	'm' meta       m · name                                depends on the name
//
// Numbers are big-endian, so that the byte order of the keys is the numeric order.
const (
	tableAuthor   = 'a'
	tableChange   = 'h'
	tableDeletion = 'd'
	tableLarge    = 'v'
	tableLease    = 'l'
	tableMeta     = 'm'
	tableMember   = 'n'
	tableRecord   = 'k'
	tableReplaced = 'p'
	tableRevision = 'r'
	tableRole     = 'o'
	tableUser     = 'u'
)

// Names in the meta table.
const (
	MetaFormat    = "format"    // version of the state's format
	MetaApplied   = "applied"   // index and term of the last applied log entry, and its time
	MetaConfState = "confstate" // raft's configuration
	MetaRevision  = "revision"  // revision of the store
	MetaCompact   = "compact"   // latest compact revision
	MetaCompacted = "compacted" // revision up to which old versions have been removed
	MetaWritten   = "written"   // bytes of all versions ever written
	MetaRemoved   = "removed"   // bytes of all versions removed by compactions
	MetaCluster   = "cluster"   // ID of the cluster
	MetaLog       = "log"       // ID of the raft log that is applied to the state
	MetaAlarms    = "alarms"    // active alarms
	MetaAuth      = "auth"      // whether authentication is enabled, the auth revision, the key for tokens
	MetaLevel     = "level"     // feature level of the cluster
	MetaDowngrade = "downgrade" // target release of a downgrade
	MetaArchive   = "archive"   // size of the archive, and the revisions from which on it is complete
	MetaFounded   = "founded"   // time of the first entry since the cluster was founded
	MetaDiverged  = "diverged"  // revision at which this member's data differs from that of the majority

	MetaPurges       = "purges"       // keys whose history was purged, and up to which revision
	MetaPurgeReports = "purgereports" // number of the newest purge, and which members have finished which one
	MetaPurged       = "purged"       // number of the newest purge that this member has carried out

	MetaQuotas = "quota/" // begins the name of each quota's row; see package quota
)

// MetaKey appends the key of a row in the meta table to dst.
func MetaKey(dst []byte, name string) []byte {
	return append(append(dst, tableMeta), name...)
}

// MetaInt reads a number that SetMetaInt has written. ok is false if it does not exist.
func (e *Engine) MetaInt(name string) (v int64, ok bool, err error) { return MetaInt(e, name) }

// LeaseKey appends the key of a lease's row to dst.
func LeaseKey(dst []byte, id int64) []byte {
	return binary.BigEndian.AppendUint64(append(dst, tableLease), uint64(id))
}

// MemberKey appends the key of a member's row to dst.
func MemberKey(dst []byte, id uint64) []byte {
	return binary.BigEndian.AppendUint64(append(dst, tableMember), id)
}

// AuthorKey appends the key of an author's row to dst.
func AuthorKey(dst []byte, number uint32) []byte {
	return binary.BigEndian.AppendUint32(append(dst, tableAuthor), number)
}

// UserRowKey appends the key of a user's row to dst.
func UserRowKey(dst []byte, name string) []byte { return append(append(dst, tableUser), name...) }

// RoleRowKey appends the key of a role's row to dst.
func RoleRowKey(dst []byte, name string) []byte { return append(append(dst, tableRole), name...) }
