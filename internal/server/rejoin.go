package server

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/keelson-db/keelson/internal/base/ctxtime"
	"github.com/keelson-db/keelson/internal/base/envelope"
	"github.com/keelson-db/keelson/internal/config"
	"github.com/keelson-db/keelson/internal/raft/replica"
	"github.com/keelson-db/keelson/internal/server/bootstrap"
	"github.com/keelson-db/keelson/internal/service/maintenance"
	"github.com/keelson-db/keelson/internal/state/membership"
	"github.com/keelson-db/keelson/internal/storage"
	"github.com/keelson-db/keelson/internal/storage/raftlog"
)

// hintRejoin is the advice for a member that cannot continue with its data.
const hintRejoin = "if the other members of its cluster work, start it with --auto-rejoin, " +
	"which moves the data aside and joins again as a learner, " +
	"or remove the member and start it as a new one with an empty data directory"

const (
	// releaseTimeout is how long an engine that has met damage may take to close, so that its files can be set aside.
	releaseTimeout = 30 * time.Second
	// releasePoll is the time between two looks at its lock.
	releasePoll = 50 * time.Millisecond
)

// isDamage reports whether an error says that a file of the state or the log is damaged or missing.
func isDamage(err error) bool {
	_, log := errors.AsType[*raftlog.DamagedError](err)
	return log || storage.IsDamage(err) ||
		errors.Is(err, replica.ErrLogMismatch) || errors.Is(err, errLogMissing) || errors.Is(err, errStateMissing)
}

// runMesh runs the connections to the other members. If they find that this member has diverged, it records that, so
// that the member serves nothing after a restart even if it reaches none of them.
func (ms *members) runMesh(ctx context.Context) error {
	err := ms.mesh.Run(ctx)
	if !errors.Is(err, replica.ErrDiverged) {
		return err
	}
	recorded := ms.data.machine.SetDiverged(ms.data.machine.KV().Stats().Rev)
	return errors.Join(fmt.Errorf("%w: %w", maintenance.ErrDiverged, err), recorded)
}

// rejoin prepares the next start of a member whose run has ended because of its data.
func (ms *members) rejoin(ctx context.Context, cause error) (err error) {
	ms.env.rejoined, err = rejoin(ctx, ms.config, ms.env, cause, ms.data.machine.Members())
	return err
}

// rejoin replaces a member that cannot continue with its data by a new one, if --auto-rejoin allows it. The cluster is
// asked first: it agrees only if a quorum works without this member, and until then the data is not touched. known is
// nil if the member has not started. An error includes the cause and advice.
func rejoin(
	ctx context.Context, c *config.Config, env Env, cause error, known *membership.Table,
) (*bootstrap.Plan, error) {
	if !c.AutoRejoin || c.ForceNewCluster {
		return nil, fmt.Errorf("%w; this member cannot continue with this data: %s", cause, hintRejoin)
	}
	files := envelope.NewFS(env.FS, c.EncryptionKeys, c.EncryptData)
	env.FS = files
	d := &localState{config: c, env: env}
	if err := files.CheckKeys(d.stateDir()); err != nil {
		return nil, fmt.Errorf("%w; its data stays as it is: %w", cause, err)
	}
	if err := d.awaitRelease(ctx); err != nil {
		return nil, fmt.Errorf("%w; its data stays as it is, because it is still open: %w", cause, err)
	}
	env.Log.Error("this member cannot continue with its data: asking the cluster to let it join again",
		"error", cause.Error())
	plan, err := d.requestReplacement(ctx, known)
	if errors.Is(err, bootstrap.ErrNoOthers) {
		err = fmt.Errorf(`%w; if it has any, start it with "keelson join ADDRESS --auto-rejoin" and its other flags`, err)
	}
	if err != nil {
		return nil, fmt.Errorf("%w; its data stays as it is, because it could not join again: %w", cause, err)
	}
	env.Log.Warn("the cluster has replaced this member: moving its data aside and joining again",
		"member", hex(uint64(plan.Local)))
	if err := setAside(c, env); err != nil {
		return nil, fmt.Errorf("join again: %w", err)
	}
	return &plan, nil
}

// awaitRelease waits until the state is not open any more. An engine that has failed goes on closing in the background.
func (d *localState) awaitRelease(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, releaseTimeout)
	defer cancel()
	for {
		_, err := storage.RecoverSnapshot(d.env.FS, d.stateDir())
		if !errors.Is(err, storage.ErrLocked) {
			return err
		}
		if !ctxtime.Sleep(ctx, releasePoll) {
			return err
		}
	}
}

// requestReplacement asks the cluster for a new membership. known may be nil.
func (d *localState) requestReplacement(ctx context.Context, known *membership.Table) (bootstrap.Plan, error) {
	c, peers := d.config, new(peerListeners)
	err := peers.openAutoTLS(c, d.env)
	if !c.PeerAutoTLS {
		err = peers.openTLS(c, c.PeerTLS, d.env)
	}
	if err != nil {
		return bootstrap.Plan{}, err
	}
	defer peers.client.CloseIdleConnections()
	o := bootstrap.Options{Client: peers.client, PinnedClient: peers.pinnedClient, Log: d.env.Log}
	if known != nil {
		return bootstrap.Replace(ctx, c, o, known.LocalID(), known.List())
	}
	view, _ := d.readState() // the flags name other members too
	if view == nil {
		return bootstrap.Replace(ctx, c, o, 0, nil)
	}
	return bootstrap.Replace(ctx, c, o, view.Members.LocalID(), view.Members.List())
}
