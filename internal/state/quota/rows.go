package quota

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/keelson-db/keelson/internal/storage"
)

const (
	rowFormat      = 1
	flagReportOnly = 1

	// The byte in front of the subject in a row's name. Rows sort as subjects do.
	prefixRow, userRow = "p", "u"
)

func rowKey(s Subject) []byte {
	if s.User != "" {
		return storage.MetaKey(nil, storage.MetaQuotas+userRow+s.User)
	}
	return storage.MetaKey(nil, storage.MetaQuotas+prefixRow+s.Prefix)
}

// numbers returns the numbers of a row, in their order.
func (q *Quota) numbers() [12]*int64 {
	older, newer := &q.trend.older, &q.trend.newer
	return [...]*int64{
		&q.Max.Bytes, &q.Max.Keys, &q.MaxReads, &q.MaxWrites, &q.Used.Bytes, &q.Used.Keys,
		&older.at, &older.used.Bytes, &older.used.Keys, &newer.at, &newer.used.Bytes, &newer.used.Keys,
	}
}

// row encodes a quota: format, flags, numbers (uvarints), and the next key to count (text).
func (q *Quota) row() []byte {
	row := append(make([]byte, 0, 64), rowFormat, 0)
	if q.ReportOnly {
		row[1] = flagReportOnly
	}
	for _, n := range q.numbers() {
		row = binary.AppendUvarint(row, uint64(*n))
	}
	return storage.AppendText(row, q.next)
}

// decodeRow decodes a row. name is its key without the part that all rows of quotas have.
func decodeRow(name, value []byte) (q Quota, err error) {
	row := storage.NewRowReader("quota", name, value)
	if prefix, ok := bytes.CutPrefix(name, []byte(prefixRow)); ok {
		q.Prefix = string(prefix)
	} else if user, ok := bytes.CutPrefix(name, []byte(userRow)); ok {
		q.User = string(user)
	}
	if q.Subject == (Subject{}) {
		row.Fail("it names neither a prefix nor a user")
	}
	row.Format(rowFormat)
	q.ReportOnly = row.Flags(flagReportOnly) != 0
	for _, n := range q.numbers() {
		*n = int64(row.Uvarint())
	}
	q.next = row.Text()
	return q, row.End()
}

func readRows(r storage.Reader) (list []Quota, err error) {
	lower, upper := storage.MetaKey(nil, storage.MetaQuotas), storage.MetaKey(nil, storage.MetaQuotas+"\xff")
	it, err := r.Iter(lower, upper)
	if err != nil {
		return nil, fmt.Errorf("read the quotas: %w", err)
	}
	for ok := it.First(); ok && err == nil; ok = it.Next() {
		var q Quota
		q, err = decodeRow(it.Key()[len(lower):], it.Value())
		list = append(list, q)
	}
	if err = errors.Join(err, it.Close()); err != nil {
		return nil, fmt.Errorf("read the quotas: %w", err)
	}
	return list, nil
}
