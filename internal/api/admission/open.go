package admission

import (
	"context"

	"google.golang.org/grpc/peer"

	"github.com/keelson-db/keelson/internal/base/budget"
	"github.com/keelson-db/keelson/internal/base/caller"
)

const (
	// freeCalls is how many calls a connection may have in any case, and how many more it asks for at a time.
	freeCalls = 8
	// freeWatcherBytes is the same for the watchers of a stream.
	freeWatcherBytes = 8 << 10
	// snapshotBytes is the memory for sorting and fetching the records of one snapshot.
	snapshotBytes = 16 << 20
)

// Calls returns the tally for the calls of a gRPC connection, of which ctx has the peer.
func (g *Gate) Calls(ctx context.Context) *budget.Tally {
	p, ok := peer.FromContext(ctx)
	if g == nil || !ok {
		return nil
	}
	from := caller.FromContext(ctx)
	return g.budget.Calls.Tally(budget.Client{User: from.CertificateName, Address: from.Address, Connection: p.Addr.String()}, freeCalls*budget.CallBytes)
}

// Watchers returns the tally for the watchers of a stream.
func (g *Gate) Watchers(ctx context.Context) *budget.Tally {
	if g == nil {
		return nil
	}
	return g.budget.Calls.Tally(g.origin(ctx).client, freeWatcherBytes)
}

// Snapshot waits until a call may write a snapshot. The share ends with ctx.
func (g *Gate) Snapshot(ctx context.Context) error {
	if g == nil {
		return nil
	}
	share, err := g.budget.Snapshots.Acquire(ctx, g.origin(ctx).client, snapshotBytes)
	if err == nil {
		context.AfterFunc(ctx, share.Release)
	}
	return err
}
