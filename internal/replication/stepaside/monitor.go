package stepaside

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/keelson-db/keelson/internal/base/ctxtime"
	"github.com/keelson-db/keelson/internal/base/notify"
	"github.com/keelson-db/keelson/internal/replication"
)

// How long a call waits for a member that is behind. A shorter wait gets it to another member sooner. But etcd's client
// gives up after a hundred attempts, and they must last until the call's deadline in case no member is well.
const (
	deadlineDivisor = 30 // the call waits this part of the time that it has left,
	electionDivisor = 4  // and at least this part of an election timeout
)

// The reasons to step aside. Clients see these texts.
var (
	ErrOutOfSpace = errors.New("keelson: this member's disk is full, and it has not carried out the request: " +
		"use another member, and free space on this one")
	ErrBehind = errors.New("keelson: this member is behind the cluster or reaches no leader, and it has not " +
		"carried out the request: use another member, and run keelson doctor")
)

// Replica is the part of the replicated log that a Monitor uses.
type Replica interface {
	LinearizableReadNotify(ctx context.Context) error
	Status() replication.Status
}

// Options are the settings of a Monitor.
type Options struct {
	Replica Replica
	// OutOfSpace reports whether this member's disk is used up while the cluster can do without it. It must be cheap.
	OutOfSpace func() bool
	Election   time.Duration
	Logger     *slog.Logger
}

// Client says how a client reacts to a refusal.
type Client uint8

const (
	// Plain is a client that may pass a refusal on to its program.
	Plain Client = iota
	// Retrying is a client that repeats a refused call and reopens an ended stream, on its next endpoint.
	Retrying
)

// Monitor knows whether this member can serve its clients. A nil Monitor turns nobody away.
type Monitor struct {
	opts     Options
	behind   atomic.Bool
	caughtUp notify.Notifier
	streams  streams
}

// New returns a Monitor for a member that is well.
func New(o Options) *Monitor { return &Monitor{opts: o} }

// Well reports whether Admit would admit every call without waiting. It is cheap.
func (m *Monitor) Well() bool { return m == nil || !m.behind.Load() && !m.opts.OutOfSpace() }

// Admit returns ErrOutOfSpace or ErrBehind if a call that needs the log should go to another member. It may wait for
// the member to catch up.
func (m *Monitor) Admit(ctx context.Context, client Client) error {
	switch {
	case m.Well():
		return nil
	case m.opts.OutOfSpace():
		return ErrOutOfSpace
	case client == Plain:
		return nil
	}
	caughtUp := m.caughtUp.Receive()
	if !m.behind.Load() {
		return nil
	}
	select {
	case <-caughtUp:
		return nil
	case <-time.After(m.patience(ctx)):
		return ErrBehind
	case <-ctx.Done():
		return ctx.Err()
	}
}

// patience returns how long a call waits for a member that is behind. That is never longer than it would have waited
// for its answer.
func (m *Monitor) patience(ctx context.Context) time.Duration {
	longest := replication.RequestTimeout + 2*m.opts.Election
	deadline, ok := ctx.Deadline()
	if !ok {
		return longest
	}
	return min(max(time.Until(deadline)/deadlineDivisor, m.opts.Election/electionDivisor), longest)
}

// AdmitStream is Admit for a stream, and does not wait. The returned context is cancelled, with the reason as its
// cause, when the client should reopen the stream elsewhere. Call leave when the stream has ended.
func (m *Monitor) AdmitStream(ctx context.Context, client Client) (_ context.Context, leave func(), _ error) {
	switch {
	case m == nil:
		return ctx, func() {}, nil
	case m.opts.OutOfSpace():
		return nil, nil, ErrOutOfSpace
	}
	ctx, leave = m.streams.add(ctx, client)
	return ctx, leave, nil
}

// Run checks the member once per election timeout, until the context is done.
func (m *Monitor) Run(ctx context.Context) error {
	var group sync.WaitGroup
	group.Go(func() {
		for range ctxtime.Ticks(ctx, m.opts.Election) {
			m.probe(ctx)
		}
	})
	group.Go(func() {
		for range ctxtime.Ticks(ctx, m.opts.Election) {
			if m.opts.OutOfSpace() {
				m.streams.end(ErrOutOfSpace, Plain, Retrying)
			}
		}
	})
	group.Wait()
	return nil
}

// probe makes one linearizable read. It lets a late read finish instead of starting anew, so that a member which is
// merely slow admits calls again after each read.
func (m *Monitor) probe(ctx context.Context) {
	done := make(chan error, 1)
	go func() { done <- m.opts.Replica.LinearizableReadNotify(ctx) }()
	var err error
	select {
	case err = <-done:
	case <-time.After(m.opts.Election):
		m.behind.Store(true)
		err = <-done
	}

	// A read replica that is cut off refuses calls by itself.
	if err == nil || errors.Is(err, replication.ErrCutOff) {
		m.behind.Store(false)
		m.caughtUp.Notify()
		return
	}
	// With a leader the cluster goes on, and watchers here miss its changes. Without one there may be no better place
	// for them, and reopening a stream needs a login, which needs a quorum.
	if ctx.Err() == nil && m.opts.Replica.Status().Leader != 0 {
		m.opts.Logger.Warn("this member is behind the cluster: "+
			"it sends clients to other members until it has caught up",
			"error", err.Error())
		m.streams.end(ErrBehind, Retrying)
	}
}
