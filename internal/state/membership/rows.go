package membership

import (
	"encoding/binary"
	"math"

	"github.com/keelson-db/keelson/internal/storage"
)

// The row of the cluster's identity: format (1 byte), cluster ID (8 bytes), local member ID (8 bytes), big
// endian.
//
// The row of a member, format 2: format (1 byte), kind (1 byte: 0 voter, 1 learner, 2 removed, 3 read replica), name,
// peer URLs, client URLs, incarnation (8 bytes, big endian), level (uvarint), version. The row of a removed member
// ends after the kind. A string is its length (uvarint) and its bytes, a list is its length (uvarint) and its
// strings. Rows of format 1 end after the client URLs and cannot be of a removed member; they are read but no
// longer written.
const (
	identityFormat = 1
	rowFormat      = 2
	rowFormatV1    = 1
)

// Kinds in the row of a member.
const (
	rowVoter   = 0
	rowLearner = 1
	rowRemoved = 2
	rowReplica = 3
)

func encodeIdentity(cluster uint64, local ID) []byte {
	return binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64([]byte{identityFormat}, cluster), uint64(local))
}

func decodeIdentity(row *storage.RowReader) (cluster uint64, local ID) {
	row.Format(identityFormat)
	return row.Uint64(), ID(row.Uint64())
}

func saveRemoved(b *storage.Batch, id ID) {
	b.Set(storage.MemberKey(nil, uint64(id)), []byte{rowFormat, rowRemoved})
}

// Encode returns the encoded row of a member, which does not contain its ID.
func Encode(m Member) []byte {
	kind := byte(rowVoter)
	switch {
	case m.Replica:
		kind = rowReplica
	case m.Learner:
		kind = rowLearner
	}
	b := storage.AppendText([]byte{rowFormat, kind}, m.Name)
	b = storage.AppendTexts(b, m.PeerURLs)
	b = storage.AppendTexts(b, m.ClientURLs)
	b = binary.BigEndian.AppendUint64(b, m.Incarnation)
	b = binary.AppendUvarint(b, uint64(m.Level))
	return storage.AppendText(b, m.Version)
}

// decodeRow decodes the row of a member. If removed is set, only the ID of m is valid.
func decodeRow(id ID, row *storage.RowReader) (m Member, removed bool) {
	format, kind := row.Format(rowFormat), row.Byte()
	if kind > rowReplica || kind >= rowRemoved && format == rowFormatV1 {
		row.Fail("the kind of member is not known")
	}
	if kind == rowRemoved {
		return Member{ID: id}, true
	}
	m = Member{
		ID: id, Learner: kind != rowVoter, Replica: kind == rowReplica, Name: row.Text(), PeerURLs: row.Texts(),
		ClientURLs: row.Texts(),
	}
	if format == rowFormatV1 {
		return m, false
	}
	m.Incarnation = row.Uint64()
	level := row.Uvarint()
	if level > math.MaxUint32 {
		row.Fail("the feature level is too large")
	}
	m.Level, m.Version = uint32(level), row.Text()
	return m, false
}
