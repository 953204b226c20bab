package etcdimport

import (
	"context"
	"slices"

	"github.com/keelson-db/keelson/internal/migrate/etcddir"
	"github.com/keelson-db/keelson/internal/state/command"
	"github.com/keelson-db/keelson/internal/state/membership"
	"github.com/keelson-db/keelson/internal/state/mvcc"
	"github.com/keelson-db/keelson/internal/storage"
)

// level returns the feature level at which the cluster begins. A sole member can begin higher, because no other release
// has to import the same data in the same way.
func (s source) level() uint32 {
	switch {
	case len(s.quotas) > 0: // a release without quotas would accept writes that the other members refuse
		return command.Quotas
	case s.alone:
		return command.LargeRecords
	}
	return importLevel
}

// separates reports whether a record is stored apart from its key.
func (s source) separates(record []byte) bool {
	return s.level() >= command.LargeRecords && mvcc.IsLarge(record)
}

// alone reports whether the log's member is the only one of its cluster, and stays so until the end of the log.
func (s importStart) alone(l *etcddir.Log) bool {
	return len(s.members) == 1 && s.members[0].ID == membership.ID(l.NodeID) &&
		!slices.ContainsFunc(l.Changes(), func(c etcddir.Change) bool { return c.Index > s.pos.Index })
}

// loadLarge adds the rows of the large records. They need no sorting, because the database is also ordered by revision.
func loadLarge(ctx context.Context, to *storage.Loader, src source, p *Progress) error {
	return readAhead(func(yield func(key, value []byte) error) error {
		var key []byte
		add := withContextCheck(ctx, yield)
		return src.Records(func(r etcddir.Record) error {
			if r.Delete || !src.separates(r.Value) {
				return nil
			}
			key = storage.AppendLargeKey(key[:0], r.Pos.Main, int32(r.Pos.Sub)) // scanKeys has checked the position
			return add(key, r.Value)
		})
	}, func(key, value []byte) error {
		p.Add(len(value))
		return to.Add(key, value)
	})
}
