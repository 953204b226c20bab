package raftlog

import (
	"crypto/cipher"
	"errors"
	"fmt"
	"os"

	"github.com/cockroachdb/pebble/v2/vfs"
	"go.etcd.io/raft/v3/raftpb"

	"github.com/keelson-db/keelson/internal/base/envelope"
)

// RecordInfo describes one record for Dump. Only the fields of its kind are set.
type RecordInfo struct {
	File     string
	Segment  uint64
	Offset   int64
	Kind     Kind
	BatchEnd bool

	Index     uint64 // entry, prefix; begin: the prefix
	Term      uint64 // of Index
	Last      uint64 // begin: the last entry before the segment
	EntryType raftpb.EntryType
	Data      []byte // entry; valid only during the call

	HardTerm, Vote, Commit uint64 // begin, state

	Note string // stop: why reading ended here, and what follows
}

// Dump calls fn for every record of a log, file by file, and with KindStop at the place where reading a file ended,
// with the reason. It opens files for reading only. It also works on damaged logs: after a segment that cannot be
// read it continues with the next one, and unlike Open it does not judge whether the log is usable. It takes no lock,
// so it can dump a log that is in use. Records that are written or compacted meanwhile may then be missing, and
// KindStop says so if that ended the reading of a file. An error comes from fn or from the disk.
func Dump(fs vfs.FS, dir string, fn func(RecordInfo) error) error {
	found, err := list(fs, dir)
	if err != nil {
		return fmt.Errorf("dump raft log: %w", err)
	}
	if len(found.segments) == 0 {
		return fmt.Errorf("dump raft log in %s: %w", dir, ErrNotFound)
	}
	for i, number := range found.segments {
		if i > 0 && found.segments[i-1]+1 != number {
			gap := RecordInfo{File: segmentName(number - 1), Segment: number - 1, Kind: KindStop, Note: "this segment is missing"}
			if err := fn(gap); err != nil {
				return err
			}
		}
		if err := dumpSegment(fs, dir, number, fn); err != nil {
			return fmt.Errorf("dump raft log segment %s: %w", segmentName(number), err)
		}
	}
	return nil
}

func dumpSegment(fs vfs.FS, dir string, number uint64, fn func(RecordInfo) error) error {
	name := segmentName(number)
	f, err := fs.Open(fs.PathJoin(dir, name))
	if errors.Is(err, os.ErrNotExist) {
		return fn(RecordInfo{File: name, Segment: number, Kind: KindStop, Note: "this segment was removed after the files were listed: the log is in use"})
	}
	if err != nil {
		return err
	}
	defer f.Close() // opened for reading; there is nothing to lose
	info, err := f.Stat()
	if err != nil {
		return err
	}
	w := window{file: f, size: info.Size()}
	b, err := w.read(0, segmentHeaderBytes)
	if err != nil {
		return err
	}
	head, why := parseSegmentHeader(b)
	if why == "" && head.version != segmentVersion && head.version != encryptedVersion {
		why = fmt.Sprintf("the segment has format version %d", head.version)
	}
	var c cipher.AEAD
	if why == "" {
		if c, why, err = readCipher(envelope.FSOf(fs), &w, head); err != nil {
			return err
		}
	}
	if why != "" {
		return fn(RecordInfo{File: name, Segment: number, Kind: KindStop, Note: why})
	}
	r := newRecordReader(f, info.Size(), head.base)
	for {
		rec, stop, err := r.dumpNext()
		if err != nil {
			return err
		}
		if stop != "" {
			return fn(RecordInfo{File: name, Segment: number, Offset: r.off, Kind: KindStop, Note: stop})
		}
		info := rec.info(name, number)
		if rec.kind == KindEntry {
			if info.Data, err = decrypt(c, rec.payload); err != nil {
				return fn(RecordInfo{File: name, Segment: number, Offset: rec.off, Kind: KindStop, Note: "the data of the entry cannot be decrypted"})
			}
		}
		if err := fn(info); err != nil {
			return err
		}
	}
}

// dumpNext returns the next record, or the reason why reading stops here, with the records that are still
// recognisable after this place. A running server may append to the file or recycle it meanwhile; that must not
// be reported as damage.
func (r *recordReader) dumpNext() (rec record, stop string, err error) {
	rec, stop, err = r.next()
	if stop == "" || err != nil {
		return rec, stop, err
	}
	found, err := r.search(r.off)
	if err != nil {
		return rec, "", err
	}
	damaged := found.synced > r.off
	if damaged {
		// The bytes of this place may have been read before those found after it were written.
		r.w.discard()
		if rec, stop, err = r.next(); stop == "" || err != nil {
			return rec, stop, err
		}
	}
	if recycled, err := r.recycled(); recycled || err != nil {
		return rec, "the file became another segment while it was read: the log is in use", err
	}
	if found.count > 0 {
		stop += fmt.Sprintf("; %d record headers of this segment follow, the first at offset %d", found.count, found.first)
	}
	if damaged {
		stop += ", written when this place was already durable: this is damage"
	}
	return rec, stop, nil
}

// recycled reports whether the file's header has changed since reading began.
func (r *recordReader) recycled() (bool, error) {
	w := window{file: r.w.file, size: segmentHeaderBytes}
	b, err := w.read(0, segmentHeaderBytes)
	if err != nil {
		return false, err
	}
	head, why := parseSegmentHeader(b)
	return why != "" || head.base != r.base, nil
}

func (rec *record) info(file string, segment uint64) RecordInfo {
	i := RecordInfo{
		File: file, Segment: segment, Offset: rec.off,
		Kind: rec.kind, BatchEnd: rec.batchEnd()}
	c := rec.change(segment)
	switch rec.kind {
	case KindBegin:
		i.Index, i.Term, i.Last = c.begin.prefix.index, c.begin.prefix.term, c.begin.last
		i.HardTerm, i.Vote, i.Commit = c.begin.hard.term, c.begin.hard.vote, c.begin.hard.commit
	case KindState:
		i.HardTerm, i.Vote, i.Commit = c.hard.term, c.hard.vote, c.hard.commit
	case KindPrefix:
		i.Index, i.Term = c.id.index, c.id.term
	case KindEntry:
		i.Index, i.Term = c.id.index, c.id.term
		i.EntryType = raftpb.EntryType(rec.entryType)
	}
	return i
}
