package runaway

import (
	"context"
	"crypto/rand"
	"errors"
	"io"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
)

// watchersPerStream is how many watchers one caller of the idle watchers asks for.
const watchersPerStream = 100_000

// Rare returns lists inside writes, small calls in great numbers, idle watchers, and snapshots.
func Rare() []Kind {
	listInWrite := &pb.TxnRequest{Success: []*pb.RequestOp{
		{Request: &pb.RequestOp_RequestPut{RequestPut: &pb.PutRequest{Key: []byte("runaway/txn")}}},
		{Request: &pb.RequestOp_RequestRange{RequestRange: &pb.RangeRequest{Key: []byte(prefix), RangeEnd: []byte(prefixEnd)}}},
	}}
	return []Kind{
		{"writelists", 32, func(ctx context.Context, t target) error { return t.invoke(ctx, pb.KV_Txn_FullMethodName, listInWrite) }},
		{"smallputs", 10_000, func(ctx context.Context, t target) error {
			return t.invoke(ctx, pb.KV_Put_FullMethodName, &pb.PutRequest{Key: []byte("runaway/small"), Value: t.value[:podBytes]})
		}},
		{"idlewatchers", 32, watchIdleKeys},
		{"snapshots", 64, readSnapshot},
	}
}

// watchIdleKeys watches keys that nobody writes, until a watcher is refused.
func watchIdleKeys(ctx context.Context, t target) error {
	stream, err := pb.NewWatchClient(t.conn).Watch(ctx)
	if err != nil {
		return err
	}
	go func() {
		for i, err := 0, error(nil); i < watchersPerStream && err == nil; i++ {
			create := &pb.WatchCreateRequest{Key: []byte("runaway/idle/" + rand.Text())}
			err = stream.Send(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{CreateRequest: create}})
		}
	}()
	for {
		answer, err := stream.Recv()
		if err != nil && ctx.Err() == nil {
			return err
		}
		if err != nil || answer.Canceled {
			<-ctx.Done()
			return nil
		}
	}
}

func readSnapshot(ctx context.Context, t target) error {
	stream, err := pb.NewMaintenanceClient(t.conn).Snapshot(ctx, new(pb.SnapshotRequest))
	for err == nil {
		_, err = stream.Recv()
	}
	if errors.Is(err, io.EOF) {
		return nil
	}
	return err
}
