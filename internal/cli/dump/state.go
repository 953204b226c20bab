package dump

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"strings"

	"go.etcd.io/etcd/api/v3/mvccpb"
	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"github.com/keelson-db/keelson/internal/state"
	"github.com/keelson-db/keelson/internal/state/lease"
	"github.com/keelson-db/keelson/internal/state/membership"
	"github.com/keelson-db/keelson/internal/storage"
)

// State prints every table of the storage engine in a directory. Rows that cannot be decoded are printed as bytes.
func (p *Printer) State(dir string) error {
	if err := p.checkExists(dir, "state"); err != nil {
		return err
	}
	e, err := storage.Open(storage.Options{FS: p.FS, Dir: dir, ReadOnly: true})
	if errors.Is(err, storage.ErrLocked) {
		return fmt.Errorf("the directory %s is in use: a server runs on it, and its state can be read only while it is stopped; "+
			"\"keelson dump log\" and \"keelson get\" work meanwhile", dir)
	}
	if err != nil {
		return fmt.Errorf("dump state: %w", err)
	}
	err = p.meta(e)
	p.members(e)
	p.leases(e)
	err = errors.Join(err, p.revisions(e), p.records(e))
	return errors.Join(err, p.err, e.Close())
}

// table prints the heading of a table and one line per row. If line returns "", the row is printed as bytes.
func (p *Printer) table(e *storage.Engine, heading string, first byte, line func(key, value []byte) string) error {
	it, err := e.Iter([]byte{first}, []byte{first + 1})
	if err != nil {
		return fmt.Errorf("dump state: %w", err)
	}
	p.printf("%s\n", heading)
	for ok := it.First(); ok && p.err == nil; ok = it.Next() {
		text := line(it.Key(), it.Value())
		if text == "" {
			text = fmt.Sprintf("unreadable row %x = %x", it.Key(), it.Value())
		}
		p.printf("  %s\n", text)
	}
	return it.Close()
}

func (p *Printer) meta(e *storage.Engine) error {
	head := storage.MetaKey(nil, "")
	return p.table(e, "meta", head[0], func(key, value []byte) string {
		name := string(key[len(head):])
		switch {
		case name == storage.MetaApplied && len(value) >= 16:
			line := fmt.Sprintf("%s: entry %d term %d", name, binary.BigEndian.Uint64(value), binary.BigEndian.Uint64(value[8:]))
			if len(value) == 24 {
				line += ", proposed at " + formatTime(int64(binary.BigEndian.Uint64(value[16:])))
			}
			return line
		case name == storage.MetaConfState:
			conf := new(raftpb.ConfState)
			if proto.Unmarshal(value, conf) != nil {
				return ""
			}
			return fmt.Sprintf("%s: voters %x learners %x", name, conf.GetVoters(), conf.GetLearners())
		case name == storage.MetaCluster && len(value) == 17:
			return fmt.Sprintf("%s: %x, this member is %x", name, binary.BigEndian.Uint64(value[1:]), binary.BigEndian.Uint64(value[9:]))
		case len(value) == 8:
			return fmt.Sprintf("%s: %d", name, int64(binary.BigEndian.Uint64(value)))
		case len(value) == 1:
			return fmt.Sprintf("%s: %d", name, value[0])
		}
		return fmt.Sprintf("%s: %x", name, value)
	})
}

func (p *Printer) members(e *storage.Engine) {
	p.printf("members\n")
	t, err := membership.Open(e)
	if err != nil {
		p.printf("  %v\n", err)
		return
	}
	for _, m := range t.List() {
		learner := ""
		switch {
		case m.Replica:
			learner = ", read replica"
		case m.Learner:
			learner = ", learner"
		}
		p.printf("  %x %q, peers at %s, clients at %s%s\n", uint64(m.ID), m.Name,
			strings.Join(m.PeerURLs, ","), strings.Join(m.ClientURLs, ","), learner)
	}
}

func (p *Printer) leases(e *storage.Engine) {
	p.printf("leases\n")
	t, err := lease.Open(e)
	if err != nil {
		p.printf("  %v\n", err)
		return
	}
	for _, l := range t.List() {
		p.printf("  %x granted %d s, recorded %d s\n", uint64(l.ID), l.TTL, l.Remaining)
	}
}

func (p *Printer) revisions(e *storage.Engine) error {
	authors, err := state.OpenAuthors(e)
	if err != nil {
		p.printf("authors\n  %v\n", err)
		return nil
	}
	table := storage.AppendRevisionKey(nil, 0, 0)[0]
	return p.table(e, "revisions", table, func(key, value []byte) string {
		rev, sub, ok := storage.ParseRevisionKey(key)
		r, err := storage.ParseRevision(value)
		if !ok || err != nil {
			return ""
		}
		verb := "put"
		if r.Delete {
			verb = "delete"
		}
		line := fmt.Sprintf("%d.%d %s %s, %d bytes with sum %08x", rev, sub, verb, p.quote([]byte(r.User)), r.Value.Len, r.Value.CRC)
		if r.PrevRev != 0 {
			line += fmt.Sprintf(", after %d.%d", r.PrevRev, r.PrevSub)
		}
		if r.Time != 0 {
			line += fmt.Sprintf(", at %s by %s", formatTime(r.Time), authors.Get(r.Author))
		}
		return line
	})
}

func (p *Printer) records(e *storage.Engine) error {
	table := storage.AppendRecordLower(nil, "")[0]
	return p.table(e, "records", table, func(key, value []byte) string {
		shared, rev, sub, ok := storage.SplitRecordKey(bytes.Clone(key))
		if !ok {
			return ""
		}
		user, ok := storage.UserKey(shared, nil)
		if !ok {
			return ""
		}
		if len(value) == 0 {
			return fmt.Sprintf("%s at %d.%d deleted", p.quote(user), rev, sub)
		}
		kv := new(mvccpb.KeyValue)
		record, err := new(storage.Resolver).Record(e, value)
		if err != nil {
			return ""
		}
		if err := proto.Unmarshal(record, kv); err != nil {
			return ""
		}
		line := fmt.Sprintf("%s at %d.%d = %s, created %d, version %d", p.quote(user), rev, sub, p.quote(kv.Value), kv.CreateRevision, kv.Version)
		if kv.Lease != 0 {
			line += fmt.Sprintf(", lease %x", uint64(kv.Lease))
		}
		return line
	})
}
