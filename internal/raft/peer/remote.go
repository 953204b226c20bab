package peer

import (
	"context"
	"math/rand/v2"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/keelson-db/keelson/internal/raft/replica"
)

// remote is another member, with the connections of both lanes.
type remote struct {
	mesh    *Mesh
	id      uint64
	name    string // the ID in hexadecimal, for metrics and logs
	senders [replica.Lanes]*sender
	running sync.WaitGroup
	ctx     context.Context // ends with the membership; all work for the member uses it
	cancel  context.CancelFunc
	// handling holds a token for each request of the member that is being handled.
	handling chan struct{}
	reverse  chan net.Conn // passes connections to DialReverse

	active    prometheus.Gauge
	received  prometheus.Counter
	roundTrip prometheus.Observer
	clockLog  logLimiter // limits the log lines about the member's clock
	dialLog   logLimiter // limits the log lines about its connections

	askedLevel  atomic.Pointer[askedLevel] // see Mesh.stateLevel
	clockBehind atomic.Int64               // how far the member's clock is behind this one's, in nanoseconds

	mu           sync.Mutex
	urls         []string
	accepted     [replica.Lanes]*laneConn          // connections that the other member dialled
	dialled      [replica.Lanes]*laneConn          // connections that this member dialled
	sending      [replica.Lanes]bool               // whether the lane's sender has a connection
	dialling     [replica.Lanes]context.CancelFunc // stops a sender's attempts to dial; nil if it does not dial
	since        time.Time                         // time since when both senders have had a connection; zero if one has none
	wasConnected bool                              // it has been connected since its process was last considered dead
	refused      bool                              // its addresses refuse connections
	etcd         bool                              // an etcd answered at its address at the last dial
	gone         bool                              // it is no longer a member, or Run is ending
	// pendingRequests holds the channels for the answers to pending requests, by request ID.
	pendingRequests map[uint64]chan requestResult
	// lastRequestID starts at a random number, so that the answer to a request of an earlier process of this member matches none.
	lastRequestID uint64
}

func newRemote(ctx context.Context, m *Mesh, id uint64, urls []string) *remote {
	network, name, local := m.o.Metrics, hex(id), hex(m.local)
	r := &remote{
		mesh: m, id: id, name: name, urls: urls, handling: make(chan struct{}, maxPendingRequests), pendingRequests: make(map[uint64]chan requestResult),
		reverse: make(chan net.Conn), lastRequestID: rand.Uint64(),
		active: network.ActivePeers.WithLabelValues(local, name), received: network.PeerReceivedBytes.WithLabelValues(name),
		roundTrip: network.PeerRoundTrip.WithLabelValues(name),
	}
	r.ctx, r.cancel = context.WithCancel(ctx)
	network.KnownPeers.WithLabelValues(local, name).Set(1)
	network.DisconnectedPeers.WithLabelValues(local, name).Add(0)
	for lane := range r.senders {
		r.senders[lane] = newSender(r, replica.Lane(lane))
	}
	return r
}

// run starts the senders.
func (r *remote) run() {
	for _, s := range r.senders {
		r.running.Go(func() { s.run(r.ctx) })
	}
}

// stop closes all connections and waits for the senders.
func (r *remote) stop() {
	r.mu.Lock()
	r.gone = true
	all := slices.Concat(r.accepted[:], r.dialled[:])
	r.mu.Unlock()
	for _, l := range all {
		if l != nil {
			_ = l.conn.Close() // its reader logs the reason
		}
	}
	r.cancel()
	r.running.Wait()
	network, local := r.mesh.o.Metrics, hex(r.mesh.local)
	r.active.Set(0)
	r.clearRefusal()
	network.KnownPeers.DeleteLabelValues(local, r.name)
	network.ActivePeers.DeleteLabelValues(local, r.name)
}

// updateURLs updates the member's URLs. They are used for the next dial; existing connections are kept.
func (r *remote) updateURLs(urls []string) {
	r.mu.Lock()
	same := slices.Equal(r.urls, urls)
	r.urls = urls
	r.mu.Unlock()
	if !same {
		r.wakeSenders()
	}
}

func (r *remote) addresses() []string {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.urls
}

// wakeSenders wakes the senders that wait before their next attempt.
func (r *remote) wakeSenders() {
	for _, s := range r.senders {
		s.wake.Wake()
	}
}

// addConn registers a new connection. If the other member dialled it, it replaces an older one of the same
// direction, whose other end may be gone, and this member stops dialling. It returns false if the member was
// removed.
func (r *remote) addConn(lane replica.Lane, l *laneConn) bool {
	r.mu.Lock()
	if r.gone {
		r.mu.Unlock()
		return false
	}
	place := r.connSlot(lane, l)
	old := *place
	*place, r.wasConnected, r.refused, r.etcd = l, true, false, false
	if old != nil && lane == replica.Urgent {
		r.failPendingRequests() // answers may have been lost with the old connection
	}
	if stop := r.dialling[lane]; stop != nil && l.url == "" {
		stop()
	}
	r.mu.Unlock()
	if old != nil {
		_ = old.conn.Close() // its messages are no longer read
	}
	r.senders[lane].wake.Wake()
	return true
}

// connSlot returns the field in which a connection is registered. The caller holds the mutex.
func (r *remote) connSlot(lane replica.Lane, l *laneConn) **laneConn {
	if l.url == "" {
		return &r.accepted[lane]
	}
	return &r.dialled[lane]
}

// removeConn removes a connection that has ended. It also closes the lane's other connection, if there is one: a
// process that ends closes its connections one after the other, and must not appear to be alive until the last one is
// closed.
func (r *remote) removeConn(lane replica.Lane, l *laneConn) {
	r.mu.Lock()
	var other *laneConn
	last := *r.connSlot(lane, l) == l
	if last {
		if other = r.accepted[lane]; other == l {
			other = r.dialled[lane]
		}
		r.accepted[lane], r.dialled[lane] = nil, nil
		if lane == replica.Urgent {
			r.failPendingRequests()
		}
	}
	dead, gone := r.detectDead(), r.gone
	r.mu.Unlock()
	if other != nil {
		_ = other.conn.Close() // the reason has already been logged for the first connection
	}
	if last && !gone {
		r.mesh.raft.Disconnected(r.id, false)
		r.reportDead(dead)
		r.mesh.left.Wake()
	}
}

// connected reports whether the member has a connection.
func (r *remote) connected() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.isConnected()
}

// isConnected is connected for a caller that holds the mutex.
func (r *remote) isConnected() bool {
	return r.accepted != [replica.Lanes]*laneConn{} || r.dialled != [replica.Lanes]*laneConn{}
}

// acceptedConn returns the connection that the other member dialled, or nil. If there is none, the next one that
// arrives calls search, which stops this member's attempts to dial.
func (r *remote) acceptedConn(lane replica.Lane, search context.CancelFunc) *laneConn {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.dialling[lane] = search
	return r.accepted[lane]
}

// senderConnected records that the sender of a lane has a connection.
func (r *remote) senderConnected(lane replica.Lane) {
	r.mu.Lock()
	r.sending[lane] = true
	r.updateActive()
	both := !slices.Contains(r.sending[:], false)
	r.mu.Unlock()
	if both {
		r.clearRefusal()
		r.mesh.o.Log.Info("connected to a member", "member", r.name)
		r.mesh.raft.Connected(r.id)
	}
}

// senderDisconnected records that the sender of a lane has no connection.
func (r *remote) senderDisconnected(lane replica.Lane) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.sending[lane] = false
	if lane == replica.Urgent {
		r.failPendingRequests()
	}
	r.updateActive()
}

// addressesRefuse records that the member's addresses refuse connections.
func (r *remote) addressesRefuse() {
	r.mu.Lock()
	r.refused = true
	dead := r.detectDead()
	r.mu.Unlock()
	r.reportDead(dead)
}

// setEtcd records whether an etcd answers at the member's address.
func (r *remote) setEtcd(etcd bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.etcd = etcd
}

// detectDead reports, once, that the member's process has ended: its connections are closed and its addresses
// refuse new ones. The caller holds the mutex.
func (r *remote) detectDead() bool {
	if !r.refused || !r.wasConnected || r.gone || r.isConnected() {
		return false
	}
	r.wasConnected = false
	return true
}

// reportDead informs raft if detectDead has returned true.
func (r *remote) reportDead(dead bool) {
	if dead {
		r.mesh.o.Log.Warn("a member's process has exited: its connections are closed and its address refuses new ones", "member", r.name)
		r.mesh.raft.Disconnected(r.id, true)
	}
}

// updateActive updates since and the metrics from the state of both senders. The caller holds the mutex.
func (r *remote) updateActive() {
	all := !slices.Contains(r.sending[:], false)
	switch {
	case all && r.since.IsZero():
		r.since = time.Now()
		r.active.Set(1)
	case !all && !r.since.IsZero():
		r.since = time.Time{}
		r.active.Set(0)
		r.mesh.o.Metrics.DisconnectedPeers.WithLabelValues(hex(r.mesh.local), r.name).Inc()
	}
}

func (r *remote) activeSince() (time.Time, bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.since, !r.since.IsZero()
}

// jitter randomizes a pause, so that two members that have lost their connection do not keep dialling at the
// same time.
func jitter(d time.Duration) time.Duration { return d/2 + rand.N(d/2+1) }
