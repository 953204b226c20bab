package state

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/keelson-db/keelson/internal/state/membership"
	"github.com/keelson-db/keelson/internal/storage"
)

// TransferFormat is the version of the state's layout in snapshot transfers. A member accepts only its own
// version.
const TransferFormat = format

// ErrInvalidTransfer is returned (wrapped) for rows that do not belong to a transferred state.
var ErrInvalidTransfer = errors.New("these rows are not a complete state")

// memberLocal lists the meta rows that belong to one member: its identity, the ID of its log, the result of a failed
// consistency check, and the newest purge that it has carried out on its files.
var memberLocal = [...]string{storage.MetaCluster, storage.MetaLog, storage.MetaDiverged, storage.MetaPurged}

func isMemberLocal(key []byte) bool {
	for _, name := range memberLocal {
		var space [16]byte
		if bytes.Equal(key, storage.MetaKey(space[:0], name)) {
			return true
		}
	}
	return false
}

// Builder builds the state of a member from the rows of another member's View. One goroutine uses it. It must
// be ended with Finish or Abort; after an error only Abort is allowed.
type Builder struct {
	engine *storage.Engine
	loader *storage.Loader
}

// NewBuilder starts to build a state in an empty engine.
func NewBuilder(e *storage.Engine) (*Builder, error) {
	l, err := e.NewLoader()
	if err != nil {
		return nil, fmt.Errorf("start to build the state: %w", err)
	}
	return &Builder{engine: e, loader: l}, nil
}

// SyncWholeTables makes the work faster and needs the disk for itself: see storage.Loader.
func (b *Builder) SyncWholeTables() { b.loader.SyncWholeTables() }

// Add adds a row. Keys must be in ascending order. Add does not keep its arguments.
func (b *Builder) Add(key, value []byte) error {
	if !storage.KnownTable(key) || isMemberLocal(key) {
		return fmt.Errorf("build the state: key %x: %w", key, ErrInvalidTransfer)
	}
	if err := b.loader.Add(key, value); err != nil {
		return fmt.Errorf("build the state: %w", err)
	}
	return nil
}

// Finish turns the rows into the state of the member local and sets the ID of the log whose entries will be
// applied to it. The state is durable when Finish returns. The result is the position of the last applied
// entry.
func (b *Builder) Finish(local membership.ID, cluster, log uint64) (Position, error) {
	if err := b.loader.Finish(); err != nil {
		return Position{}, fmt.Errorf("finish building the state: %w", err)
	}
	return Adopt(b.engine, local, cluster, log)
}

// Adopt is Builder.Finish for an engine that holds a copy of another member's state.
func Adopt(e *storage.Engine, local membership.ID, cluster, log uint64) (Position, error) {
	batch := e.NewBatch()
	defer batch.Close()
	for _, name := range memberLocal {
		batch.Delete(storage.MetaKey(nil, name))
	}
	membership.WriteInitial(batch, cluster, local, nil)
	batch.Set(storage.MetaKey(nil, storage.MetaLog), binary.BigEndian.AppendUint64(nil, log))
	if err := e.Commit(batch); err != nil {
		return Position{}, fmt.Errorf("finish building the state: %w", err)
	}
	if err := e.Flush(); err != nil {
		return Position{}, fmt.Errorf("finish building the state: %w", err)
	}
	v, err := OpenView(e)
	if err != nil {
		return Position{}, fmt.Errorf("finish building the state: %w: %w", ErrInvalidTransfer, err)
	}
	return v.Applied, nil
}

// Abort removes the added rows. After Finish it does nothing.
func (b *Builder) Abort() error { return b.loader.Abort() }
