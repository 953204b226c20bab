package command

import (
	"encoding/binary"

	"google.golang.org/protobuf/encoding/protowire"
)

// Purge makes every member remove the compacted versions of some keys. Body: key, 1 for a prefix and otherwise 0,
// compact revision.
type Purge struct {
	Key    string
	Prefix bool // all keys that begin with Key
	// CompactRevision is the revision to which the store is compacted first, unless it already is.
	CompactRevision int64
}

// PurgeReport states that a member's files no longer hold any data that a purge, or an earlier one, has removed. The
// zero value changes nothing: a member proposes it when it needs to cause an append to its raft log. Body: purge,
// member, applied index, number of copies, copies.
type PurgeReport struct {
	Purge   uint64   // purges are numbered from 1
	Member  uint64   // 0 for a SQL datastore
	Applied uint64   // index of an entry that the member has applied, at or after the purge
	Copies  []string // directories of the member that hold other copies of the data
}

func (p *Purge) append(b []byte) []byte {
	b = binary.AppendUvarint(appendString(b, p.Key), protowire.EncodeBool(p.Prefix))
	return binary.AppendUvarint(b, uint64(p.CompactRevision))
}

func decodePurge(body []byte) (Op, error) {
	d := reader{b: body}
	p := &Purge{Key: d.string(), Prefix: d.byte() != 0, CompactRevision: int64(d.uvarint())}
	return p, d.end()
}

func (r *PurgeReport) append(b []byte) []byte {
	for _, v := range [...]uint64{r.Purge, r.Member, r.Applied} {
		b = binary.AppendUvarint(b, v)
	}
	return appendStrings(b, r.Copies)
}

func decodePurgeReport(body []byte) (Op, error) {
	d := reader{b: body}
	r := &PurgeReport{Purge: d.uvarint(), Member: d.uvarint(), Applied: d.uvarint(), Copies: d.strings()}
	return r, d.end()
}
