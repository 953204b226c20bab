package quorumloss

import (
	"errors"
	"fmt"

	"github.com/keelson-db/keelson/internal/state/mvcc"
	"github.com/keelson-db/keelson/internal/storage"
)

// DefaultBump is how far a recovery from a read replica raises the revision. It is more than a cluster writes in a day at
// 10,000 writes per second.
const DefaultBump = 1_000_000_000

// raiseRevision sets the revision of a state that no process uses, and marks everything before it as compacted. No log entry
// describes this change, so it also ends the history of the continuous backup, whose replay would give other revisions.
func raiseRevision(e *storage.Engine, to mvcc.Rev) error {
	b := e.NewBatch()
	defer b.Close()
	b.SetMetaInt(storage.MetaRevision, int64(to))
	b.SetMetaInt(storage.MetaCompact, int64(to))
	b.Delete(storage.MetaKey(nil, storage.MetaFounded))
	if err := errors.Join(e.Commit(b), e.Flush()); err != nil {
		return fmt.Errorf("raise the revision: %w; repeat the command before the member is started", err)
	}
	return nil
}
