package storage

import (
	"bytes"
	"context"
	"encoding/binary"
	"fmt"
	"slices"
	"strings"

	"google.golang.org/protobuf/encoding/protowire"
)

// maxErasedBytes bounds the keys that one call of EraseVersions collects (bytes).
const maxErasedBytes = 32 << 20

// EraseVersions rewrites the table files that still hold deleted versions of keys: records, archived records, and the
// rows with their checksums. purged selects the versions by key and revision. EraseVersions returns true if it found
// none; otherwise the caller must call it again. A version stays in the files as long as a View from before its
// deletion is open.
func (e *Engine) EraseVersions(ctx context.Context, purged func(user []byte, rev int64) bool) (clean bool, err error) {
	s, ok := e.store.(*pebbleStore)
	if !ok {
		return true, nil // a MemoryDisk has no files
	}
	if err := s.flush(); err != nil {
		return false, fmt.Errorf("erase versions: %w", err)
	}
	clean = true
	for _, table := range [...]byte{tableRecord, tableLarge, tableReplaced, tableChange, tableRevision} {
		keys, err := s.findDeleted(ctx, table, purged)
		if err == nil && len(keys) > 0 {
			clean, err = false, s.rewrite(ctx, keys)
		}
		if err != nil {
			return false, fmt.Errorf("erase versions: %w", err)
		}
	}
	return clean, nil
}

// findDeleted returns the keys of purged rows of a table that are deleted and still in a file.
func (s *pebbleStore) findDeleted(
	ctx context.Context, table byte, purged func([]byte, int64) bool,
) (keys [][]byte, err error) {
	size := 0
	var value []byte
	err = s.scan([]byte{table}, []byte{table + 1}, func(key, row []byte) error {
		if table == tableReplaced && IsReference(skipUvarint(skipUvarint(row))) {
			return ctx.Err() // it holds neither the key nor the value
		}
		user, rev, ok := versionOf(key, row)
		if !ok {
			return &DamagedError{
				Table: string(table), Key: bytes.Clone(key), Reason: "the row is not that of a version",
			}
		}
		if size >= maxErasedBytes || !purged(user, rev) {
			return ctx.Err()
		}
		var (
			live bool
			err  error
		)
		value, live, err = s.engine.Get(key, value[:0])
		if err == nil && !live {
			keys, size = append(keys, bytes.Clone(key)), size+len(key)
		}
		return err
	})
	return keys, err
}

// versionOf returns the user's key and the revision of a row.
func versionOf(key, row []byte) (user []byte, rev int64, ok bool) {
	if IsRecord(key) {
		shared, rev, _, ok := SplitRecordKey(key)
		if ok {
			user, ok = UserKey(shared, nil)
		}
		return user, rev, ok
	}
	rev, _, ok = parsePositionKey(key, key[0])
	if !ok {
		return nil, 0, false
	}
	switch key[0] {
	case tableReplaced: // time, author and a record, whose first field is the key
		user, n := protowire.ConsumeBytes(skipUvarint(skipUvarint(skipUvarint(row))))
		return user, rev, n > 0
	case tableLarge:
		user, n := protowire.ConsumeBytes(skipUvarint(row))
		return user, rev, n > 0
	case tableChange:
		row = skipUvarint(row)
	}
	_, user, err := SplitRevision(row)
	return user, rev, err == nil
}

func skipUvarint(b []byte) []byte {
	_, n := binary.Uvarint(b)
	return b[max(n, 0):]
}

// rewrite removes deleted rows from the files by compacting them. If a view was open when a table of the lowest level
// was written, that table holds both the row and its deletion, and Pebble does not rewrite it unless there is a newer
// row above it. So rewrite deletes the rows again first. That is safe because the key of a version is never reused.
func (s *pebbleStore) rewrite(ctx context.Context, keys [][]byte) error {
	b := s.engine.NewBatch()
	defer b.Close()
	for _, key := range keys {
		b.Delete(key)
	}
	if err := s.engine.Commit(b); err != nil {
		return err
	}
	first, last := slices.MinFunc(keys, bytes.Compare), slices.MaxFunc(keys, bytes.Compare)
	return s.unlessFailed(func() error { return s.Compact(ctx, first, append(bytes.Clone(last), 0), false) })
}

// UnusedTables returns the names of the table files that are not part of the current state: replaced tables that an
// iterator still reads or that are about to be removed, and tables that are being written.
func (e *Engine) UnusedTables() ([]string, error) {
	s, ok := e.store.(*pebbleStore)
	if !ok {
		return nil, nil
	}
	levels, err := s.SSTables()
	if err != nil {
		return nil, fmt.Errorf("list tables: %w", err)
	}
	used := map[string]bool{}
	for _, t := range slices.Concat(levels...) {
		used[fmt.Sprintf("%s.sst", t.BackingSSTNum)] = true
	}
	names, err := e.fs.List(e.dir)
	if err == nil {
		err = SyncDir(e.fs, e.dir) // a file that is missing from the list stays removed
	}
	if err != nil {
		return nil, fmt.Errorf("list tables: %w", err)
	}
	return slices.DeleteFunc(names, func(name string) bool {
		return used[name] || !strings.HasSuffix(name, ".sst")
	}), nil
}
