package etcddir

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
)

// walWriter writes a log as etcd does.
type walWriter struct {
	t     *testing.T
	dir   string
	file  *os.File
	count int
	sum   uint32
	at    int64 // offset of the last record
}

// fileBytes is the size of the log files in these tests; the unused end is preallocated.
const fileBytes = 8 << 10

func newWALWriter(t *testing.T) *walWriter {
	w := &walWriter{t: t, dir: t.TempDir()}
	w.cut(0)
	w.record(recordSnapshot, nil)
	return w
}

// cut begins the next file.
func (w *walWriter) cut(index uint64) {
	w.t.Helper()
	var err error
	if w.file, err = os.Create(filepath.Join(w.dir, fmt.Sprintf("%016x-%016x.wal", w.count, index))); err == nil {
		err = w.file.Truncate(fileBytes)
	}
	if err != nil {
		w.t.Fatal(err)
	}
	w.t.Cleanup(func() { _ = w.file.Close() })
	w.count++
	w.record(recordCRC, nil)
	w.record(recordMetadata, []byte{1 << 3, 7, 2 << 3, 9})
}

func (w *walWriter) record(kind uint64, data []byte) {
	w.t.Helper()
	var frame []byte
	frame, w.sum = appendRecord(nil, w.sum, kind, data)
	at, err := w.file.Seek(0, 1)
	if err == nil {
		w.at = at
		_, err = w.file.Write(frame)
	}
	if err != nil {
		w.t.Fatal(err)
	}
}

func (w *walWriter) message(kind uint64, m proto.Message) {
	w.t.Helper()
	data, err := proto.Marshal(m)
	if err != nil {
		w.t.Fatal(err)
	}
	w.record(kind, data)
}

func (w *walWriter) entry(index, term uint64, data string) {
	w.t.Helper()
	w.message(recordEntry, &raftpb.Entry{Index: &index, Term: &term, Type: raftpb.EntryNormal.Enum(), Data: []byte(data)})
}

func (w *walWriter) state(term, commit uint64) {
	w.t.Helper()
	w.message(recordState, &raftpb.HardState{Term: &term, Vote: new(uint64(7)), Commit: &commit})
}

func (w *walWriter) snapshot(index, term uint64) {
	w.t.Helper()
	w.record(recordSnapshot, protowire.AppendVarint([]byte{1 << 3, byte(index), 2 << 3}, term))
}

// entryTexts returns the log's entries after an index as index/term:data.
func entryTexts(t *testing.T, l *Log, after uint64) (all []string) {
	t.Helper()
	err := l.Entries(after, func(e *raftpb.Entry) error {
		all = append(all, fmt.Sprintf("%d/%d:%s", e.GetIndex(), e.GetTerm(), e.GetData()))
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return all
}

func TestLaterEntryTruncatesLog(t *testing.T) {
	w := newWALWriter(t)
	for i := uint64(1); i <= 6; i++ {
		w.entry(i, 1, "old")
	}
	w.state(1, 3)
	w.cut(5)
	w.entry(5, 2, "new")
	w.state(2, 4)
	l, err := ReadLog(w.dir, 0)
	if err != nil {
		t.Fatal(err)
	}
	if got := entryTexts(t, l, 3); !slices.Equal(got, []string{"4/1:old", "5/2:new"}) {
		t.Errorf("the entries are %q", got)
	}
	if l.NodeID != 7 || l.ClusterID != 9 || l.HardState.GetCommit() != 4 || l.HardState.GetTerm() != 2 || l.Last != (EntryID{5, 2}) {
		t.Errorf("the log is %+v", l)
	}
	if at, err := l.BacklogStart(5, 2, 1<<20); err != nil || at != (EntryID{3, 1}) {
		t.Errorf("two entries before the fifth is %v: %v", at, err)
	}
}

func TestLeaderSnapshotReplacesEntries(t *testing.T) {
	w := newWALWriter(t)
	w.entry(1, 1, "a")
	w.snapshot(40, 3)
	w.state(3, 40)
	l, err := ReadLog(w.dir, 0)
	if err != nil || l.Last != (EntryID{40, 3}) || l.Snapshot.Index != 40 || len(entryTexts(t, l, 40)) != 0 {
		t.Fatalf("the log is %+v: %v", l, err)
	}
	w.entry(41, 3, "b")
	if l, err = ReadLog(w.dir, 0); err != nil || !slices.Equal(entryTexts(t, l, 40), []string{"41/3:b"}) {
		t.Fatalf("the log is %+v: %v", l, err)
	}
	w.entry(43, 3, "d")
	if _, err = ReadLog(w.dir, 0); !errors.Is(err, ErrDamaged) {
		t.Errorf("an entry is missing: %v", err)
	}
}

// TestOnlyLastRecordMayBeTorn truncates the last record at many offsets, as a crash may, and damages an
// earlier one.
func TestOnlyLastRecordMayBeTorn(t *testing.T) {
	w := newWALWriter(t)
	w.entry(1, 1, "a")
	before := w.at
	w.entry(2, 1, string(make([]byte, 3*sectorBytes)))
	whole, err := os.ReadFile(w.file.Name())
	if err != nil {
		t.Fatal(err)
	}
	read := func(text []byte) (*Log, error) {
		dir := t.TempDir()
		if err := os.WriteFile(filepath.Join(dir, filepath.Base(w.file.Name())), text, 0o600); err != nil {
			t.Fatal(err)
		}
		return ReadLog(dir, 0)
	}
	for cut := w.at; cut < w.at+700; cut += 41 {
		if l, err := read(whole[:cut]); err != nil || l.Last.Index != 1 {
			t.Fatalf("cut at %d of %d: %+v, %v", cut, len(whole), l, err)
		}
	}
	spoiled := slices.Clone(whole)
	spoiled[before+frameHead+8] ^= 1
	if _, err := read(spoiled); !errors.Is(err, ErrDamaged) {
		t.Errorf("a record before the last one is another: %v", err)
	}
}

func TestParseV2Request(t *testing.T) {
	field := func(b []byte, number protowire.Number, text string) []byte {
		return protowire.AppendString(protowire.AppendTag(b, number, protowire.BytesType), text)
	}
	bare := field(field(field([]byte{1 << 3, 5}, 2, "PUT"), 3, "/0/members/8e9e05c52164694d/attributes"), 4,
		`{"name":"n1","clientURLs":["http://c"]}`)
	inside := field([]byte{1 << 3, 5}, 2, string(bare))
	for name, data := range map[string][]byte{"bare": bare, "inside": inside} {
		r, ok := ParseV2Request(data)
		id, said, named, err := r.Attributes()
		if !ok || !named || err != nil || id != 0x8e9e05c52164694d || said.Name != "n1" || !slices.Equal(said.ClientURLs, []string{"http://c"}) {
			t.Errorf("%s: %+v, %v %x %+v: %v", name, r, ok, id, said, err)
		}
	}
	if r, ok := ParseV2Request(field([]byte{1 << 3, 5}, 4, "k")); ok {
		t.Errorf("a put is read as %+v", r)
	}
}

// TestReadBootstrapFiles reads the files of a new data directory.
func TestReadBootstrapFiles(t *testing.T) {
	start := Bootstrap{
		ClusterID: 9, ClusterVersion: "3.7.0", HardState: &raftpb.HardState{Term: new(uint64(5)), Vote: new(uint64(0)), Commit: new(uint64(40))},
		SnapshotRecord: SnapshotRecord{EntryID{40, 3}, &raftpb.ConfState{Voters: []uint64{7, 8}}},
		Members:        []Member{{ID: 7, Name: "n1", PeerURLs: []string{"http://p"}, ClientURLs: []string{"http://c"}}, {ID: 8}},
		Removed:        []uint64{0xa},
	}
	name, data, err := start.WALFile(7)
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, name), data, 0o600); err != nil {
		t.Fatal(err)
	}
	l, err := ReadLog(dir, 0)
	if err != nil || l.NodeID != 7 || l.ClusterID != 9 || l.HardState.GetTerm() != 5 || l.HardState.GetCommit() != 40 || l.Last != (EntryID{40, 3}) {
		t.Errorf("the log is %+v: %v", l, err)
	}
	if voters, _, ok := l.ConfState(40, 1); !ok || !slices.Equal(voters, []uint64{7, 8}) {
		t.Errorf("the voters are %v", voters)
	}

	name, data, err = start.SnapshotFile()
	if err != nil || name != "0000000000000003-0000000000000028.snap" {
		t.Errorf("the snapshot is %s: %v", name, err)
	}
	for _, part := range []string{
		`"/0/members/7/raftAttributes","Value":"{\"peerURLs\":[\"http://p\"]}"`, `"/0/members/7/attributes","Value":"{\"name\":\"n1\",\"clientURLs\":[\"http://c\"]}"`,
		`"/0/members/8/raftAttributes"`, `"/0/removed_members/a"`, `"/0/version","Value":"3.7.0"`,
	} {
		if !strings.Contains(string(data), part) {
			t.Errorf("%s is missing in %s", part, data)
		}
	}
}
