package sim

import (
	"errors"
	"fmt"
	"strings"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"google.golang.org/protobuf/proto"

	"github.com/keelson-db/keelson/internal/raft/consensus"
	"github.com/keelson-db/keelson/internal/replication"
	"github.com/keelson-db/keelson/internal/state/command"
	"github.com/keelson-db/keelson/internal/state/mvcc"
	"github.com/keelson-db/keelson/internal/state/quota"
)

// callTimeout is how long a client waits for a response.
const callTimeout = 8 * time.Second

// client sends one request after the other to one member, until that member fails.
type client struct {
	sim    *Sim
	name   string
	member *member
	call   *call
	values int   // written so far
	lease  int64 // that it keeps alive; 0 if it has none
	seen   int64 // modification revision of the last key that it has read
}

// call is a request of a client.
type call struct {
	began    time.Duration
	begin    int64    // the revision that the client must see at least
	process  *process // that has received it
	what     string
	values   []string // that it may write
	proposal *consensus.Proposal
	granted  func() // called when a lease was granted
}

func (s *Sim) startClients() {
	for i := range s.setting.clients {
		c := &client{sim: s, name: fmt.Sprintf("c%d", i+1)}
		s.clients = append(s.clients, c)
		s.after(s.between(0, s.setting.pause), c.next)
	}
	s.after(time.Second, s.expireCalls)
}

// expireCalls ends the calls that have waited too long.
func (s *Sim) expireCalls() {
	for _, c := range s.clients {
		if c.call == nil || s.now-c.call.began < callTimeout {
			continue
		}
		call := c.call
		if p := call.process; p != nil && call.proposal != nil && p.member.process == p && !p.paused {
			if proposed, waited := p.core.Cancel(call.proposal); waited && !proposed {
				c.refused(call)
			}
		}
		c.finish(call, "no response")
		s.count.Unknown++
	}
	s.reconnectWatchers()
	s.after(time.Second, s.expireCalls)
}

// loseCalls ends the calls that a process was serving when it ended.
func (s *Sim) loseCalls(p *process) {
	for _, c := range s.clients {
		if call := c.call; call != nil && call.process == p {
			s.after(s.between(s.setting.minLatency, s.setting.maxLatency), func() {
				if c.call == call {
					s.count.Unknown++
					c.finish(call, "connection lost")
				}
			})
		}
	}
}

// next sends the next request.
func (c *client) next() {
	s := c.sim
	if s.settled {
		return
	}
	if c.member == nil || c.member.gone || s.happens(0.05) {
		c.member = s.members[s.rand.IntN(len(s.members))]
	}
	m, call := c.member, &call{began: s.now, begin: s.history.Begin()}
	c.call = call
	s.after(s.between(s.setting.minLatency, s.setting.maxLatency), func() {
		if c.call != call {
			return
		}
		if m.process == nil {
			c.finish(call, "connection refused")
			return
		}
		call.process = m.process
		m.process.do(func() { c.send(call) })
	})
}

// finish ends a call. After an error the client turns to another member.
func (c *client) finish(call *call, problem string) {
	s := c.sim
	if s.tracing() && problem != "" {
		s.trace("%s: %s on %s: %s", c.name, call.what, c.member.name, problem)
	}
	c.call = nil
	if problem != "" {
		c.member = nil
	}
	s.after(time.Duration(s.rand.ExpFloat64()*float64(s.setting.pause)), c.next)
}

// respond delivers the response to a call.
func (c *client) respond(call *call, check func() string) {
	s := c.sim
	s.after(s.between(s.setting.minLatency, s.setting.maxLatency), func() {
		if c.call != call {
			return
		}
		if call.process.member.replica {
			s.count.OnReplicas++
		}
		text := check()
		if s.tracing() {
			s.trace("%s: %s on %s: %s", c.name, call.what, c.member.name, text)
		}
		c.finish(call, "")
	})
}

func (c *client) key() []byte { return fmt.Appendf(nil, "k%d", c.sim.rand.IntN(c.sim.setting.keys)) }

// value returns a value that was never written before.
func (c *client) value(call *call) []byte {
	c.values++
	v := fmt.Sprintf("%s.%d", c.name, c.values)
	if c.values%3 != 0 {
		v += strings.Repeat(".", 300) // so that a swap of two such values is replicated as a delta
	}
	call.values = append(call.values, v)
	return []byte(v)
}

// send chooses a request and passes it to the process that has received the call.
func (c *client) send(call *call) {
	key := c.key()
	switch n := c.sim.rand.IntN(100); {
	case n < 8 && c.sim.setting.quotas && call.process.machine.Level() >= command.Quotas:
		c.changeQuota(call)
	case n < 30:
		c.write(call, "put "+string(key), &pb.PutRequest{Key: key, Value: c.value(call)})
	case n < 42:
		c.read(call, key, nil, false)
	case n < 47:
		c.read(call, []byte("k"), []byte("l"), false)
	case n < 51:
		c.read(call, key, nil, true)
	case n < 64:
		c.write(call, "swap "+string(key), &pb.TxnRequest{
			Compare: []*pb.Compare{{Key: key, Target: pb.Compare_MOD, TargetUnion: &pb.Compare_ModRevision{ModRevision: c.seen}}},
			Success: []*pb.RequestOp{putOp(key, c.value(call))},
			Failure: []*pb.RequestOp{rangeOp(key)},
		})
	case n < 74:
		other := append(c.key(), 'x')
		c.write(call, "txn "+string(key)+" "+string(other), &pb.TxnRequest{
			Compare: []*pb.Compare{{Key: key, Target: pb.Compare_VERSION, Result: pb.Compare_GREATER, TargetUnion: &pb.Compare_Version{Version: 1}}},
			Success: []*pb.RequestOp{putOp(key, c.value(call)), rangeOp(key), putOp(other, c.value(call))},
			Failure: []*pb.RequestOp{putOp(key, c.value(call)), rangeOp(other)},
		})
	case n < 94:
		c.useLease(call)
	case n < 98:
		c.write(call, "delete "+string(key), &pb.DeleteRangeRequest{Key: key})
	default:
		rev := max(1, c.sim.history.Begin()-c.sim.rand.Int64N(20))
		c.write(call, fmt.Sprint("compact ", rev), &pb.CompactionRequest{Revision: rev})
	}
}

func putOp(key, value []byte) *pb.RequestOp {
	return &pb.RequestOp{Request: &pb.RequestOp_RequestPut{RequestPut: &pb.PutRequest{Key: key, Value: value}}}
}

func rangeOp(key []byte) *pb.RequestOp {
	return &pb.RequestOp{Request: &pb.RequestOp_RequestRange{RequestRange: &pb.RangeRequest{Key: key}}}
}

// write proposes a command and checks its result.
func (c *client) write(call *call, what string, op command.Op) {
	call.what = what
	call.proposal = call.process.propose(op, func(r *replication.Result, err error) {
		c.respond(call, func() string {
			if err != nil {
				return c.failed(call, err)
			}
			c.sim.count.Writes++
			if errors.Is(r.Err, quota.ErrExceeded) {
				c.sim.count.OverQuota++
				c.refused(call)
			}
			if r.Err != nil {
				return r.Err.Error()
			}
			return c.checkWrite(call, r)
		})
	})
}

// checkWrite checks the values that a successful command has written.
func (c *client) checkWrite(call *call, r *replication.Result) string {
	h, rev := c.sim.history, int64(r.Rev)
	switch response := r.Response.(type) {
	case *pb.PutResponse:
		h.Wrote(c.name, call.begin, rev, call.values[0], true)
	case *pb.LeaseGrantResponse:
		h.Saw(c.name, call.begin, rev, false)
		call.granted()
	case *pb.DeleteRangeResponse:
		h.Saw(c.name, call.begin, rev, response.Deleted > 0)
	case *pb.TxnResponse:
		// The values are in the order of the puts: those of the first branch, then those of the second.
		puts := 0
		for _, one := range response.Responses {
			if one.GetResponsePut() != nil {
				puts++
			}
		}
		for i, v := range call.values {
			written := i < puts
			if !response.Succeeded {
				written = i >= len(call.values)-puts
			}
			h.Wrote(c.name, call.begin, rev, v, written)
		}
	default:
		h.Saw(c.name, call.begin, rev, false)
	}
	return fmt.Sprint("revision ", rev)
}

// failed handles a write without a result.
func (c *client) failed(call *call, err error) string {
	if errors.Is(err, replication.ErrCutOff) {
		c.sim.count.CutOff++
	}
	for _, never := range []error{
		replication.ErrNotProposed, replication.ErrStopping, replication.ErrTooManyRequests, replication.ErrNotLeader,
		replication.ErrCutOff,
	} {
		if errors.Is(err, never) {
			c.refused(call)
			return err.Error()
		}
	}
	c.sim.count.Unknown++
	return err.Error()
}

// refused records that a write will never take effect.
func (c *client) refused(call *call) {
	c.sim.count.Refused++
	for _, v := range call.values {
		c.sim.history.Refused(c.name, v)
	}
}

// read reads a range of keys.
func (c *client) read(call *call, from, end []byte, serializable bool) {
	call.what = "get " + string(from)
	p := call.process
	answer := func(err error) {
		if err != nil {
			c.respond(call, func() string { return err.Error() })
			return
		}
		kvs, rev, err := p.read(from, end)
		p.member.must(err)
		c.respond(call, func() string {
			c.sim.count.Reads++
			c.sim.history.Read(c.name, call.begin, int64(rev), from, end, kvs, serializable)
			if len(kvs) > 0 {
				c.seen = kvs[0].ModRevision
			}
			return fmt.Sprintf("%d keys at revision %d", len(kvs), rev)
		})
	}
	applied := p.machine.Applied()
	if serializable || p.view.CanReadAlone(applied) || p.view.CanReadByLease(p.now(), applied) {
		answer(nil)
		return
	}
	p.core.Read(p.now(), []*consensus.Read{{Waiter: answer}})
	p.advance()
}

// read returns the keys of a range in the present state.
func (p *process) read(from, end []byte) (kvs []*mvccpb.KeyValue, rev mvcc.Rev, err error) {
	v := p.machine.KV().View()
	defer v.Close()
	v.Items(from, end, func(it *mvcc.Item) bool {
		var record []byte
		if record, err = v.Record(it); err != nil {
			return false
		}
		kv := new(mvccpb.KeyValue)
		err = proto.Unmarshal(record, kv)
		kvs = append(kvs, kv)
		return err == nil
	})
	return kvs, v.Rev(), err
}
