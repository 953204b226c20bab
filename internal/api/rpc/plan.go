package rpc

import (
	"context"
	"errors"

	"github.com/keelson-db/keelson/internal/api/admission"
	"github.com/keelson-db/keelson/internal/api/grpchttp2"
	"github.com/keelson-db/keelson/internal/replication"
	"github.com/keelson-db/keelson/internal/state"
	"github.com/keelson-db/keelson/internal/state/command"
)

// plan is how a valid request gets its response: the replica applies a command, or confirms a read index, or does
// nothing, and then respond is called. Frequent methods return a plan, so that no goroutine has to wait for the replica.
type plan[Out any] struct {
	replica   Replica
	op        command.Op // nil for a read
	readIndex bool
	// respond gets the result of the command, or the error of the replica.
	respond func(state.Result, error) (Out, error)
}

// planner is a method that validates a request and returns its plan.
type planner[In, Out any] func(context.Context, *In) (plan[Out], error)

// wait carries out the plan on the caller's goroutine.
func (p plan[Out]) wait(ctx context.Context) (Out, error) {
	switch {
	case p.op != nil:
		return p.respond(p.replica.Propose(ctx, p.op))
	case p.readIndex:
		return p.respond(state.Result{}, p.replica.LinearizableReadNotify(ctx))
	}
	return p.respond(state.Result{}, nil)
}

// plannedCall carries out a plan without waiting. Its steps are prepare, proceed, Done and reply; a plan
// that needs nothing from the replica skips Done.
type plannedCall[In, Out any] struct {
	request
	message In
	call    grpchttp2.UnaryCall
	method  planner[In, Out]
	slow    bool // the method may block or compute for long
	plan    plan[Out]
	result  state.Result // the replica's answer
	err     error
}

// starter returns the Starter of a method. Requests that are not quick leave the goroutine that reads the connection.
func starter[In, Out any](u *unary, method planner[In, Out], quick func(request any) bool) grpchttp2.Starter {
	return func(call grpchttp2.UnaryCall) {
		c := &plannedCall[In, Out]{request: request{unary: u}, call: call, method: method}
		if err := call.Receive(&c.message); err != nil {
			call.Reply(nil, err)
		} else if c.slow = !quick(&c.message) || !u.stepAside.Well(); c.slow {
			call.Handoff(prepareTask[In, Out]{c})
		} else {
			c.prepare()
		}
	}
}

// prepare begins the request. One that a rate delays leaves the goroutine that reads the connection.
func (c *plannedCall[In, Out]) prepare() {
	c.sharesGoroutine = !c.slow
	c.err = c.begin(c.call, c.unary, &c.message)
	if c.turn != nil && !c.slow {
		c.slow = true
		c.call.Handoff(proceedTask[In, Out]{c})
		return
	}
	c.proceed()
}

// proceed calls the method and passes its plan to the replica.
func (c *plannedCall[In, Out]) proceed() {
	c.sharesGoroutine = !c.slow
	err := c.err
	if err == nil {
		err = c.awaitTurn()
	}
	if err == nil {
		c.plan, err = c.method(&c.requestTrace, &c.message)
	}
	switch {
	case err != nil:
		c.call.Reply(c.end(nil, err))
	case c.plan.op != nil:
		c.await(c.plan.replica.ProposeNotify(c.plan.op, c))
	case c.plan.readIndex:
		c.await(c.plan.replica.ReadNotify(c))
	default:
		c.reply()
	}
}

// await lets the client cancel what the replica has accepted. The replica does not answer what it has refused.
func (c *plannedCall[In, Out]) await(waiting replication.Waiting, refused error) {
	if refused != nil {
		c.Done(state.Result{}, refused)
		return
	}
	c.call.OnCancel(waiting)
}

// Done implements replication.Waiter. It runs on a goroutine of the replica, so it leaves the reply to one of the transport.
func (c *plannedCall[In, Out]) Done(result state.Result, err error) {
	c.result, c.err = result, err
	if c.slow && c.plan.op == nil { // reading may be slow, making the response of a command is not
		c.call.Handoff(replyTask[In, Out]{c})
	} else {
		c.call.Resume(replyTask[In, Out]{c})
	}
}

// reply makes the response and ends the call. A quick read that has to wait for memory starts again on its own goroutine.
func (c *plannedCall[In, Out]) reply() {
	c.sharesGoroutine = !c.slow
	out, err := c.plan.respond(c.result, c.err)
	if errors.Is(err, admission.ErrWouldWait) {
		c.slow = true
		c.call.Handoff(replyTask[In, Out]{c})
		return
	}
	response, err := c.end(out, err)
	if c.partial != nil {
		response = c.partial
	}
	c.call.Reply(response, err)
}

// The steps of a call as grpchttp2.Tasks. Unlike method values, they need no allocation.
type (
	prepareTask[In, Out any] struct{ call *plannedCall[In, Out] }
	proceedTask[In, Out any] struct{ call *plannedCall[In, Out] }
	replyTask[In, Out any]   struct{ call *plannedCall[In, Out] }
)

// Run implements grpchttp2.Task.
func (t prepareTask[In, Out]) Run() { t.call.prepare() }

// Run implements grpchttp2.Task.
func (t proceedTask[In, Out]) Run() { t.call.proceed() }

// Run implements grpchttp2.Task.
func (t replyTask[In, Out]) Run() { t.call.reply() }
