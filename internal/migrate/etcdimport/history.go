package etcdimport

import (
	"context"
	"errors"
	"fmt"
	"math"

	"github.com/keelson-db/keelson/internal/migrate/etcddir"
	"github.com/keelson-db/keelson/internal/migrate/extsort"
	"github.com/keelson-db/keelson/internal/state"
	"github.com/keelson-db/keelson/internal/state/mvcc"
	"github.com/keelson-db/keelson/internal/storage"
)

// contextCheckInterval is the number of rows after which a long step checks whether its context is done.
const contextCheckInterval = 1 << 12

// keyShare estimates how much space the keys take while they are sorted: the size of the database divided by
// keyShare.
const keyShare = 8

// runBytes and runRows bound the memory of each sorter.
const runBytes, runRows = 32 << 20, 1 << 20

// loadHistory loads all versions of all keys into an empty engine and returns the state of their history.
func loadHistory(ctx context.Context, e *storage.Engine, src source, p *Progress) (_ state.ImportedHistory, err error) {
	// Only keys are sorted. Values are read from the database when their keys are written.
	o := extsort.Options{MaxBytes: runBytes, MaxRows: runRows, ExpectedBytes: src.Size() / keyShare, Scratch: e.Scratch}
	records, index := extsort.New(o), extsort.New(o)
	defer func() { err = errors.Join(err, records.Close(), index.Close()) }()
	last, err := scanKeys(ctx, src, records, p)
	if err != nil {
		return state.ImportedHistory{}, err
	}
	loader, err := e.NewLoader()
	if err != nil {
		return state.ImportedHistory{}, err
	}
	defer func() {
		if err != nil {
			err = errors.Join(err, loader.Abort())
		}
	}()
	loader.SyncWholeTables()
	link, err := loadRecords(ctx, loader, src, records, index, p)
	if err == nil {
		err = index.Each(withContextCheck(ctx, loader.Add))
	}
	if err == nil && link.hasLarge {
		err = loadLarge(ctx, loader, src, p)
	}
	if err == nil {
		err = loader.Finish()
	}
	if err != nil {
		return state.ImportedHistory{}, err
	}
	compact := mvcc.Rev(max(src.Scheduled, src.Finished))
	if src.bumpRevision > 0 {
		compact = last // the bumped revision is newer than any compaction
	}
	// The compaction may have removed the newest revision.
	return state.ImportedHistory{Rev: max(last, compact), CompactRev: compact, GCRev: mvcc.Rev(src.Finished), Written: link.written}, nil
}

// loadRecords adds the sorted records to the loader, and the matching rows of the revision index to the sorter index.
func loadRecords(
	ctx context.Context, to *storage.Loader, src source, records, index *extsort.Sorter, p *Progress,
) (*indexBuilder, error) {
	link := new(indexBuilder)
	var reference []byte
	err := readAhead(func(yield func(key, value []byte) error) error {
		values := valueWindow{from: src.Database, yield: yield}
		if err := records.Each(withContextCheck(ctx, values.add)); err != nil {
			return err
		}
		return values.flush()
	}, func(key, record []byte) (err error) {
		if err := link.add(key, record, index.Add); err != nil {
			return err
		}
		if !src.separates(record) {
			p.Add(len(record))
			return to.Add(key, record)
		}
		link.markLarge()
		if reference, err = mvcc.AppendImportedReference(reference[:0], key, record); err != nil {
			return err
		}
		return to.Add(key, reference)
	})
	if err != nil {
		return nil, err
	}
	return link, link.flush(index.Add)
}

// scanKeys adds the keys of all records to the sorter, each with a reference to its value, and returns the
// newest revision.
func scanKeys(ctx context.Context, src source, to *extsort.Sorter, p *Progress) (last mvcc.Rev, err error) {
	var key, ref []byte
	add := withContextCheck(ctx, to.Add)
	err = src.Records(func(r etcddir.Record) error {
		at, err := convertKey(r, &key)
		if err != nil {
			return err
		}
		p.Add(len(r.Value))
		last, ref = at.Rev, ref[:0]
		if !r.Delete {
			ref = src.AppendRef(ref, r.Value)
		}
		return add(key, ref)
	})
	if err != nil || src.bumpRevision == 0 {
		return last, err
	}
	// Like etcdutl, add an empty record with the new revision, which no request can reach.
	last = max(last, mvcc.Rev(src.Scheduled), mvcc.Rev(src.Finished)) + mvcc.Rev(src.bumpRevision)
	if _, err := convertKey(etcddir.Record{Pos: etcddir.Position{Main: int64(last)}}, &key); err != nil {
		return last, err
	}
	return last, add(key, nil)
}

// convertKey encodes the key of a record's row into key and returns the record's position.
func convertKey(r etcddir.Record, key *[]byte) (at mvcc.Pos, err error) {
	if r.Pos.Sub > math.MaxInt32 {
		return at, fmt.Errorf("revision %d has a change of number %d: %w", r.Pos.Main, r.Pos.Sub, mvcc.ErrInvalidRecord)
	}
	at = mvcc.Pos{Rev: mvcc.Rev(r.Pos.Main), Sub: int32(r.Pos.Sub)}
	if *key, err = mvcc.AppendImportedKey((*key)[:0], at, r.Delete, r.Value); err != nil {
		return at, fmt.Errorf("change %d of revision %d: %w", r.Pos.Sub, r.Pos.Main, err)
	}
	return at, nil
}

// withContextCheck wraps a function that is called for many rows, so that it fails once the context is done.
func withContextCheck(ctx context.Context, yield func(key, value []byte) error) func(key, value []byte) error {
	n := 0
	return func(key, value []byte) error {
		if n++; n%contextCheckInterval == 0 && ctx.Err() != nil {
			return context.Cause(ctx)
		}
		return yield(key, value)
	}
}
