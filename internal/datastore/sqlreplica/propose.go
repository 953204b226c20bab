package sqlreplica

import (
	"context"
	"errors"
	"time"

	"github.com/keelson-db/keelson/internal/replication"
	"github.com/keelson-db/keelson/internal/state"
	"github.com/keelson-db/keelson/internal/state/command"
)

// pendingProposal is a proposal with its caller.
type pendingProposal struct {
	replication.Proposal
	caller  replication.Caller
	replica *Replica
	batched bool // it is in a batch and may be in the log; guarded by Replica.mu
}

// Propose submits a command and waits until it is applied. The error says whether the command can still take effect;
// an error of the command itself is in the Result.
func (r *Replica) Propose(ctx context.Context, op command.Op) (state.Result, error) {
	return r.ProposeInTerm(ctx, 0, op)
}

// ProposeInTerm is Propose for a decision that this server makes as the leader of a term. If the term has ended when the command
// reaches the database, it is not stored, and ProposeInTerm returns replication.ErrNotLeader. Term 0 allows any term
// and leader.
func (r *Replica) ProposeInTerm(ctx context.Context, term uint64, op command.Op) (state.Result, error) {
	return replication.Wait(ctx, func(w replication.Waiter) (replication.Waiting, error) {
		return r.proposeNotify(term, op, w)
	})
}

// ProposeNotify is Propose without waiting: w gets the result. After an error of ProposeNotify itself, it gets none.
func (r *Replica) ProposeNotify(op command.Op, w replication.Waiter) (replication.Waiting, error) {
	return r.proposeNotify(0, op, w)
}

func (r *Replica) proposeNotify(term uint64, op command.Op, w replication.Waiter) (replication.Waiting, error) {
	encoded, err := r.intake.Encode(term, op)
	if err != nil {
		return nil, err
	}
	return r.submit(encoded, w)
}

// changeServers changes the list of servers and waits until the change is applied.
func (r *Replica) changeServers(ctx context.Context, term uint64, c command.MemberChange) error {
	encoded, err := r.intake.EncodeChange(term, c)
	if err != nil {
		return err
	}
	result, err := replication.Wait(ctx, func(w replication.Waiter) (replication.Waiting, error) {
		return r.submit(encoded, w)
	})
	return errors.Join(err, result.Err)
}

// submit queues a proposal. After an error, w gets no answer.
func (r *Replica) submit(encoded replication.Proposal, w replication.Waiter) (replication.Waiting, error) {
	p := &pendingProposal{Proposal: encoded, replica: r}
	p.caller.Waiter, p.Waiter, p.QueuedAt = w, p, time.Now()
	if err := r.intake.Admit(&p.Proposal); err != nil {
		return nil, err
	}
	if !r.enqueue(p) {
		r.intake.Release(&p.Proposal)
		return nil, replication.ErrStopping
	}
	return p, nil
}

// enqueue adds a proposal to the queue. It returns false if the replica has stopped.
func (r *Replica) enqueue(p *pendingProposal) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.stopped {
		return false
	}
	r.queue = append(r.queue, p)
	if len(r.queue) >= r.wanted {
		r.commandsQueued.Wake()
	}
	return true
}

// deliver answers a proposal unless it was answered before. It never blocks.
func (p *pendingProposal) deliver(result state.Result, err error) {
	if p.caller.Claim() {
		p.replica.intake.Release(&p.Proposal)
		p.caller.Done(result, err)
	}
}

// Cancel implements replication.Waiting.
func (p *pendingProposal) Cancel(reason error) {
	p.end(func(proposed bool) error { return replication.CancelError(reason, proposed) })
}

// end answers a proposal that has no result yet, with an error that depends on whether it may be in the log. If it is not, it
// never will be.
func (p *pendingProposal) end(why func(proposed bool) error) {
	p.replica.mu.Lock()
	claimed, proposed := p.caller.Claim(), p.batched
	p.replica.mu.Unlock()
	if claimed {
		p.replica.opts.Metrics.Server.ProposalsFailed.Inc()
		p.replica.intake.Release(&p.Proposal)
		p.caller.Done(state.Result{}, why(proposed))
	}
}
