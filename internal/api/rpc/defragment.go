package rpc

import (
	"context"
	"errors"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/keelson-db/keelson/internal/state"
	"github.com/keelson-db/keelson/internal/storage"
)

// defragmentServer implements Defragment of the Maintenance service.
type defragmentServer struct{ Deps }

// defragment returns when this member has freed the space of all compactions that were acknowledged before the call. The member
// does that by itself and serves requests meanwhile, but scripts expect the smaller size as soon as the call returns.
func (s defragmentServer) defragment(ctx context.Context, _ *pb.DefragmentRequest) (*pb.DefragmentResponse, error) {
	if s.Replica.Status().Leader != 0 {
		// As in etcd, the call needs no quorum. Without one, it concerns the compactions that this member knows.
		limited, cancel := context.WithTimeout(ctx, s.ElectionTimeout)
		_ = s.Replica.LinearizableReadNotify(limited)
		cancel()
	}
	err := s.Defragment(ctx)
	if errors.Is(err, storage.ErrDiskSpace) {
		return nil, state.ErrNoSpace
	}
	if err != nil {
		return nil, err
	}
	return &pb.DefragmentResponse{}, nil
}
