package etcddir

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"go.etcd.io/bbolt"
)

func numberedValue(i, size int) []byte {
	return bytes.Repeat(binary.BigEndian.AppendUint32(nil, uint32(i)), size/4)
}

// databaseWith returns a database with numbered values of a size, in bytes.
func databaseWith(t *testing.T, records, size int) *Database {
	t.Helper()
	path := filepath.Join(t.TempDir(), "db")
	db, err := bbolt.Open(path, 0o600, &bbolt.Options{NoSync: true})
	if err != nil {
		t.Fatal(err)
	}
	err = db.Update(func(tx *bbolt.Tx) error {
		meta, err := tx.CreateBucket([]byte(BucketMeta))
		if err != nil {
			return err
		}
		keys, err := tx.CreateBucket([]byte(BucketKey))
		for i := 0; i < records && err == nil; i++ {
			position := binary.BigEndian.AppendUint64(append(binary.BigEndian.AppendUint64(nil, uint64(i+2)), '_'), 0)
			err = keys.Put(position, numberedValue(i, size))
		}
		return errors.Join(err, meta.Put([]byte("storageVersion"), []byte("3.7.0")))
	})
	if err = errors.Join(err, db.Close()); err != nil {
		t.Fatal(err)
	}
	d, err := OpenDatabase(path)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := d.Close(); err != nil {
			t.Error(err)
		}
	})
	return d
}

// residentBytes returns how much of the database's map is in the memory of this process.
func residentBytes(t *testing.T, d *Database) int64 {
	t.Helper()
	maps, err := os.ReadFile("/proc/self/smaps")
	if err != nil {
		t.Fatal(err)
	}
	var sum int64
	for _, region := range strings.Split(string(maps), d.path+"\n")[1:] {
		_, rss, _ := strings.Cut(region, "\nRss:")
		var kibibytes int64
		if _, err := fmt.Sscan(rss, &kibibytes); err != nil {
			t.Fatal(err)
		}
		sum += kibibytes << 10
	}
	return sum
}

func TestReadingKeepsLittleOfTheFileResident(t *testing.T) {
	const size = 6000
	d := databaseWith(t, 4*maxResidentBytes/size, size)
	var refs []Ref
	var peak int64
	err := d.Records(func(r Record) error {
		if !bytes.Equal(r.Value, numberedValue(len(refs), size)) {
			return fmt.Errorf("record %d has another value", len(refs))
		}
		if refs = append(refs, DecodeRef(d.AppendRef(nil, r.Value))); len(refs)%1000 == 0 {
			peak = max(peak, residentBytes(t, d))
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	checkValues(t, d, refs, size)
	if peak = max(peak, residentBytes(t, d)); peak == 0 || peak > 2*maxResidentBytes {
		t.Errorf("%d bytes of %d were resident", peak, d.Size())
	}
}

// bbolt keeps a tiny bucket within its parent's page, and copies it if it is not aligned there.
func TestValuesOfTinyDatabase(t *testing.T) {
	for size := 4; size < 64; size += 4 {
		d := databaseWith(t, 3, size)
		var refs []Ref
		err := d.Records(func(r Record) error {
			refs = append(refs, DecodeRef(d.AppendRef(nil, r.Value)))
			return nil
		})
		if err != nil || len(refs) != 3 {
			t.Fatalf("%d records: %v", len(refs), err)
		}
		checkValues(t, d, refs, size)
	}
}

func TestFileThatIsCutShortIsDamaged(t *testing.T) {
	whole := databaseWith(t, 1000, 6000)
	data, err := os.ReadFile(whole.path)
	path := filepath.Join(t.TempDir(), "short")
	if err = errors.Join(err, os.WriteFile(path, data[:whole.Size()/8], 0o600)); err != nil {
		t.Fatal(err)
	}
	d, err := OpenDatabase(path)
	if err == nil {
		err = errors.Join(d.Records(func(Record) error { return nil }), d.Close())
	}
	if !errors.Is(err, ErrDamaged) {
		t.Errorf("reading: %v", err)
	}
	if err := whole.ReadValue(make([]byte, 2), Ref{offset: whole.Size() - 1, Len: 2}); !errors.Is(err, ErrDamaged) {
		t.Errorf("a value beyond the end: %v", err)
	}
}

func checkValues(t *testing.T, d *Database, refs []Ref, size int) {
	t.Helper()
	for i, ref := range refs {
		value := make([]byte, ref.Len)
		if err := d.ReadValue(value, ref); err != nil || !bytes.Equal(value, numberedValue(i, size)) {
			t.Fatalf("value %d differs: %v", i, err)
		}
	}
}
