package peer

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/keelson-db/keelson/internal/replication"
	"github.com/keelson-db/keelson/internal/service/lessor"
	"github.com/keelson-db/keelson/internal/state/lease"
)

// errNoLeader reports that the leader is unknown or is this member itself.
var errNoLeader = errors.New("ask the leader: no other member is known to lead")

// LeaderClient sends requests to the leader that this member knows. It does not retry; that is up to the caller.
type LeaderClient struct {
	mesh   *Mesh
	status func() replication.Status
}

// NewLeaderClient returns a LeaderClient that sends its requests over m. The function status returns the current
// leader.
func NewLeaderClient(m *Mesh, status func() replication.Status) *LeaderClient {
	return &LeaderClient{mesh: m, status: status}
}

// request sends a request with one number to the leader. The answer must have the given size (bytes).
func (l *LeaderClient) request(ctx context.Context, kind RequestKind, argument uint64, want int) ([]byte, error) {
	s := l.status()
	if s.Leader == 0 || s.Leader == s.ID {
		return nil, errNoLeader
	}
	answer, err := l.mesh.Request(ctx, s.Leader, kind, binary.BigEndian.AppendUint64(nil, argument))
	if err != nil {
		return nil, fromRemoteError(err)
	}
	if len(answer) != want {
		return nil, fmt.Errorf("ask the leader: the answer has %d bytes and not %d", len(answer), want)
	}
	return answer, nil
}

// fromRemoteError converts a remote failure back into the error that the leader returned.
func fromRemoteError(err error) error {
	var f *RemoteError
	switch {
	case !errors.As(err, &f):
		return err
	case f.Code == codeNotPrimary:
		return lessor.ErrNotPrimary
	case f.Code >= codeStatus:
		return status.Error(codes.Code(f.Code-codeStatus), f.Text)
	}
	return fmt.Errorf("the leader answers: %w", err)
}

// Renew resets a lease to its full time to live and returns that (seconds); 0 means that the lease does not
// exist.
func (l *LeaderClient) Renew(ctx context.Context, id lease.ID) (ttl int64, err error) {
	answer, err := l.request(ctx, RequestRenew, uint64(id), 8)
	if err != nil {
		return 0, err
	}
	return int64(binary.BigEndian.Uint64(answer)), nil
}

// TimeToLive returns the remaining and the granted time to live of a lease (seconds). ok is false if the
// lease does not exist.
func (l *LeaderClient) TimeToLive(ctx context.Context, id lease.ID) (left, granted int64, ok bool, err error) {
	answer, err := l.request(ctx, RequestTimeToLive, uint64(id), 17)
	if err != nil {
		return 0, 0, false, err
	}
	return int64(binary.BigEndian.Uint64(answer)), int64(binary.BigEndian.Uint64(answer[8:])), answer[16] != 0, nil
}

// Promote turns a learner into a voter. An error that is a gRPC status comes from the leader.
func (l *LeaderClient) Promote(ctx context.Context, id uint64) error {
	_, err := l.request(ctx, RequestPromote, id, 0)
	return err
}

// Lessor answers requests about leases with the deadlines of the leader. On other members it returns
// lessor.ErrNotPrimary.
type Lessor interface {
	Renew(ctx context.Context, id lease.ID) (ttl int64, err error)
	TimeToLive(ctx context.Context, id lease.ID) (left, granted int64, ok bool, err error)
}

// Promoter turns learners into voters. Its errors are gRPC statuses.
type Promoter interface {
	Promote(ctx context.Context, id uint64) error
}

// LeaderRequestHandler handles the requests that the LeaderClient of another member sends.
type LeaderRequestHandler struct {
	Lessor   Lessor
	Promoter Promoter
}

// HandleRequest implements RequestHandler.
func (a LeaderRequestHandler) HandleRequest(ctx context.Context, _ uint64, kind RequestKind, body []byte) ([]byte, error) {
	if kind < RequestRenew || kind > RequestPromote {
		return nil, ErrUnknownRequest
	}
	if len(body) != 8 {
		return nil, fmt.Errorf("a request of kind %d with %d bytes", kind, len(body))
	}
	argument := binary.BigEndian.Uint64(body)
	var answer []byte
	var err error
	switch kind {
	case RequestRenew:
		var ttl int64
		ttl, err = a.Lessor.Renew(ctx, lease.ID(argument))
		answer = binary.BigEndian.AppendUint64(nil, uint64(ttl))
	case RequestTimeToLive:
		var left, granted int64
		var ok bool
		left, granted, ok, err = a.Lessor.TimeToLive(ctx, lease.ID(argument))
		answer = binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(nil, uint64(left)), uint64(granted))
		answer = append(answer, 0)
		if ok {
			answer[16] = 1
		}
	case RequestPromote:
		err = a.Promoter.Promote(ctx, argument)
	}
	if err != nil {
		return nil, toRemoteError(err)
	}
	return answer, nil
}

// toRemoteError converts an error into a RemoteError that fromRemoteError can convert back.
func toRemoteError(err error) error {
	if errors.Is(err, lessor.ErrNotPrimary) {
		return &RemoteError{Code: codeNotPrimary, Text: err.Error()}
	}
	var has interface{ GRPCStatus() *status.Status }
	if errors.As(err, &has) && has.GRPCStatus() != nil {
		s := has.GRPCStatus()
		return &RemoteError{Code: codeStatus + uint16(s.Code()), Text: s.Message()}
	}
	return err
}
