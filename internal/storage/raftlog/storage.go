package raftlog

import (
	"errors"
	"fmt"
	"hash/crc32"
	"io"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
)

var _ raft.Storage = (*Log)(nil)

// Bounds returns the indexes of the first and the last entry. In an empty log, first is last+1.
func (l *Log) Bounds() (first, last uint64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.index.prefix.index + 1, l.index.last()
}

// FirstIndex implements raft.Storage.
func (l *Log) FirstIndex() (uint64, error) {
	first, _ := l.Bounds()
	return first, nil
}

// LastIndex implements raft.Storage.
func (l *Log) LastIndex() (uint64, error) {
	_, last := l.Bounds()
	return last, nil
}

// Term implements raft.Storage.
func (l *Log) Term(i uint64) (uint64, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	switch {
	case i < l.index.prefix.index:
		return 0, raft.ErrCompacted
	case i == l.index.prefix.index:
		return l.index.prefix.term, nil
	case i > l.index.last():
		return 0, raft.ErrUnavailable
	}
	return l.index.lookup(i).term, nil
}

// SetSnapshot sets the metadata that Snapshot returns and the ConfState that InitialState returns. The log
// keeps them in memory only: the configuration and the applied index belong to the state machine, which sets
// them again after a restart. It must do so before raft starts, because raft rejects an applied index above the
// commit index, and the record with the last commit index may not have been synced.
func (l *Log) SetSnapshot(index, term uint64, cs *raftpb.ConfState) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if index < l.snapshot.GetIndex() {
		return raft.ErrSnapOutOfDate
	}
	l.snapshot = &raftpb.SnapshotMetadata{Index: new(index), Term: new(term), ConfState: proto.CloneOf(cs)}
	return nil
}

// Snapshot implements raft.Storage. It returns metadata only: the state is sent by a snapshot transfer.
func (l *Log) Snapshot() (*raftpb.Snapshot, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.snapshot == nil || l.snapshot.GetIndex() < l.index.prefix.index {
		return nil, raft.ErrSnapshotTemporarilyUnavailable
	}
	return &raftpb.Snapshot{Metadata: proto.CloneOf(l.snapshot)}, nil
}

// Entries implements raft.Storage. It returns recent entries as they were appended, and reads older ones from
// their files and verifies their checksums.
func (l *Log) Entries(lo, hi, maxSize uint64) ([]*raftpb.Entry, error) {
	stored, cached, err := l.locate(lo, hi, maxSize)
	if err != nil || len(stored.pos) == 0 {
		return cached, err
	}
	defer l.unpinSegments(stored.segments)
	entries, err := stored.read(lo, make([]*raftpb.Entry, 0, len(stored.pos)+len(cached)))
	if err != nil {
		var damage *DamagedError
		if errors.As(err, &damage) {
			damage.File = l.opts.FS.PathJoin(l.opts.Dir, damage.File)
		}
		return nil, fmt.Errorf("read raft log entries %d to %d: %w", lo, hi-1, err)
	}
	return append(entries, cached...), nil
}

// storedEntries holds the positions of entries that are not in memory. Its segments are protected from recycling.
type storedEntries struct {
	pos      []position
	segments []*segment
}

// locate finds the entries of [lo, hi) that fit into maxSize, at least the first one.
func (l *Log) locate(lo, hi, maxSize uint64) (s storedEntries, cached []*raftpb.Entry, err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	x := &l.index
	if lo <= x.prefix.index {
		return s, nil, raft.ErrCompacted
	}
	if hi > x.last()+1 || lo > hi {
		return s, nil, raft.ErrUnavailable
	}
	if lo == hi {
		return s, nil, nil
	}
	end, size := lo, uint64(0)
	for ; end < hi; end++ {
		size += encodedSize(end, x.lookup(end))
		if size > maxSize && end > lo {
			break
		}
	}
	first := x.firstCached()
	if end > first {
		from := max(lo, first)
		cached = append(cached, x.cached[from-first:end-first]...)
	}
	if lo < first {
		s.pos = append(s.pos, x.pos[lo-x.prefix.index-1:min(end, first)-x.prefix.index-1]...)
		s.segments = l.pinSegments(s.pos)
	}
	return s, cached, nil
}

// encodedSize returns the entry's size in raft's protobuf encoding, which maxSize refers to: tags, a type of
// one byte, and numbers of variable length.
func encodedSize(i uint64, p position) uint64 {
	n := 2 + 1 + protowire.SizeVarint(p.term) + 1 + protowire.SizeVarint(i)
	if data := p.dataLen(); data > 0 {
		n += 1 + protowire.SizeBytes(data)
	}
	return uint64(n)
}

// pinSegments protects the segments of these positions from recycling. The caller holds Log.mu.
func (l *Log) pinSegments(pos []position) []*segment {
	var pinned []*segment
	for _, s := range l.segments {
		if s.number >= pos[0].segment && s.number <= pos[len(pos)-1].segment {
			s.reads++
			pinned = append(pinned, s)
		}
	}
	return pinned
}

func (l *Log) unpinSegments(pinned []*segment) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, s := range pinned {
		s.reads--
	}
}

// read reads the entries and appends them to to. The first one has index lo.
func (s storedEntries) read(lo uint64, to []*raftpb.Entry) ([]*raftpb.Entry, error) {
	segments := s.segments
	for pos := s.pos; len(pos) > 0; {
		for segments[0].number != pos[0].segment {
			segments = segments[1:]
		}
		n, end := readExtent(pos)
		start := int64(pos[0].offset)
		buf := make([]byte, end-start)
		_, err := segments[0].file.ReadAt(buf, start)
		if errors.Is(err, io.EOF) {
			return nil, &DamagedError{File: segments[0].name, Offset: start, Reason: "the file has become shorter"}
		}
		if err != nil {
			return nil, fmt.Errorf("read segment %s at offset %d: %w", segments[0].name, start, err)
		}
		arena := make([]entryMemory, n)
		for i := range arena {
			off := int64(pos[i].offset)
			if !arena[i].decode(buf[off-start:], segments[0], off, lo, pos[i]) {
				return nil, &DamagedError{File: segments[0].name, Offset: off, Reason: "an entry that was written here does not match its checksum any more"}
			}
			to = append(to, &arena[i].entry)
			lo++
		}
		pos = pos[n:]
	}
	return to, nil
}

// readExtent returns how many of the positions one read covers, and where that read ends: those in one segment, up to
// about readChunk bytes.
func readExtent(pos []position) (n int, end int64) {
	for n < len(pos) && pos[n].segment == pos[0].segment {
		next := int64(pos[n].offset) + padded(int64(pos[n].size))
		if n > 0 && next-int64(pos[0].offset) > readChunk {
			break
		}
		n, end = n+1, next
	}
	return n, end
}

// entryMemory is an entry together with the numbers that its fields point to, so that a read needs two
// allocations in all.
type entryMemory struct {
	entry       raftpb.Entry
	index, term uint64
	kind        raftpb.EntryType
}

// decode fills m from the record at the start of b. It returns false if that is not the expected entry.
func (m *entryMemory) decode(b []byte, s *segment, off int64, index uint64, p position) bool {
	h, ok := parseRecordHeader(b, s.base, off)
	if !ok || h.kind != KindEntry || recordHeaderBytes+h.length != p.size {
		return false
	}
	payload := b[recordHeaderBytes:][:padded(int64(h.length))]
	if crc32.Checksum(payload, castagnoli) != h.payloadCRC {
		return false
	}
	m.index, m.term, m.kind = le.Uint64(payload), le.Uint64(payload[8:]), raftpb.EntryType(h.entryType)
	if m.index != index || m.term != p.term {
		return false
	}
	m.entry.Index, m.entry.Term, m.entry.Type = &m.index, &m.term, &m.kind
	data, err := decrypt(s.cipher, payload[:h.length:h.length])
	if len(data) > 0 {
		m.entry.Data = data
	}
	return err == nil
}

// HardState returns the hard state of InitialState.
func (l *Log) HardState() *raftpb.HardState {
	hard, _, _ := l.InitialState() // it never fails
	return hard
}
