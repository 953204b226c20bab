package check

import (
	"cmp"
	"errors"
	"fmt"
	"hash/crc32"
	"hash/fnv"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"go.etcd.io/raft/v3/raftpb"

	"github.com/keelson-db/keelson/internal/state"
	"github.com/keelson-db/keelson/internal/state/command"
)

// History is the true history of a cluster; see the package comment.
type History struct {
	model    model
	entries  []entry // the first one has index first
	first    uint64
	newest   int64 // the highest revision that any client has seen
	written  map[string]writeState
	leases   map[int64]*leaseState
	votes    map[ballot]string // candidates by name
	leaders  map[uint64]string // by term
	clock    func() time.Duration
	problems []string
}

// entry is what was first applied at an index of the log.
type entry struct {
	hash, results uint64
	term          uint64
}

// NewHistory returns the history of a new cluster, whose log begins after an index. clock returns the simulated time.
func NewHistory(origin uint64, clock func() time.Duration) *History {
	return &History{
		model: newModel(), first: origin + 1, written: map[string]writeState{}, leases: map[int64]*leaseState{},
		votes: map[ballot]string{}, leaders: map[uint64]string{}, clock: clock,
	}
}

// maxProblems is the number of violations that are kept.
const maxProblems = 10

// Fail records a violation.
func (h *History) Fail(format string, args ...any) {
	if len(h.problems) < maxProblems {
		h.problems = append(h.problems, fmt.Sprintf(format, args...))
	}
}

// Problems returns the violations, the first one first.
func (h *History) Problems() []string { return h.problems }

// Applied returns the highest index that any member has applied.
func (h *History) Applied() uint64 { return h.first + uint64(len(h.entries)) - 1 }

// Revision returns the revision after that entry.
func (h *History) Revision() int64 { return h.model.rev }

// Machine applies the entries of one member and compares them with the history.
type Machine struct {
	*state.Machine
	history *History
	name    string
	todo    []todo // entries of the current group that are not applied yet
	results uint64 // of the present entry's commands so far
	done    int    // commands of the present entry that were applied
}

type todo struct {
	entry
	index    uint64
	commands int
}

// Machine returns a state machine for a member that compares everything with the history.
func (h *History) Machine(name string, m *state.Machine) *Machine {
	return &Machine{Machine: m, history: h, name: name}
}

// Group announces the entries that are applied next.
func (m *Machine) Group(entries []*raftpb.Entry) {
	m.todo = m.todo[:0]
	for _, e := range entries {
		t := todo{index: e.GetIndex(), commands: 1}
		t.term, t.hash = e.GetTerm(), uint64(crc32.Checksum(e.GetData(), crc32.MakeTable(crc32.Castagnoli)))<<8|uint64(e.GetType())
		if e.GetType() == raftpb.EntryNormal {
			n, err := command.Count(e.GetData())
			if err != nil {
				m.history.Fail("%s applies entry %d, which cannot be decoded: %v", m.name, t.index, err)
			}
			t.commands = n
		}
		m.todo = append(m.todo, t)
	}
	m.finishEntries()
}

// finishEntries completes the entries whose commands are all applied.
func (m *Machine) finishEntries() {
	h := m.history
	for len(m.todo) > 0 && m.done == m.todo[0].commands {
		t := m.todo[0]
		t.results = m.results
		switch next := h.Applied() + 1; {
		case t.index == next:
			h.entries = append(h.entries, t.entry)
		case t.index > next:
			h.Fail("%s applies entry %d, but no member has applied entry %d", m.name, t.index, next)
		case t.index < h.first:
			h.Fail("%s applies entry %d, which is before the first one of the log", m.name, t.index)
		default:
			first := h.entries[t.index-h.first]
			if first.hash != t.hash || first.term != t.term {
				h.Fail("%s applies another entry %d (term %d) than the one that was committed (term %d)", m.name, t.index, t.term, first.term)
			} else if first.results != t.results {
				h.Fail("%s has other results for the commands of entry %d than the member that applied it first", m.name, t.index)
			}
		}
		m.todo, m.results, m.done = m.todo[1:], 0, 0
	}
}

// SetAnswered does nothing, because the responses of all members are compared.
func (*Machine) SetAnswered(bool) {}

// Apply executes one command of the group.
func (m *Machine) Apply(op command.Op) (state.Result, error) {
	r, err := m.Machine.Apply(op)
	if err != nil {
		return r, err
	}
	if a, ok := op.(command.Authenticated); ok {
		op = a.Op
	}
	text := Summary(r)
	if len(m.todo) > 0 && m.todo[0].index == m.history.Applied()+1 {
		m.history.applyToModel(m.name, m.todo[0].index, op, r, text)
	}
	m.add(int64(r.Rev), text)
	return r, nil
}

// ApplyMemberChange executes a membership change.
func (m *Machine) ApplyMemberChange(c command.MemberChange) (state.Result, error) {
	r, err := m.Machine.ApplyMemberChange(c)
	if err == nil {
		m.add(int64(r.Rev), fmt.Sprint(r.Err))
	}
	return r, err
}

// add adds the result of a command to that of its entry.
func (m *Machine) add(rev int64, text string) {
	f := fnv.New64a()
	fmt.Fprint(f, m.results, rev, text)
	m.results = f.Sum64()
	m.done++
	m.finishEntries()
}

// applyToModel executes a command that is applied for the first time in the model and compares the results.
func (h *History) applyToModel(name string, index uint64, op command.Op, r state.Result, text string) {
	want, err := h.model.applyWithQuotas(op)
	if !errors.Is(r.Err, err) || (err == nil) != (r.Err == nil) {
		h.Fail("%s: the error of %T in entry %d is %v, expected %v", name, op, index, r.Err, err)
		return
	}
	if int64(r.Rev) != h.model.rev && err == nil {
		h.Fail("%s: %T in entry %d has revision %d, expected %d", name, op, index, r.Rev, h.model.rev)
	}
	if want != "" && text != want {
		h.Fail("%s: the response to %T in entry %d is %q, expected %q", name, op, index, text, want)
	}
	for _, c := range h.model.changes[h.model.before:] {
		h.recordWrite(c.key.name, c.key.versions[len(c.key.versions)-1])
	}
	for _, id := range h.model.expired {
		h.recordExpiry(id)
	}
}

// Summary describes the result of a command, without the revision.
func Summary(r state.Result) string {
	if r.Err != nil {
		return "error: " + r.Err.Error()
	}
	switch r := r.Response.(type) {
	case *pb.PutResponse:
		return "put"
	case *pb.DeleteRangeResponse:
		return fmt.Sprint("deleted ", r.Deleted)
	case *pb.CompactionResponse:
		return "compacted"
	case *pb.LeaseGrantResponse:
		return fmt.Sprint("granted ", r.ID)
	case *pb.LeaseRevokeResponse:
		return "revoked"
	case *pb.TxnResponse:
		text := fmt.Sprint("txn ", r.Succeeded)
		for _, one := range r.Responses {
			switch {
			case one.GetResponsePut() != nil:
				text += "; put"
			case one.GetResponseDeleteRange() != nil:
				text += fmt.Sprint("; deleted ", one.GetResponseDeleteRange().Deleted)
			case one.GetResponseRange() != nil:
				text += "; " + recordsText(one.GetResponseRange().Kvs)
			}
		}
		return text
	}
	return ""
}

func recordsText(kvs []*mvccpb.KeyValue) string {
	var b []byte
	for _, kv := range kvs {
		b = appendRecord(b, string(kv.Key), Version{
			Value: string(kv.Value), Rev: kv.ModRevision, Create: kv.CreateRevision, Count: kv.Version, Lease: kv.Lease,
		})
	}
	return string(b)
}

// writeState is what is known about a value that a client has tried to write. All written values differ.
type writeState struct {
	rev     int64 // at which it was written; 0 if it was not
	refused bool  // a member has told the client that it will never be written
}

// recordWrite records a change, which must be the first with its value.
func (h *History) recordWrite(key string, v Version) {
	if v.Deleted {
		return
	}
	w := h.written[v.Value]
	if w.rev != 0 {
		h.Fail("the request that writes %s to %s took effect twice, at revisions %d and %d", v.Value, key, w.rev, v.Rev)
	}
	if w.refused {
		h.Fail("the request that writes %s to %s took effect at revision %d, after the client was told that it never would", v.Value, key, v.Rev)
	}
	h.written[v.Value] = writeState{rev: cmp.Or(w.rev, v.Rev), refused: w.refused}
}
