package server

import (
	"context"
	"errors"

	"github.com/keelson-db/keelson/internal/raft/peer"
	"github.com/keelson-db/keelson/internal/raft/snaptransfer"
	"github.com/keelson-db/keelson/internal/state"
	"github.com/keelson-db/keelson/internal/state/membership"
)

// askLevel returns the feature level of the state of another member.
func (ms *members) askLevel(ctx context.Context, id uint64) (uint32, error) {
	all := ms.data.machine.Members()
	o := snaptransfer.FetchOptions{Cluster: all.ClusterID(), Local: all.LocalID(), Logger: ms.log}
	other, _ := all.Get(membership.ID(id))
	failed := errNoResponse
	for _, u := range other.PeerURLs {
		level, err := snaptransfer.AskLevel(ctx, ms.peers.client, u, o)
		if err == nil {
			return level, nil
		}
		failed = err
	}
	return 0, failed
}

// noteFoundingLevel reports whether a run has ended because the other founders have another feature level, and passes
// that level on to the next run.
func (ms *members) noteFoundingLevel(err error) bool {
	other, ok := errors.AsType[*peer.FoundingLevelError](err)
	if ok {
		ms.env.foundingLevel = other.Level
	}
	return ok
}

// takeFoundingLevel gives the state the feature level that the last run has noted. If entries have arrived meanwhile,
// they came from members with the present level, which then stays.
func (d *data) takeFoundingLevel() error {
	level := d.env.foundingLevel
	if _, last := d.log.Bounds(); level == 0 || last != origin.Index {
		return nil
	}
	d.env.Log.Info("the cluster was founded with another release: this member begins at its feature level", "level", level)
	return state.SetFirstLevel(d.engine, level)
}
