package etcdimport

import (
	"bytes"

	"google.golang.org/protobuf/encoding/protowire"

	"github.com/keelson-db/keelson/internal/state/mvcc"
	"github.com/keelson-db/keelson/internal/storage"
)

// keyField is the number of the key field in an mvccpb.KeyValue. A tombstone has no other field.
const keyField = 1

// indexBuilder builds the revision index for records that are loaded in bulk. The records are added in the order of
// their rows, in which each version is followed by the one that it replaced.
type indexBuilder struct {
	shared  []byte // shared part of the last row's key
	userKey []byte
	pos     mvcc.Pos
	last    storage.Revision
	pending bool
	row     []byte
	key     []byte

	hasLarge bool
	written  int64 // bytes of all versions, as counted for the quota
}

// add takes the next record and yields the index row of the record before it. The yielded slices are valid
// until the next call.
func (b *indexBuilder) add(key, record []byte, yield func(key, value []byte) error) error {
	shared, rev, sub, ok := storage.SplitRecordKey(key)
	if !ok {
		return mvcc.ErrInvalidRecord
	}
	at, same := mvcc.Pos{Rev: mvcc.Rev(rev), Sub: sub}, b.pending && bytes.Equal(shared, b.shared)
	user := b.userKey
	if !same {
		if user, ok = storage.UserKey(shared, nil); !ok {
			return mvcc.ErrInvalidRecord
		}
	}
	tombstone := len(record) == 0 && len(user) > 0
	if same && !tombstone {
		b.last.PrevRev, b.last.PrevSub = int64(at.Rev), at.Sub
	}
	if err := b.flush(yield); err != nil {
		return err
	}
	if !same {
		b.shared, b.userKey = append(b.shared[:0], shared...), append(b.userKey[:0], user...)
	}
	b.pos, b.pending = at, true
	b.last = storage.Revision{Delete: tombstone, User: string(b.userKey)}
	if tombstone {
		b.row = protowire.AppendBytes(protowire.AppendTag(b.row[:0], keyField, protowire.BytesType), b.userKey)
		b.last.Value.Write(b.row)
	} else {
		b.last.Value.Write(record)
	}
	b.written += mvcc.VersionCost(b.last.User, len(record))
	return nil
}

// markLarge notes that the last record is stored as a large one.
func (b *indexBuilder) markLarge() { b.last.Large, b.hasLarge = true, true }

// flush yields the index row of the last record.
func (b *indexBuilder) flush(yield func(key, value []byte) error) error {
	if !b.pending {
		return nil
	}
	b.pending = false
	b.key = storage.AppendRevisionKey(b.key[:0], int64(b.pos.Rev), b.pos.Sub)
	b.row = storage.AppendRevision(b.row[:0], b.last)
	return yield(b.key, b.row)
}
