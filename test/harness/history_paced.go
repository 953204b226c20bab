package harness

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
)

const (
	// pacedKeys is the number of keys of a paced load. It goes on writing while calls fail, and only a few writes with
	// an unknown result may meet at one key, or the search for their order would not end.
	pacedKeys = 100
	// pacedProgress is the time between two progress requests of a watcher, which would otherwise outnumber the calls.
	pacedProgress = time.Second
	// minValue and maxValue bound the size of RandomValue, in bytes. These are the sizes of Kubernetes' objects.
	minValue, maxValue = 2_000, 20_000
)

// RandomValue returns a value of 2 to 20 KB that cannot be compressed.
func RandomValue(rng *rand.Rand) string {
	value := make([]byte, minValue+rng.IntN(maxValue-minValue+1))
	for i := range value {
		value[i] = byte(rng.Uint32())
	}
	return string(value)
}

// Attempt is one call of a paced load.
type Attempt struct {
	Write      bool
	Begin, End time.Time // End is zero while the call is in flight
	Err        error
}

// PacedLoad is a Load that begins a call at every tick, whether or not the earlier ones have ended, as many independent
// programs would. So a member that hangs does not lower the number of calls. Writes and reads alternate.
type PacedLoad struct {
	*Load
	ended chan struct{} // wakes Attempts

	mu       sync.Mutex
	attempts []Attempt
	last     map[string]string // the last value seen of each key, so that many swaps succeed
}

// PacedLoad starts a watcher on every member, and a call by one of the clients in every interval. The clients need
// access to the prefix "load/".
func (c *Cluster) PacedLoad(t testing.TB, interval time.Duration, clients ...*clientv3.Client) *PacedLoad {
	t.Helper()
	p := &PacedLoad{Load: c.newLoad(t, false, pacedProgress), ended: make(chan struct{}, 1), last: map[string]string{}}
	for _, m := range c.activeMembers() {
		p.watch(c.Client(t, m), "", m)
	}
	p.clientGroup.Go(func() { p.run(interval, clients) })
	t.Cleanup(func() { p.endClients(); p.endWatchers() })
	return p
}

func (p *PacedLoad) run(interval time.Duration, clients []*clientv3.Client) {
	rng := rand.New(rand.NewPCG(p.seed, 0))
	tick := time.NewTicker(interval)
	defer tick.Stop()
	for {
		select {
		case <-p.stop:
			return
		case <-tick.C:
		}
		client := &loadClient{kv: clients[rng.IntN(len(clients))]}
		number, call := p.begin(rng)
		p.clientGroup.Go(func() {
			begin := p.History.now()
			response := client.call(call, p.stop)
			p.end(Op{Client: number, Call: call, Response: response, Begin: begin, End: p.History.now()})
		})
	}
}

// begin chooses the next call and returns it with its number.
func (p *PacedLoad) begin(rng *rand.Rand) (int, Call) {
	p.mu.Lock()
	defer p.mu.Unlock()
	number := len(p.attempts)
	write := number%2 == 0
	call := Call{Key: fmt.Sprint(loadPrefix, rng.IntN(pacedKeys))}
	kinds := []CallKind{Get, Get, Get, SerializableGet}
	if write {
		kinds = []CallKind{Put, Put, Put, Put, CompareAndSwap, CompareAndSwap, CompareAndSwap, Delete}
		call.Value, call.Expect = RandomValue(rng), p.last[call.Key]
	}
	call.Kind = kinds[rng.IntN(len(kinds))]
	p.attempts = append(p.attempts, Attempt{Write: write, Begin: time.Now()})
	return number, call
}

// end records a call, whose number is its client. The history gets the values in the short form that watchers keep.
func (p *PacedLoad) end(op Op) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.attempts[op.Client].End, p.attempts[op.Client].Err = time.Now(), op.Response.Err
	switch {
	case op.Response.Unknown:
		op.End = unknownEnd
	case op.changed() && op.Call.Kind != Delete:
		p.last[op.Call.Key] = op.Call.Value
	default:
		p.last[op.Call.Key] = op.Response.Value
	}
	for _, value := range []*string{&op.Call.Value, &op.Call.Expect, &op.Response.Value} {
		*value = shortValue([]byte(*value))
	}
	p.History.add(op)
	select {
	case p.ended <- struct{}{}:
	default:
	}
}

// Begun returns the number of calls that have begun, which is also the number of the next one.
func (p *PacedLoad) Begun() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return len(p.attempts)
}

// Attempts waits until the calls with the numbers from first up to, but without, end have ended, and returns them.
func (p *PacedLoad) Attempts(t testing.TB, first, end int) []Attempt {
	t.Helper()
	for {
		if attempts := p.endedAttempts(first, end); attempts != nil {
			return attempts
		}
		select {
		case <-p.ended:
		case <-p.stop:
			t.Fatalf("the load has ended before call %d", end)
		}
	}
}

// endedAttempts is Attempts without waiting; it returns nil if a call has yet to end.
func (p *PacedLoad) endedAttempts(first, end int) []Attempt {
	p.mu.Lock()
	defer p.mu.Unlock()
	inFlight := func(a Attempt) bool { return a.End.IsZero() }
	if len(p.attempts) < end || slices.ContainsFunc(p.attempts[first:end], inFlight) {
		return nil
	}
	return slices.Clone(p.attempts[first:end])
}
