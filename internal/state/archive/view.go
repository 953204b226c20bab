package archive

import (
	"bytes"
	"encoding/binary"
	"errors"
	"math"
	"slices"
	"strings"

	"github.com/keelson-db/keelson/internal/storage"
)

// Change is an archived change.
type Change struct {
	At Position
	storage.Revision
	size int64 // what it counts for in the size of the archive
}

var maxPosition = Position{math.MaxInt64 - 1, math.MaxInt32}

// View reads the archive in one version of the engine. It is safe for concurrent use.
type View struct {
	r      storage.Reader
	floors []keeper
	purges Purges
}

// NewView returns the archive in r, and is valid as long as r is. compacted is as in Open.
func NewView(r storage.Reader, compacted int64) (*View, error) {
	floors, _, _, err := readMeta(r, compacted)
	if err != nil {
		return nil, err
	}
	purges, err := ReadPurges(r)
	if err != nil {
		return nil, err
	}
	return &View{r, floors, purges}, nil
}

// Complete reports whether the history of a key is complete from a revision on.
func (v *View) Complete(key string, from int64) bool {
	return find(v.floors, key).floor <= from && !v.purges.Covers(key, from+1)
}

// Incomplete returns which keys from lo to before hi have no complete history from a revision on: all of them, or those with
// some prefixes, among which are single keys that were purged. An empty hi means no end.
func (v *View) Incomplete(lo, hi string, from int64) (all bool, prefixes []string) {
	all, prefixes = v.purges.incomplete(lo, hi, from)
	if all {
		return true, nil
	}
	for _, k := range v.floors {
		covers := strings.HasPrefix(lo, k.Prefix) && (k.Prefix == "" || hi != "" && hi <= endOfPrefix(k.Prefix))
		overlaps := (hi == "" || k.Prefix < hi) && (lo < endOfPrefix(k.Prefix) || endOfPrefix(k.Prefix) == "")
		switch {
		case covers:
			return k.floor > from, prefixes
		case overlaps && k.floor > from && !slices.Contains(prefixes, k.Prefix):
			prefixes = append(prefixes, k.Prefix)
		}
	}
	return false, prefixes
}

// endOfPrefix returns the first key after all keys with a prefix, or an empty one if there is none.
func endOfPrefix(prefix string) string {
	for i := len(prefix) - 1; i >= 0; i-- {
		if prefix[i] < 0xff {
			return prefix[:i] + string([]byte{prefix[i] + 1})
		}
	}
	return ""
}

// Changes yields the archived changes with after < revision <= upTo, in order. It stops at the first error of yield and
// returns it, except for ErrStop.
func (v *View) Changes(after, upTo int64, yield func(Change) error) error {
	return eachChange(v.r, Position{Rev: after + 1}, Position{upTo, math.MaxInt32}, yield)
}

// Change returns the change at a position; ok is false if it is not in the archive.
func (v *View) Change(at Position) (c Change, ok bool, err error) {
	row, ok, err := v.r.Get(storage.AppendChangeKey(nil, at.Rev, at.Sub), nil)
	if err != nil || !ok {
		return Change{}, false, err
	}
	c, err = decodeChange(at, row)
	return c, err == nil, err
}

// Replaced returns the record that the change at a position replaced; ok is false if it is not in the archive.
func (v *View) Replaced(at Position) (old Replaced, ok bool, err error) {
	key := storage.AppendReplacedKey(nil, at.Rev, at.Sub)
	value, ok, err := v.r.Get(key, nil)
	if err != nil || !ok {
		return Replaced{}, false, err
	}
	row := storage.NewRowReader("archived records", key, value)
	old.Time, old.Author = int64(row.Uvarint()), uint32(row.Uvarint())
	old.Record = row.Rest()
	if err := row.End(); err != nil {
		return Replaced{}, false, err
	}
	old.Record, err = new(storage.Resolver).Record(v.r, old.Record)
	return old, err == nil, err
}

// LastDeletion returns the newest archived deletion of a key before a position; ok is false if there is none.
func (v *View) LastDeletion(key string, before Position) (at Position, ok bool, err error) {
	// Newer positions have smaller keys, so the search begins behind the position itself.
	from := append(storage.AppendDeletionKey(nil, key, before.Rev, before.Sub), 0)
	it, err := v.r.Iter(from, storage.AppendDeletionUpper(nil, key))
	if err != nil {
		return Position{}, false, err
	}
	if it.First() {
		at.Rev, at.Sub, ok = storage.ParseDeletionKey(it.Key())
	}
	return at, ok, it.Close()
}

func eachChange(r storage.Reader, from, to Position, yield func(Change) error) (err error) {
	it, err := r.Iter(storage.AppendChangeKey(nil, from.Rev, from.Sub), append(storage.AppendChangeKey(nil, to.Rev, to.Sub), 0))
	if err != nil {
		return err
	}
	defer func() {
		if cerr := it.Close(); err == nil {
			err = cerr
		}
	}()
	for ok := it.First(); ok; ok = it.Next() {
		rev, sub, good := storage.ParseChangeKey(it.Key())
		if !good {
			return &storage.DamagedError{Table: "archived changes", Key: bytes.Clone(it.Key()), Reason: "the key is not a position"}
		}
		c, err := decodeChange(Position{rev, sub}, it.Value())
		if err == nil {
			err = yield(c)
		}
		if errors.Is(err, ErrStop) {
			return nil
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func decodeChange(at Position, row []byte) (Change, error) {
	size, n := binary.Uvarint(row)
	if n <= 0 {
		return Change{}, &storage.DamagedError{Table: "archived changes", Reason: "a row begins with its size"}
	}
	r, err := storage.ParseRevision(row[n:])
	return Change{at, r, int64(size)}, err
}
