package quota

import (
	"hash"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/keelson-db/keelson/internal/pb/keelsonpb"
	"github.com/keelson-db/keelson/internal/state/mvcc"
	"github.com/keelson-db/keelson/internal/storage"
)

// One step of a count ends after this many keys or bytes. Larger steps would finish sooner, but each one delays all
// other commands; these take milliseconds. All members must use the same values, so they can change only with a feature
// level.
const (
	stepKeys  = 2048
	stepBytes = 4 << 20
)

// Table is the quotas of a state.
type Table struct {
	working   *View
	dirty     []*entry // changed by the present group of commands
	change    Change   // reused by every command
	published atomic.Pointer[View]
}

// Open reads the quotas of a state.
func Open(r storage.Reader) (*Table, error) {
	list, err := Read(r)
	if err != nil {
		return nil, err
	}
	t := new(Table)
	entries := make([]*entry, len(list))
	for i, q := range list {
		entries[i] = &entry{subject: q.Subject, working: q}
		t.touch(entries[i])
	}
	t.working = newView(entries)
	t.Publish()
	return t, nil
}

// View returns the published quotas. Any goroutine may call it.
func (t *Table) View() *View { return t.published.Load() }

// Empty reports whether no prefix has a quota.
func (t *Table) Empty() bool { return len(t.working.prefixes) == 0 }

func (t *Table) touch(e *entry) {
	if !e.dirty {
		e.dirty, t.dirty = true, append(t.dirty, e)
	}
}

// Set creates, changes or removes a quota. The request must have passed Validate.
func (t *Table) Set(b *storage.Batch, r *keelsonpb.SetQuotaRequest) error {
	s, entries := SubjectOf(r), t.working.entries
	i, found := t.working.find(s)
	switch {
	case r.Remove && !found:
		return ErrNotFound
	case r.Remove:
		t.dirty = slices.DeleteFunc(t.dirty, func(e *entry) bool { return e == entries[i] })
		t.working = newView(slices.Delete(slices.Clone(entries), i, i+1))
		b.Delete(rowKey(s))
		return nil
	case !found && len(entries) >= MaxQuotas:
		return ErrTooMany
	case !found:
		added := &entry{subject: s, working: Quota{Subject: s, next: s.Prefix}}
		t.working = newView(slices.Insert(slices.Clone(entries), i, added))
	}
	e := t.working.entries[i]
	update(&e.working.Max.Bytes, r.MaxBytes)
	update(&e.working.Max.Keys, r.MaxKeys)
	update(&e.working.MaxReads, r.MaxReads)
	update(&e.working.MaxWrites, r.MaxWrites)
	update(&e.working.ReportOnly, r.ReportOnly)
	t.touch(e)
	return nil
}

func update[T int64 | bool](field, given *T) {
	if given != nil {
		*field = *given
	}
}

// Count counts the next keys of the first prefix that is not counted yet. now is the time of the log, in milliseconds.
func (t *Table) Count(tx *mvcc.Tx, now int64) (err error) {
	i := slices.IndexFunc(t.working.prefixes, func(e *entry) bool { return e.working.Counting() })
	if i < 0 {
		return nil
	}
	e := t.working.prefixes[i]
	q, from := &e.working, []byte(e.working.next)
	var step Amount
	q.next = ""
	tx.Items(from, []byte{0}, func(it *mvcc.Item) bool {
		if !strings.HasPrefix(it.Key(), q.Prefix) {
			return false
		}
		if step.Keys >= stepKeys || step.Bytes >= stepBytes {
			q.next = it.Key()
			return false
		}
		var one Amount
		one, err = amountOf(tx, it)
		step = step.plus(one)
		return err == nil
	})
	q.Used = q.Used.plus(step)
	q.trend = trend{sample{now, q.Used}, sample{now, q.Used}}
	t.touch(e)
	return err
}

// Write adds the changed quotas to the batch of the group.
func (t *Table) Write(b *storage.Batch) {
	for _, e := range t.dirty {
		b.Set(rowKey(e.subject), e.working.row())
	}
}

// Publish makes the changes of a committed group visible.
func (t *Table) Publish() {
	for _, e := range t.dirty {
		q := e.working
		e.published.Store(&q)
		e.dirty = false
	}
	t.dirty = t.dirty[:0]
	t.published.Store(t.working)
}

// Digest adds all quotas and their use to a hash.
func (t *Table) Digest(h hash.Hash) {
	for _, e := range t.working.entries {
		h.Write(storage.AppendText(storage.AppendText(nil, rowKey(e.subject)), e.working.row()))
	}
}
