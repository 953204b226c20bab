package peer

import (
	"context"
	"crypto/tls"
	"fmt"
	"log/slog"
	"net"
	"slices"
	"sync"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/keelson-db/keelson/internal/base/invariant"
	"github.com/keelson-db/keelson/internal/base/metrics"
	"github.com/keelson-db/keelson/internal/base/notify"
	"github.com/keelson-db/keelson/internal/base/pause"
	"github.com/keelson-db/keelson/internal/raft/peercodec"
	"github.com/keelson-db/keelson/internal/raft/replica"
	"github.com/keelson-db/keelson/internal/state/membership"
)

// Outbox is the queue of raft messages for one lane to one member; replica.Outbox implements it.
type Outbox interface {
	// Open makes the outbox accept messages. Close drops its messages and makes it reject new ones.
	Open()
	Close()
	// Ready returns a channel that holds a token if the outbox may have messages.
	Ready() <-chan struct{}
	// Take removes and returns all messages, in order.
	Take() []*raftpb.Message
}

// Raft is the part of the raft replica that the mesh uses. None of its methods but CheckGreeting blocks.
type Raft interface {
	// Outbox returns the queue of messages to send. Only the lane's sender takes from it.
	Outbox(to uint64, lane replica.Lane) Outbox
	// Receive passes on messages from an accepted member. It takes ownership of them.
	Receive(from uint64, messages []*raftpb.Message)
	// CheckGreeting returns an error if the member with this greeting must be refused.
	CheckGreeting(g replica.Greeting) error
	// Greeting returns the greeting of this member.
	Greeting() replica.Greeting
	// Disconnected reports that a connection on which a member sent messages has broken. If dead is set, the member's
	// address also refuses new connections.
	Disconnected(id uint64, dead bool)
	// Connected reports that both lanes to a member are connected.
	Connected(id uint64)
}

// maxUnknownMembers is the maximum number of connected members that the member table does not have (count).
const maxUnknownMembers = 16

// DefaultTimeout is the default of Options.ReadTimeout and Options.WriteTimeout.
const DefaultTimeout = 5 * time.Second

// Options are the settings of a Mesh.
type Options struct {
	Members *membership.Table
	Metrics *metrics.Network
	Log     *slog.Logger

	// Version is the server version that is sent to other members, for example "3.7.3".
	Version string
	// Level is the feature level of this release. MinLevel returns the feature level of the cluster: members
	// of older releases would not understand its commands and are refused. If MinLevel is nil, none are
	// refused.
	Level    uint32
	MinLevel func() uint32
	// AskLevel returns the feature level of the state of a member whose greeting lacks it. If AskLevel is nil, the
	// levels of founders are not compared.
	AskLevel func(ctx context.Context, member uint64) (uint32, error)

	// TLS returns the configuration for the next connection to an https URL. If it is nil, such URLs cannot
	// be dialled.
	TLS func() *tls.Config
	// Dial opens connections; nil uses a net.Dialer.
	Dial func(ctx context.Context, network, address string) (net.Conn, error)

	// Local provides data about this member for the HTTP paths of the peer port. Without it, the paths that
	// need it are not served.
	Local Local
	// RequestHandler handles the requests of other members; nil rejects all.
	RequestHandler RequestHandler
	// Serve serves HTTP requests on a connection that this member has dialled, and returns at once. Without
	// it, members that cannot dial this one cannot send HTTP requests to it.
	Serve func(net.Conn)

	// ReadTimeout is how long a connection may be silent, and WriteTimeout how long a write may block; 0
	// selects DefaultTimeout.
	ReadTimeout, WriteTimeout time.Duration
	// Pauses tells whether a timeout is due to a pause of this process. It may be nil.
	Pauses *pause.Monitor
	// MaxFrameBytes limits the size of a frame (bytes). A frame must be able to hold the largest client
	// request. 0 selects peercodec.DefaultMaxBytes.
	MaxFrameBytes int
}

// Mesh manages the connections between this member and all other members.
type Mesh struct {
	o           Options
	raft        Raft
	local       uint64
	cluster     uint64
	failed      chan error // holds the first error that excludes this member from the cluster
	start       time.Time
	rejectedLog logLimiter // limits the log lines about refused members
	clientLog   logLimiter // limits the log lines about clients that use the peer port

	left notify.Wakeup // a member has closed its last connection

	mu      sync.Mutex
	ctx     context.Context    // of Run
	remotes map[uint64]*remote // nil unless Run is running
	serving sync.WaitGroup     // connections that other members dialled, and their requests; added to under the mutex
}

// New returns a Mesh. It connects to other members only while Run is running.
func New(raft Raft, o Options) *Mesh {
	invariant.Check(raft != nil && o.Members != nil && o.Metrics != nil, "a Mesh needs a raft replica, a member table and metrics")
	if o.Log == nil {
		o.Log = slog.New(slog.DiscardHandler)
	}
	if o.Dial == nil {
		o.Dial = new(net.Dialer).DialContext
	}
	if o.RequestHandler == nil {
		o.RequestHandler = noRequestHandler{}
	}
	if o.ReadTimeout == 0 {
		o.ReadTimeout = DefaultTimeout
	}
	if o.WriteTimeout == 0 {
		o.WriteTimeout = DefaultTimeout
	}
	if o.MaxFrameBytes == 0 {
		o.MaxFrameBytes = peercodec.DefaultMaxBytes
	}
	return &Mesh{
		o: o, raft: raft, local: uint64(o.Members.LocalID()), cluster: o.Members.ClusterID(),
		failed: make(chan error, 1), start: time.Now(), left: notify.NewWakeup(),
	}
}

// Run keeps connections to all other members until ctx is done. It returns replication.ErrRemoved if another
// member reports that this member was removed, and replica.ErrDataLost or replica.ErrDiverged if one refuses
// its data. No messages are received after Run has returned.
func (m *Mesh) Run(ctx context.Context) error {
	ctx, stop := context.WithCancel(ctx)
	m.mu.Lock()
	m.ctx, m.remotes = ctx, make(map[uint64]*remote)
	m.mu.Unlock()
	defer m.closeRemotes(stop)
	for {
		changed := m.o.Members.Changed()
		m.updateRemotes()
		select {
		case <-ctx.Done():
			return nil
		case <-changed:
		case <-m.left:
		case err := <-m.failed:
			return err
		}
	}
}

// updateRemotes starts and stops senders according to the member table. A connected member that is not in the table stays
// connected unless it was removed, because its addition may not have been applied here yet.
func (m *Mesh) updateRemotes() {
	listed := make(map[uint64]bool)
	for _, one := range m.o.Members.List() {
		id := uint64(one.ID)
		if listed[id] = true; id != m.local {
			m.addRemote(id, one.PeerURLs).updateURLs(one.PeerURLs)
		}
	}
	var gone []*remote
	m.mu.Lock()
	for id, r := range m.remotes {
		if !listed[id] && (m.o.Members.Removed(membership.ID(id)) || !r.connected()) {
			gone = append(gone, r)
			delete(m.remotes, id)
		}
	}
	m.mu.Unlock()
	for _, r := range gone {
		r.stop()
	}
}

// addRemote returns the remote of a member. It creates the remote if there is none.
func (m *Mesh) addRemote(id uint64, urls []string) *remote {
	m.mu.Lock()
	defer m.mu.Unlock()
	if r := m.remotes[id]; r != nil {
		return r
	}
	return m.startRemote(id, urls)
}

// startRemote registers a remote before it runs, because the other member may dial back at once. The caller holds the mutex.
func (m *Mesh) startRemote(id uint64, urls []string) *remote {
	r := newRemote(m.ctx, m, id, urls)
	m.remotes[id] = r
	r.run()
	return r
}

// closeRemotes closes all connections and waits for the goroutines that serve them.
func (m *Mesh) closeRemotes(stop context.CancelFunc) {
	stop()
	m.mu.Lock()
	all := m.remotes
	m.remotes = nil
	m.mu.Unlock()
	for _, r := range all {
		r.stop()
	}
	m.serving.Wait()
}

// remote returns the remote of a member. It returns nil if the member is not in the table or Run is not
// running.
func (m *Mesh) remote(id uint64) *remote {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.remotes[id]
}

// fail makes Run return an error that another member has reported.
func (m *Mesh) fail(err error) {
	select {
	case m.failed <- err:
	default:
	}
}

// ActiveSince returns the time since when both lanes to a member have been connected. ok is false if one is
// not.
func (m *Mesh) ActiveSince(id uint64) (since time.Time, ok bool) {
	if r := m.remote(id); r != nil {
		return r.activeSince()
	}
	return time.Time{}, false
}

// EtcdMembers returns the members at whose addresses an etcd of this cluster answered the last dial.
func (m *Mesh) EtcdMembers() (ids []uint64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for id, r := range m.remotes {
		r.mu.Lock()
		if r.etcd {
			ids = append(ids, id)
		}
		r.mu.Unlock()
	}
	slices.Sort(ids)
	return ids
}

// checkGreeting checks the greeting of another member.
func (m *Mesh) checkGreeting(g *greeting) error {
	if !g.compatible() {
		return fmt.Errorf("%w: it speaks versions %d to %d of the peer protocol, and this member %d to %d",
			errIncompatible, g.lowest, g.highest, peercodec.LowestVersion, peercodec.HighestVersion)
	}
	if err := m.checkFounding(g); err != nil {
		return err
	}
	if m.o.MinLevel != nil && g.level < uint64(m.o.MinLevel()) {
		return fmt.Errorf("%w: its release has feature level %d, and the cluster %d; start it with a newer release",
			errIncompatible, g.level, m.o.MinLevel())
	}
	return m.raft.CheckGreeting(g.Greeting)
}
