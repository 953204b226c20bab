package sqllog

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"

	"github.com/keelson-db/keelson/internal/storage/blob"
)

// ErrAppended is returned (wrapped) by BeginTimeline if the log has entries after the one that the new timeline begins
// with.
var ErrAppended = errors.New("a server has appended to the sealed log")

// timelineBits is the number of low bits of a log's ID that change with each timeline.
const timelineBits = 32

// Timelines replaces the history of a log after the database has lost entries. A timeline is the history between two
// such replacements, and each has its own ID.
//
// Seal negates the ID and the version in the table head. Every running server then gets ErrDiverged, and releases
// without timelines cannot open the log. BeginTimeline stores the first state of the next timeline and removes the
// seal, in one transaction. Any server can call it, so a server that crashes between the two steps does not block the
// others.
type Timelines interface {
	// Seal ends the current timeline, unless it is already sealed, and changes the log's ID. It returns ErrDiverged if
	// another timeline has begun since Open. It must not run concurrently with any other method.
	Seal(ctx context.Context) error
	// BeginTimeline gives a sealed log the ID next, which must come from NextID, and replaces all objects with those
	// that fill creates. The entry at index last becomes the first entry. The caller must reopen the log afterwards. It
	// returns ErrDiverged if another server was faster.
	BeginTimeline(ctx context.Context, next, last uint64, fill func(blob.Store) error) error
	// Replaced reports whether the tables are a copy of those that RecordInstance last recorded, because a dump was
	// restored, or a standby was promoted and no server has led since. With SQLite it always returns false.
	Replaced(ctx context.Context) (bool, error)
	// RecordInstance records in the database which instance of the tables this is.
	RecordInstance(ctx context.Context) error
}

// Sealed reports whether an ID is that of a sealed log.
func Sealed(id uint64) bool { return int64(id) < 0 }

// Unsealed returns the ID that a log had before it was sealed. Other IDs stay as they are.
func Unsealed(id uint64) uint64 { return uint64(max(int64(id), -int64(id))) }

// Related reports whether two IDs are those of timelines of one log.
func Related(a, b uint64) bool { return Unsealed(a)>>timelineBits == Unsealed(b)>>timelineBits }

// NextID returns a random ID for the timeline that follows one.
func NextID(id uint64) uint64 {
	for {
		next := Unsealed(id)>>timelineBits<<timelineBits | uint64(rand.Uint32())
		if next != 0 && next != Unsealed(id) {
			return next
		}
	}
}

// checkSealed returns an error unless a log with this head is the sealed form of the log id.
func (h head) checkSealed(id uint64) error {
	if h.id != -int64(Unsealed(id)) {
		return fmt.Errorf("%w (another timeline has begun)", ErrDiverged)
	}
	return nil
}

// checkEnd returns an error unless a log with this head is sealed and ends with the entry last.
func (h head) checkEnd(id, last uint64) error {
	if err := h.checkSealed(id); err != nil {
		return err
	}
	if h.last != int64(last) {
		return fmt.Errorf("%w (the last entry is %d, not %d)", ErrAppended, h.last, last)
	}
	return nil
}

// stagedObject is a complete object that has no name yet. One transaction can make several of them visible.
type stagedObject struct {
	id, size int64
	name     string
}

// replace stages the objects that fill creates and passes them to commit, which must name them. After an error it
// discards them.
func (o objects) replace(ctx context.Context, fill func(blob.Store) error, commit func([]stagedObject) error) error {
	var staged []stagedObject
	err := fill(objects{tables: o.tables, url: o.url, staged: &staged})
	if err == nil {
		err = commit(staged)
	}
	if err != nil {
		for _, s := range staged {
			o.discard(ctx, s.id)
		}
		return fmt.Errorf("begin a timeline in %s: %w", o.url, err)
	}
	return nil
}
