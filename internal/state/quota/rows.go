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

func rowName(s Subject) string {
	if s.User != "" {
		return userRow + s.User
	}
	return prefixRow + s.Prefix
}

func rowKey(s Subject) []byte { return storage.MetaKey(nil, storage.MetaQuotas+rowName(s)) }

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

// Read reads the quotas of a state, in the order of View.List.
func Read(r storage.Reader) (list []Quota, err error) {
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

// WriteInitial writes quotas to a new state. Their usage is taken as it is, so the state must hold the keys that they
// have counted.
func WriteInitial(b *storage.Batch, list []Quota) {
	for _, q := range list {
		b.Set(rowKey(q.Subject), q.row())
	}
}

// Encode returns quotas as a backup snapshot holds them: the name and the value of each row, as texts.
func Encode(list []Quota) (encoded []byte) {
	for _, q := range list {
		encoded = storage.AppendText(storage.AppendText(encoded, rowName(q.Subject)), q.row())
	}
	return encoded
}

// Decode is the inverse of Encode.
func Decode(encoded []byte) (list []Quota, err error) {
	rows := storage.NewRowReader("quotas", nil, encoded)
	for rows.More() {
		q, err := decodeRow([]byte(rows.Text()), []byte(rows.Text()))
		if err != nil {
			return nil, err
		}
		list = append(list, q)
	}
	return list, rows.End()
}
