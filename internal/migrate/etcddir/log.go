package etcddir

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"
)

const logSuffix = ".wal"

// EntryID identifies an entry of the raft log.
type EntryID struct{ Index, Term uint64 }

// Change is a membership change in the log.
type Change struct {
	Index uint64
	Conf  *raftpb.ConfChange
}

// Log is the raft log in etcd's write-ahead log. If an index was written several times, the last entry
// counts.
type Log struct {
	NodeID, ClusterID uint64            // the member that wrote the log, and its cluster
	HardState         *raftpb.HardState // the newest one
	// Snapshot is the newest snapshot that the log knows to be committed; its ConfState may be nil.
	Snapshot *SnapshotRecord
	Last     EntryID

	dir       string
	files     []string
	firstKept uint64          // entries below this index cannot be read again
	entries   []entryLocation // consecutive entries; the first one has the index first
	first     uint64
	changes   []Change
	v2Writes  []v2Write
	snapshots []SnapshotRecord
}

// SnapshotRecord records that etcd has created or received a snapshot.
type SnapshotRecord struct {
	EntryID
	Conf *raftpb.ConfState
}

// entryLocation is the location of an entry.
type entryLocation struct {
	term   uint64
	offset int64
	size   uint32
	file   uint32
}

// ReadLog reads the log in a directory and records the locations of the entries from index keep on.
func ReadLog(dir string, keep uint64) (*Log, error) {
	l := &Log{dir: dir, firstKept: keep, HardState: new(raftpb.HardState), Snapshot: new(SnapshotRecord)}
	if err := l.read(); err != nil {
		return nil, fmt.Errorf("read etcd's write-ahead log %s: %w", dir, err)
	}
	return l, nil
}

func (l *Log) read() (err error) {
	if l.files, err = logFiles(l.dir); err != nil {
		return err
	}
	if len(l.files) == 0 {
		return errors.New("there is none: if it was kept elsewhere, name the directory with --wal-dir")
	}
	var sum uint32
	for i := range l.files {
		if sum, err = l.readFile(i, sum); errors.Is(err, errTorn) {
			break // the record was never acknowledged
		}
		if err != nil {
			return fmt.Errorf("%s: %w", l.files[i], err)
		}
	}
	for _, s := range l.snapshots {
		if s.Index <= l.HardState.GetCommit() {
			*l.Snapshot = s
		}
	}
	// A snapshot that was received from the leader may be newer than all entries.
	if l.Snapshot.Index > l.Last.Index {
		l.resetTo(*l.Snapshot)
	}
	if l.NodeID == 0 {
		return fmt.Errorf("%w: it does not contain the member's ID", ErrDamaged)
	}
	return nil
}

// logFiles returns the names of the log's files: the newest ones with consecutive numbers.
func logFiles(dir string) ([]string, error) {
	list, err := os.ReadDir(dir)
	if err != nil {
		return nil, fmt.Errorf("%w: if it was kept elsewhere, name the directory with --wal-dir", err)
	}
	var names []string
	var before uint64
	for _, e := range list { // sorted by name, and so by number
		var number, index uint64
		if !strings.HasSuffix(e.Name(), logSuffix) {
			continue
		}
		if _, err := fmt.Sscanf(e.Name(), "%016x-%016x.wal", &number, &index); err != nil {
			continue
		}
		if number != before+1 {
			names = nil
		}
		names, before = append(names, e.Name()), number
	}
	return names, nil
}

func (l *Log) readFile(number int, sum uint32) (uint32, error) {
	f, err := os.Open(filepath.Join(l.dir, l.files[number]))
	if err != nil {
		return 0, err
	}
	defer f.Close()
	r, err := newFrameReader(f, sum, number == len(l.files)-1)
	if err != nil {
		return 0, err
	}
	for {
		found, err := r.next()
		if errors.Is(err, io.EOF) {
			return r.sum, nil
		}
		if err == nil {
			err = l.addRecord(found, uint32(number))
		}
		if err != nil {
			return 0, err
		}
	}
}

// addRecord processes one record.
func (l *Log) addRecord(r record, file uint32) error {
	switch r.kind {
	case recordMetadata:
		m, err := parseMessage(r.data)
		l.NodeID, l.ClusterID = m.varint[1], m.varint[2]
		return err
	case recordEntry:
		return l.addEntry(r, file)
	case recordState:
		hard := new(raftpb.HardState)
		if err := proto.Unmarshal(r.data, hard); err != nil {
			return fmt.Errorf("%w: read the hard state: %w", ErrDamaged, err)
		}
		l.HardState = hard
	case recordSnapshot:
		return l.addSnapshot(r.data)
	case recordCRC:
	default:
		return fmt.Errorf("%w: it holds a record of the unknown type %d", ErrVersion, r.kind)
	}
	return nil
}

func (l *Log) addSnapshot(data []byte) error {
	m, err := parseMessage(data)
	s, conf := SnapshotRecord{EntryID: EntryID{Index: m.varint[1], Term: m.varint[2]}}, m.bytes[3]
	if err == nil && len(conf) > 0 {
		s.Conf = new(raftpb.ConfState)
		err = proto.Unmarshal(conf, s.Conf)
	}
	if err != nil {
		return fmt.Errorf("%w: read a snapshot's record: %w", ErrDamaged, err)
	}
	l.snapshots = append(l.snapshots, s)
	return nil
}

func (l *Log) addEntry(r record, file uint32) error {
	m, err := parseMessage(r.data)
	kind, id, data := m.varint[1], EntryID{Term: m.varint[2], Index: m.varint[3]}, m.bytes[4]
	if err != nil || id.Index == 0 {
		return fmt.Errorf("%w: an entry cannot be read", ErrDamaged)
	}
	if l.Last.Index > 0 && id.Index > l.Last.Index+1 {
		// The gap must be covered by a snapshot from the leader.
		i := slices.IndexFunc(l.snapshots, func(s SnapshotRecord) bool { return s.Index == id.Index-1 })
		if i < 0 {
			return fmt.Errorf("%w: entry %d follows entry %d", ErrDamaged, id.Index, l.Last.Index)
		}
		l.resetTo(l.snapshots[i])
	}
	l.truncate(id.Index)
	l.Last = id
	if raftpb.EntryType(kind) == raftpb.EntryConfChange {
		e, err := parseEntry(r.data)
		if err != nil {
			return err
		}
		change := new(raftpb.ConfChange)
		if err := proto.Unmarshal(e.GetData(), change); err != nil {
			return fmt.Errorf("%w: read the change of the membership in entry %d: %w", ErrDamaged, id.Index, err)
		}
		l.changes = append(l.changes, Change{id.Index, change})
	} else if request, ok := ParseV2Request(data); ok {
		l.v2Writes = append(l.v2Writes, v2Write{id.Index, request})
	}
	if id.Index >= l.firstKept {
		if len(l.entries) == 0 {
			l.first = id.Index
		}
		l.entries = append(l.entries, entryLocation{term: id.Term, offset: r.offset, size: uint32(len(r.data)), file: file})
	}
	return nil
}

// truncate drops the entries from an index on, because another leader has overwritten them.
func (l *Log) truncate(index uint64) {
	if len(l.entries) > 0 && index < l.first+uint64(len(l.entries)) {
		l.entries = l.entries[:max(index, l.first)-l.first]
	}
	for len(l.changes) > 0 && l.changes[len(l.changes)-1].Index >= index {
		l.changes = l.changes[:len(l.changes)-1]
	}
	for len(l.v2Writes) > 0 && l.v2Writes[len(l.v2Writes)-1].index >= index {
		l.v2Writes = l.v2Writes[:len(l.v2Writes)-1]
	}
}

// resetTo drops all entries, because a snapshot has replaced them.
func (l *Log) resetTo(s SnapshotRecord) {
	l.entries, l.Last = nil, s.EntryID
}

func parseEntry(data []byte) (*raftpb.Entry, error) {
	e := new(raftpb.Entry)
	if err := proto.Unmarshal(data, e); err != nil {
		return nil, fmt.Errorf("%w: read an entry: %w", ErrDamaged, err)
	}
	return e, nil
}
