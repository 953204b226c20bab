package rpc

import (
	"context"
	"log/slog"
	"time"

	"google.golang.org/grpc/stats"

	"github.com/keelson-db/keelson/internal/api/admission"
	"github.com/keelson-db/keelson/internal/api/audit"
	"github.com/keelson-db/keelson/internal/base/caller"
	"github.com/keelson-db/keelson/internal/base/metrics"
	"github.com/keelson-db/keelson/internal/base/pause"
	"github.com/keelson-db/keelson/internal/pb/keelsonpb"
	"github.com/keelson-db/keelson/internal/raft/catchup"
	"github.com/keelson-db/keelson/internal/raft/replica"
	"github.com/keelson-db/keelson/internal/replication"
	"github.com/keelson-db/keelson/internal/replication/stepaside"
	"github.com/keelson-db/keelson/internal/service/budget"
	"github.com/keelson-db/keelson/internal/service/lock"
	"github.com/keelson-db/keelson/internal/service/watch"
	"github.com/keelson-db/keelson/internal/state"
	"github.com/keelson-db/keelson/internal/state/command"
	"github.com/keelson-db/keelson/internal/state/lease"
	"github.com/keelson-db/keelson/internal/state/rbac"
)

// Replica is the replicated log, of either kind.
type Replica = replication.Replica

// Cluster is what only a member of a raft cluster can do.
type Cluster interface {
	// ChangeMembership adds, promotes or removes a member and waits until this member has applied the change.
	// The response in its result is a []*pb.Member, the members after the change.
	ChangeMembership(ctx context.Context, c command.MemberChange) (state.Result, error)
	// Promote asks the leader to make a learner a voter. The leader's answer is nil or a gRPC status, as its
	// Promoter returned it; any other error means that there was no answer.
	Promote(ctx context.Context, id uint64) error
	// TransferLeader transfers leadership to a voter and waits until this member no longer leads.
	TransferLeader(ctx context.Context, to uint64) error
	// Progress returns the replication progress of the other members, by ID; nil on a member that does not
	// lead.
	Progress() map[uint64]replica.Progress
	// ActiveSince returns since when a peer is connected in both directions; ok is false while it is not.
	ActiveSince(id uint64) (since time.Time, ok bool)
}

// LeaderClient sends lease requests to the current leader, as far as this member knows it. It sends each request once
// and does not wait for an election. On the leader, a ConfirmedLessor answers.
type LeaderClient interface {
	// Renew asks the leader to reset a lease to its full TTL, which it returns in seconds; 0 means that the
	// lease does not exist. An error means that there was no answer, or that the other member could not
	// answer.
	Renew(ctx context.Context, id lease.ID) (ttl int64, err error)
	// TimeToLive returns the whole seconds that a lease has left on the leader and the seconds it was
	// granted. ok is false if the lease does not exist. The errors are those of Renew.
	TimeToLive(ctx context.Context, id lease.ID) (left, granted int64, ok bool, err error)
}

// LeaseClock is the part of package lessor that the lease service needs: this member's lease deadlines.
type LeaseClock interface {
	// Renew resets a lease to its full TTL, which it returns in seconds; 0 means that the lease does not
	// exist. On a member that does not lead it returns lessor.ErrNotPrimary.
	Renew(ctx context.Context, id lease.ID) (ttl int64, err error)
	// Remaining returns the whole seconds that a lease has left and the seconds it was granted. ok is false
	// for a lease that has expired, and on a member that does not lead.
	Remaining(id lease.ID) (left, granted int64, ok bool)
	// Leads reports whether this member is the primary lessor, whose deadlines are valid.
	Leads() bool
	// ByExpiry returns all leases, those that expire first in front.
	ByExpiry() []lease.ID
}

// Tokens is the part of package authn that the services need.
type Tokens interface {
	// Hash returns the hash of a new password.
	Hash(ctx context.Context, password string) ([]byte, error)
	// Login checks a password and returns a token for its user.
	Login(ctx context.Context, v *rbac.View, user, password string) (string, error)
	// Identify returns the identity that a token stands for.
	Identify(v *rbac.View, token string) (rbac.Identity, error)
	// LoginDiagnostic is Login for a view that may be outdated. Only IdentifyDiagnostic accepts its token.
	LoginDiagnostic(ctx context.Context, v *rbac.View, user, password string) (string, error)
	// IdentifyDiagnostic returns the identity that a token of LoginDiagnostic stands for, if it is valid.
	IdentifyDiagnostic(v *rbac.View, token string) (rbac.Identity, bool)
}

// Space is the room that --quota-backend-bytes and the disk leave. The quotas of prefixes are another matter.
type Space interface {
	// Admit returns state.ErrNoSpace if there is no room for cost more bytes. It is cheap.
	Admit(cost int64) error
}

// Deps are the dependencies and settings of the services. A field is required unless its comment says otherwise.
type Deps struct {
	Replica   Replica
	Machine   *state.Machine
	Hub       *watch.Hub
	Clock     LeaseClock
	Leader    LeaderClient       // sends requests to the leader if that is another member
	Space     Space              // refuses the requests that there is no room for
	Budget    *budget.Budget     // the memory that clients may use
	StepAside *stepaside.Monitor // sends clients to other members while this one is sick; nil means never
	// Seed starts the random sequence of lease IDs. It should differ at every start of a member; if it does
	// not, an ID that is taken is detected and another one generated.
	Seed uint64

	Identity
	Security
	Observers
	LocalStore
	Recipes
	Raft
	Limits

	gate  *admission.Gate // counts calls against Budget; New creates it
	usage *usageRecorder  // records a sample of the calls; New creates it
}

// Identity is what a member tells clients about itself.
type Identity struct {
	ClusterID, MemberID uint64
	Version             string // the etcd version, such as "3.7.3"
	StorageVersion      string // the etcd storage version, such as "3.7.0"
	ProductVersion      string // Keelson's own version
}

// Security identifies callers and records what they do.
type Security struct {
	Tokens Tokens
	// ClientCertAuth identifies callers without a token by the CN of their client certificate.
	ClientCertAuth bool
	// AuditHandler writes the lines of the audit log that AuditPolicy selects; nil means no audit log.
	AuditHandler slog.Handler
	AuditPolicy  *audit.Policy
}

// Observers measure and log the calls.
type Observers struct {
	Metrics          *metrics.Set
	ExtensiveMetrics bool // also record the duration of calls
	Log              *slog.Logger
	Pauses           *pause.Monitor // tells how long the process was paused during a slow request; may be nil
	Stats            stats.Handler  // receives every call and message; nil without tracing
}

// LocalStore is what the Maintenance service asks about this member's data.
type LocalStore struct {
	DatabaseBytes func() (total, inUse int64)      // the size on disk, and how much of it holds data
	Defragment    func(context.Context) error      // frees the space of compacted versions
	DiskFull      func() bool                      // whether this member refuses writes because of its disk
	KeyFailing    func() bool                      // whether there is an encryption key that cannot be used
	Backups       func() []*keelsonpb.BackupStatus // one element for each store of the continuous backup
}

// Recipes are the lock and election services. With the zero value, their methods return Unimplemented.
type Recipes struct {
	Lock       *lock.Service      // calls the other services with the caller's permissions
	Delegation *caller.Delegation // names the caller in those calls
}

// Raft is what only a member of a raft cluster has. It is zero if the log is in a SQL datastore.
type Raft struct {
	Cluster     Cluster
	CatchingUp  func() *catchup.Status          // how far this member is from having caught up, or nil
	ReadReplica func() *keelsonpb.ReplicaStatus // the lag of this member if it is a read replica, or nil
}

// Limits are the values of the server's flags that concern requests.
type Limits struct {
	MaxTxnOps            int    // operations in one list of a transaction
	MaxRequestBytes      int    // bytes of one command in the log
	MaxConcurrentStreams uint32 // concurrent calls on one connection

	KeepAliveInterval time.Duration // idle time after which a connection is pinged; 0 is gRPC's default
	KeepAliveTimeout  time.Duration // time allowed for the response to a ping; 0 is gRPC's default

	ElectionTimeout             time.Duration // time without a message from the leader after which an election starts
	WarningUnaryRequestDuration time.Duration // requests that take longer are logged; 0 logs none
	WatchProgressNotifyInterval time.Duration // time between two progress notifications
	QuotaBackendBytes           int64         // space quota of the database

	StrictReconfigCheck bool // refuse membership changes that could cost the cluster its quorum
	MaxLearners         int  // learners that may exist at the same time
}

// requestTimeout limits a request that needs an answer from other members.
func (l Limits) requestTimeout() time.Duration {
	return replication.RequestTimeout + 2*l.ElectionTimeout
}
