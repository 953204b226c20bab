package command

import (
	"errors"
	"fmt"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/keelson-db/keelson/internal/pb/keelsonpb"
)

// Kind is the type of a command. The numbers are on disk and are never reused.
type Kind uint8

// The kinds of commands, with the type of their Op.
const (
	Put             Kind = 1 // *pb.PutRequest
	DeleteRange     Kind = 2 // *pb.DeleteRangeRequest
	Txn             Kind = 3 // *pb.TxnRequest
	Compact         Kind = 4 // *pb.CompactionRequest
	GrantLease      Kind = 5 // *pb.LeaseGrantRequest with its final ID and TTL
	RevokeLeases    Kind = 6 // *LeaseRevoke
	CheckpointLease Kind = 7 // *LeaseCheckpoint
	PublishMember   Kind = 8 // *MemberPublish

	EnableAuth       Kind = 9  // *AuthEnable
	DisableAuth      Kind = 10 // *pb.AuthDisableRequest
	AddUser          Kind = 11 // *pb.AuthUserAddRequest with a hashed password
	DeleteUser       Kind = 12 // *pb.AuthUserDeleteRequest
	ChangePassword   Kind = 13 // *pb.AuthUserChangePasswordRequest with a hashed password
	GrantRole        Kind = 14 // *pb.AuthUserGrantRoleRequest
	RevokeRole       Kind = 15 // *pb.AuthUserRevokeRoleRequest
	AddRole          Kind = 16 // *pb.AuthRoleAddRequest
	DeleteRole       Kind = 17 // *pb.AuthRoleDeleteRequest
	GrantPermission  Kind = 18 // *pb.AuthRoleGrantPermissionRequest
	RevokePermission Kind = 19 // *pb.AuthRoleRevokePermissionRequest

	RaiseAlarm   Kind = 20 // *pb.AlarmRequest, to activate or deactivate
	SetDowngrade Kind = 21 // *Downgrade

	AnnounceMember Kind = 22 // *MemberPublish with the member's release
	UpdateMember   Kind = 23 // *MemberUpdate
	SetLevel       Kind = 24 // *ClusterLevel
	MarkDigest     Kind = 25 // *DigestMark
	ReportDigest   Kind = 26 // *DigestReport
	RenewLease     Kind = 27 // *pb.LeaseKeepAliveRequest; only servers above a SQL datastore renew leases through the log

	PurgeHistory Kind = 28 // *Purge
	ReportPurge  Kind = 29 // *PurgeReport

	SetQuota   Kind = 30 // *keelsonpb.SetQuotaRequest
	CountQuota Kind = 31 // *QuotaCount

	DeltaUpdate Kind = 32 // *Update
)

// authenticatedFlag is set in the kind of a command whose body starts with the caller's identity.
const authenticatedFlag Kind = 0x80

func (k Kind) base() Kind { return k &^ authenticatedFlag }

// Op is the operation of a command: one of the types listed at the kinds.
type Op any

// Command is one command of the log.
type Command struct {
	// ID identifies the proposal on the member that proposed it. Other members ignore it.
	ID uint64
	Op Op
}

// Authenticated is an operation with the identity of its caller. From feature level Authors on, and while
// authentication is enabled, every operation from a client carries one. While authentication is enabled, an operation
// without an identity is refused when it is applied, unless only members propose its kind.
type Authenticated struct {
	Caller Identity
	Op     Op // never an Authenticated
}

// Identity identifies the caller.
type Identity struct {
	// User is the user name; empty for the member itself.
	User string
	// AuthRev is the auth revision at which the user was authenticated. A command with a lower revision than
	// that of the state is refused.
	AuthRev uint64
	// Member means that the member itself is the caller, for its own maintenance. It may do everything.
	Member bool
	// CertificateName is the CN of the caller's verified certificate if there is no User. It only names the author of
	// a write and gives no permissions.
	CertificateName string
	// Address is the caller's network address without a port, such as "10.0.0.7"; empty if it is not known.
	Address string
}

// AuthEnable enables authentication. Key signs the users' tokens from then on; the proposer generates it. Body:
// the key after its length as a uvarint.
type AuthEnable struct {
	Key []byte
}

// Downgrade prepares the cluster for an older release, or cancels that with an empty target. Body: the target
// after its length as a uvarint.
type Downgrade struct {
	Target string // such as "3.6.0"
}

// LeaseRevoke revokes leases and deletes the keys attached to them. Body: expired, number of IDs, IDs, and the renewals if
// expired is 2; all but the first as uvarints.
type LeaseRevoke struct {
	IDs []int64
	// Expired means that the leases have expired and were not revoked by a client. Leases that no longer exist
	// when the command is applied are then no error. It is the first byte of the body: 0, 1, or 2 if there are Renewals.
	Expired bool
	// Renewals says how often each lease had been renewed when it was found to have expired. One that was renewed through the log
	// meanwhile is not revoked. It is nil if leases are only renewed by the leader.
	Renewals []uint64
}

// LeaseCheckpoint records the remaining seconds of leases, so that they do not start with their full TTL again
// after a restart or a change of the leader. Body: number of leases, then ID and seconds of each, as uvarints.
type LeaseCheckpoint struct {
	Leases []RemainingTTL
}

// RemainingTTL is the remaining time of one lease.
type RemainingTTL struct {
	ID      int64
	Seconds int64 // 0 means the full TTL
}

// MemberPublish sets a member's name and client URLs. Body: ID, name, number of client URLs, client URLs;
// strings follow their length, and numbers are uvarints. With a level it is an AnnounceMember, whose body
// continues with incarnation, level and version.
type MemberPublish struct {
	ID         uint64
	Name       string
	ClientURLs []string

	Incarnation uint64 // identifies the member's data directory
	Level       uint32 // the highest level that its release supports; 0 omits all three fields
	Version     string // version of its release
}

// MemberUpdate replaces a member's peer URLs. Body: ID, number of URLs, URLs.
type MemberUpdate struct {
	ID       uint64
	PeerURLs []string
}

// ClusterLevel raises the feature level of the cluster. From then on commands of that level may be proposed,
// because every member's release supports them. Body: the level.
type ClusterLevel struct {
	Level uint32
}

// QuotaCount counts the next keys of a prefix whose quota is new. It has no body.
type QuotaCount struct{}

// ErrUnknownKind means that a log entry holds a command that this release does not support: a newer one wrote it.
var ErrUnknownKind = errors.New("unknown command kind: the log was written by a newer release of Keelson; start that release instead")

// ErrMalformed means that bytes are not a valid command.
var ErrMalformed = errors.New("malformed command")

// KindOf returns the kind of a command, without the flag for the caller's identity; 0 if the command is unknown.
func KindOf(op Op) Kind {
	kind, _ := kindOf(op) // the error says that it is unknown
	return kind.base()
}

func kindOf(op Op) (Kind, error) {
	switch op := op.(type) {
	case Authenticated:
		kind, err := kindOf(op.Op)
		if kind&authenticatedFlag != 0 {
			return 0, fmt.Errorf("encode an Authenticated inside another one: %w", ErrUnknownKind)
		}
		return kind | authenticatedFlag, err
	case *pb.PutRequest:
		return Put, nil
	case *pb.DeleteRangeRequest:
		return DeleteRange, nil
	case *pb.TxnRequest:
		return Txn, nil
	case *Update:
		return DeltaUpdate, nil
	case *pb.CompactionRequest:
		return Compact, nil
	case *pb.LeaseGrantRequest:
		return GrantLease, nil
	case *pb.LeaseKeepAliveRequest:
		return RenewLease, nil
	case *LeaseRevoke:
		return RevokeLeases, nil
	case *LeaseCheckpoint:
		return CheckpointLease, nil
	case *MemberPublish:
		if op.Level > 0 {
			return AnnounceMember, nil
		}
		return PublishMember, nil
	case *MemberUpdate:
		return UpdateMember, nil
	case *ClusterLevel:
		return SetLevel, nil
	case *DigestMark:
		return MarkDigest, nil
	case *DigestReport:
		return ReportDigest, nil
	case *Purge:
		return PurgeHistory, nil
	case *PurgeReport:
		return ReportPurge, nil
	case *keelsonpb.SetQuotaRequest:
		return SetQuota, nil
	case *QuotaCount:
		return CountQuota, nil
	case *pb.AlarmRequest:
		return RaiseAlarm, nil
	case *Downgrade:
		return SetDowngrade, nil
	}
	if kind := authKindOf(op); kind != 0 {
		return kind, nil
	}
	return 0, fmt.Errorf("encode %T: %w", op, ErrUnknownKind)
}

// authKindOf returns the kind of an operation on users and roles, 0 for any other.
func authKindOf(op Op) Kind {
	switch op.(type) {
	case *AuthEnable:
		return EnableAuth
	case *pb.AuthDisableRequest:
		return DisableAuth
	case *pb.AuthUserAddRequest:
		return AddUser
	case *pb.AuthUserDeleteRequest:
		return DeleteUser
	case *pb.AuthUserChangePasswordRequest:
		return ChangePassword
	case *pb.AuthUserGrantRoleRequest:
		return GrantRole
	case *pb.AuthUserRevokeRoleRequest:
		return RevokeRole
	case *pb.AuthRoleAddRequest:
		return AddRole
	case *pb.AuthRoleDeleteRequest:
		return DeleteRole
	case *pb.AuthRoleGrantPermissionRequest:
		return GrantPermission
	case *pb.AuthRoleRevokePermissionRequest:
		return RevokePermission
	}
	return 0
}
