package mvcc

import (
	"bytes"

	"github.com/keelson-db/keelson/internal/storage"
)

// Verify compares stored records with the checksums that were written with them. It covers history from a
// position up to a revision, and stops after about maxBytes bytes. It returns the next position, the number
// of bytes read, and whether it is done. If a record is missing or differs, the error is a
// storage.DamagedError with its key. Versions that GC removes meanwhile are skipped.
func (s *Store) Verify(from Pos, upTo Rev, maxBytes int64) (next Pos, read int64, done bool, err error) {
	done = true
	var buf []byte
	err = eachRowFrom(s.engine, from, min(upTo, s.pub.Load().rev), func(row Row) (err error) {
		if read >= maxBytes {
			next, done = row.Pos, false
			return errStop
		}
		var good bool
		if buf, good, err = s.checkRecord(buf[:0], row); err == nil && !good {
			err = s.damageError(row)
		}
		read += int64(len(buf)) + versionOverhead
		return err
	})
	return next, read, done && err == nil, err
}

// checkRecord reports whether the stored record of a version matches its row. It returns the record in buf.
func (s *Store) checkRecord(buf []byte, row Row) ([]byte, bool, error) {
	buf, ok, err := storage.GetRecord(s.engine, unsafeString(row.Key), int64(row.Pos.Rev), row.Pos.Sub, buf)
	if err != nil || !ok || row.Delete && len(buf) > 0 {
		return buf, false, err
	}
	var sum storage.Sum
	if row.Delete {
		sum.Write(appendBytes(nil, tagKey, row.Key))
	} else {
		sum.Write(buf)
	}
	return buf, sum == row.Value, nil
}

// damageError returns the error for a version whose record does not match, or nil if GC has removed the
// version meanwhile.
func (s *Store) damageError(row Row) error {
	_, kept, err := s.engine.Get(storage.AppendRevisionKey(nil, int64(row.Pos.Rev), row.Pos.Sub), nil)
	if err != nil || !kept {
		return err
	}
	return &storage.DamagedError{
		Table: "records", Key: bytes.Clone(row.Key), Reason: "a version of this key is not what was written",
	}
}
