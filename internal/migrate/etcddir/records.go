package etcddir

import (
	"encoding/binary"
	"errors"
	"fmt"

	"go.etcd.io/etcd/api/v3/mvccpb"
	"google.golang.org/protobuf/proto"
)

const (
	// positionLen is the length of a record's key in bytes: revision, underscore, sub-revision.
	positionLen = 8 + 1 + 8
	// tombstoneMark is the last byte of the key of a tombstone.
	tombstoneMark = 't'
)

// Position is the position of a change in the history of the keys: its revision, and its number within that
// revision.
type Position struct{ Main, Sub int64 }

// Record is one version of a key as etcd stores it.
type Record struct {
	Pos    Position
	Delete bool
	// Value is an encoded mvccpb.KeyValue; for a deletion, it contains only the key. It is valid until the
	// directory is closed and must not be changed.
	Value []byte
}

// key returns the user's key.
func (r Record) key() (string, error) {
	var kv mvccpb.KeyValue
	if err := proto.Unmarshal(r.Value, &kv); err != nil {
		return "", fmt.Errorf("%w: read the record of revision %d: %w", ErrDamaged, r.Pos.Main, err)
	}
	return string(kv.Key), nil
}

// parsePosition decodes a record's key; deleted reports whether it is a tombstone.
func parsePosition(key []byte) (at Position, deleted, ok bool) {
	deleted = len(key) == positionLen+1 && key[positionLen] == tombstoneMark
	if (len(key) != positionLen && !deleted) || key[8] != '_' {
		return Position{}, false, false
	}
	at = Position{Main: int64(binary.BigEndian.Uint64(key)), Sub: int64(binary.BigEndian.Uint64(key[9:]))}
	return at, deleted, at.Main >= 0 && at.Sub >= 0
}

// Records yields all versions of all keys in the database in the order of their revisions until yield returns
// an error, which it returns.
func (d *Database) Records(yield func(Record) error) (err error) {
	done, err := d.readInOrder()
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, done()) }()
	resident := residency{d: d}
	err = d.each(BucketKey, func(key, value []byte) error {
		if err := resident.add(value); err != nil {
			return err
		}
		at, deleted, ok := parsePosition(key)
		if !ok {
			return fmt.Errorf("%w: a record has the key %x, which is no revision", ErrDamaged, key)
		}
		return yield(Record{Pos: at, Delete: deleted, Value: value})
	})
	if err != nil {
		return fmt.Errorf("read the keys in %s: %w", d.path, err)
	}
	return nil
}
