package state

import (
	"encoding/binary"
	"fmt"
	"slices"

	"github.com/keelson-db/keelson/internal/state/archive"
	"github.com/keelson-db/keelson/internal/state/command"
	"github.com/keelson-db/keelson/internal/state/membership"
	"github.com/keelson-db/keelson/internal/state/mvcc"
	"github.com/keelson-db/keelson/internal/storage"
)

// purgeReportsFormat is the first byte of the row that holds the reports.
const purgeReportsFormat = 1

// Purges holds the purges of a cluster and each member's progress with them. It is immutable.
type Purges struct {
	Newest  uint64 // number of the newest purge; 0 if there was none
	List    archive.Purges
	reports []command.PurgeReport // the newest of each member
}

// Report returns the newest report of a member, or of the SQL datastore for 0. It is the zero value if there is none.
func (p *Purges) Report(member membership.ID) command.PurgeReport {
	i := slices.IndexFunc(p.reports, func(r command.PurgeReport) bool { return r.Member == uint64(member) })
	if i >= 0 {
		return p.reports[i]
	}
	return command.PurgeReport{}
}

// PurgeNumber is the response to a command.Purge.
type PurgeNumber uint64

// Purges returns the purges that are applied and visible.
func (m *Machine) Purges() *Purges { return m.purges.Load() }

func (m *Machine) openPurges() (err error) {
	p := new(Purges)
	if p.List, err = archive.ReadPurges(m.engine); err != nil {
		return err
	}
	_, err = storage.FindMeta(m.engine, storage.MetaPurgeReports, func(row *storage.RowReader) {
		row.Format(purgeReportsFormat)
		p.Newest = row.Uvarint()
		for range row.Count() {
			p.reports = append(p.reports, command.PurgeReport{
				Purge: row.Uvarint(), Member: row.Uvarint(), Applied: row.Uvarint(), Copies: row.Texts(),
			})
		}
	})
	m.nextPurges = p
	m.purges.Store(p)
	return err
}

// applyPurge compacts the store as far as a purge needs it and records the purge. Each member carries it out
// afterwards.
func (m *Machine) applyPurge(op *command.Purge) (PurgeNumber, error) {
	if rev := mvcc.Rev(op.CompactRevision); rev > max(m.writer.CompactRev(), 0) {
		if err := m.writer.Compact(rev); err != nil {
			return 0, err
		}
	}
	next := *m.nextPurges
	next.Newest++
	next.List = next.List.With(archive.Purge{Key: op.Key, Prefix: op.Prefix, Rev: int64(max(m.writer.CompactRev(), 0))})
	next.List.Write(m.batch)
	m.setPurges(&next)
	return PurgeNumber(next.Newest), nil
}

// applyPurgeReport records a report, and drops those of members that were removed.
func (m *Machine) applyPurgeReport(op *command.PurgeReport) {
	next := *m.nextPurges
	if op.Purge <= next.Report(membership.ID(op.Member)).Purge || op.Purge > next.Newest {
		return
	}
	next.reports = slices.DeleteFunc(slices.Clone(next.reports), func(r command.PurgeReport) bool {
		_, member := m.members.Get(membership.ID(r.Member))
		return r.Member == op.Member || !member && r.Member != 0
	})
	next.reports = append(next.reports, *op)
	m.setPurges(&next)
}

func (m *Machine) setPurges(p *Purges) {
	row := binary.AppendUvarint([]byte{purgeReportsFormat}, p.Newest)
	row = binary.AppendUvarint(row, uint64(len(p.reports)))
	for _, r := range p.reports {
		for _, v := range [...]uint64{r.Purge, r.Member, r.Applied} {
			row = binary.AppendUvarint(row, v)
		}
		row = storage.AppendTexts(row, r.Copies)
	}
	m.batch.Set(storage.MetaKey(nil, storage.MetaPurgeReports), row)
	m.nextPurges = p
}

// Purged returns the number of the newest purge that this member has carried out on its present files. A state that was
// restored or received from another member begins with 0.
func (m *Machine) Purged() (uint64, error) {
	n, _, err := m.engine.MetaInt(storage.MetaPurged)
	return uint64(n), err
}

// SetPurged records the number that Purged returns. It may be called from any goroutine.
func (m *Machine) SetPurged(number uint64) error {
	b := m.engine.NewBatch()
	defer b.Close()
	b.SetMetaInt(storage.MetaPurged, int64(number))
	if err := m.engine.Commit(b); err != nil {
		return fmt.Errorf("record a finished purge: %w", err)
	}
	return nil
}
