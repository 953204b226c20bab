package archive

import (
	"encoding/binary"
	"fmt"
	"slices"
	"strings"

	"github.com/keelson-db/keelson/internal/storage"
)

const (
	// MaxPurges is the number of purges that a cluster remembers separately. Beyond it, the two oldest are merged into
	// one purge of their common prefix, which covers more keys than either did.
	MaxPurges = 1024
	// MaxPurgeKeyBytes is the maximum length of the key or prefix of a purge (bytes).
	MaxPurgeKeyBytes = 4096
	// purgesFormat is the format of the row of purges in the meta table.
	purgesFormat = 1
)

// Purge requires every member to remove the changes of some keys up to the revision Rev, which is compacted.
type Purge struct {
	Key    string
	Prefix bool // all keys that begin with Key
	Rev    int64
}

// Has reports whether a key is one of the purged keys.
func (p Purge) Has(key string) bool {
	return key == p.Key || p.Prefix && strings.HasPrefix(key, p.Key)
}

// Range returns the purged keys as a range of etcd's API.
func (p Purge) Range() (key, end []byte) {
	switch {
	case !p.Prefix:
		return []byte(p.Key), nil
	case endOfPrefix(p.Key) == "":
		return []byte(p.Key), []byte{0}
	}
	return []byte(p.Key), []byte(endOfPrefix(p.Key))
}

// end returns the first key after the purged keys, or an empty one if there is none.
func (p Purge) end() string {
	if p.Prefix {
		return endOfPrefix(p.Key)
	}
	return p.Key + "\x00"
}

// Purges are the purges of a cluster, the oldest first. All members have the same list.
type Purges []Purge

// Covers reports whether the change of a key at a revision is purged.
func (list Purges) Covers(key string, rev int64) bool {
	return slices.ContainsFunc(list, func(p Purge) bool { return rev <= p.Rev && p.Has(key) })
}

// Rev returns the revision of the newest purge, 0 if there is none.
func (list Purges) Rev() int64 {
	if len(list) == 0 {
		return 0
	}
	return list[len(list)-1].Rev
}

// With returns a copy of the list with next appended and without the purges that next includes.
func (list Purges) With(next Purge) Purges {
	list = slices.DeleteFunc(slices.Clone(list), func(p Purge) bool {
		return next.Has(p.Key) && (next.Prefix || !p.Prefix)
	})
	if len(list) == MaxPurges {
		first, second := list[0].Key, list[1].Key
		n := 0
		for n < min(len(first), len(second)) && first[n] == second[n] {
			n++
		}
		list[1].Key, list[1].Prefix = first[:n], true
		list = list[1:]
	}
	return append(list, next)
}

// Write adds the list to a batch.
func (list Purges) Write(b *storage.Batch) {
	row := binary.AppendUvarint([]byte{purgesFormat}, uint64(len(list)))
	for _, p := range list {
		var flags byte
		if p.Prefix {
			flags = 1
		}
		row = binary.AppendUvarint(append(storage.AppendText(row, p.Key), flags), uint64(p.Rev))
	}
	b.Set(storage.MetaKey(nil, storage.MetaPurges), row)
}

// ReadPurges reads what Write has written.
func ReadPurges(r storage.Reader) (list Purges, err error) {
	_, err = storage.FindMeta(r, storage.MetaPurges, func(row *storage.RowReader) {
		row.Format(purgesFormat)
		for range row.Count() {
			list = append(list, Purge{Key: row.Text(), Prefix: row.Flags(1) != 0, Rev: int64(row.Uvarint())})
		}
	})
	return list, err
}

// incomplete is View.Incomplete for the keys that were purged after a revision.
func (list Purges) incomplete(lo, hi string, from int64) (all bool, keys []string) {
	for _, p := range list {
		switch end := p.end(); {
		case p.Rev <= from:
		case p.Key <= lo && (end == "" || hi != "" && hi <= end):
			return true, nil
		case (hi == "" || p.Key < hi) && (end == "" || lo < end):
			keys = append(keys, p.Key)
		}
	}
	return false, keys
}

// Purge removes purged changes, starting at the position from. It examines at most maxRows changes, and returns either
// the position at which to continue or done.
func (a *Archive) Purge(list Purges, from Position, maxRows int) (next Position, done bool, err error) {
	b := a.engine.NewBatch()
	defer b.Close()
	var removed int64
	done = true
	err = eachChange(a.engine, from, Position{list.Rev(), maxPosition.Sub}, func(c Change) error {
		if maxRows == 0 {
			next, done = c.At, false
			return ErrStop
		}
		maxRows--
		if list.Covers(c.User, c.At.Rev) {
			deleteChange(b, c)
			removed += c.size
		}
		return nil
	})
	if err == nil && removed > 0 {
		err = a.Commit(b, -removed)
	}
	if err != nil {
		return from, false, fmt.Errorf("purge the archive: %w", err)
	}
	return next, done, nil
}
