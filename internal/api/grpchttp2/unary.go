package grpchttp2

import "context"

// Starter serves the calls of a unary method without a goroutine for each call. It gets a call on the goroutine that
// reads the client's connection, unless the request is large, so it must not block or compute for long. It ends the
// call with Reply, at once or later.
type Starter func(UnaryCall)

// UnaryCall is a call for a Starter. All its methods but OnCancel and those of the context may be called only by the
// Starter and by the Tasks of the call. The responses of calls that end one after the other on one goroutine share a
// write.
type UnaryCall interface {
	context.Context
	// Receive decodes the request. The Starter must call it before it returns. An error is for Reply.
	Receive(request any) error
	// OnCancel calls w when the context ends before Reply, at once if it has ended already. A call has one w.
	OnCancel(w Canceler)
	// Resume runs a task that ends the call or hands it on, soon and like a Starter: it must not block. Any goroutine
	// may call it.
	Resume(Task)
	// Handoff is Resume for a task that may block or compute for long.
	Handoff(Task)
	// Reply ends the call with a response or an error.
	Reply(response any, err error)
}

// Task is the rest of the work for a call.
type Task interface{ Run() }

// maxStartedBytes is the size in bytes of the largest request that is decoded on the goroutine that reads.
const maxStartedBytes = 16 << 10

// RegisterStarter makes s serve a unary method of a registered service, instead of the method's handler. It must be called
// before Serve.
func (s *Server) RegisterStarter(fullMethod string, start Starter) {
	s.methods.byPath[fullMethod].start = start
}

// startsOnReader reports whether the call can start on the goroutine that reads. The lock is held.
func (k *call) startsOnReader() bool {
	return k.method.start != nil && k.compressor == nil && k.in.size <= maxStartedBytes && !k.in.tooLong()
}

// start passes the call to its Starter. From now on it counts as running until Reply.
func (k *call) start() {
	k.conn.server.workers.running.Add(1)
	k.method.start(k)
}

// Receive implements UnaryCall.
func (k *call) Receive(request any) error { return k.receiveChecked(request) }

// Reply implements UnaryCall. A response that cannot be appended to the output now is sent by a goroutine that waits.
func (k *call) Reply(response any, err error) {
	k.stopWaiting()
	if m, ok := response.(PartialMessage); ok && err == nil {
		k.conn.server.workers.run(&partialReply{k, m})
		return
	}
	var s sendBuffer
	if err == nil {
		s, err = k.encode(response, true)
	}
	out := &k.conn.out
	out.Lock()
	sent := false
	if err == nil {
		sent, err = k.appendMessage(s)
	}
	if err != nil {
		k.end(asStatus(err), true)
	}
	out.Unlock()
	if err == nil && !sent {
		k.conn.server.workers.run(&largeReply{k, s})
		return
	}
	s.bufs.Free()
	k.cancel()
	k.conn.server.workers.running.Done()
}

// largeReply is a response that waits for its turn or for the client.
type largeReply struct {
	call *call
	sendBuffer
}

// run implements task.
func (r *largeReply) run() {
	k := r.call
	if err := k.sendAndFree(r.sendBuffer); err != nil {
		k.finish(asStatus(err), true)
	}
	k.cancel()
	k.conn.server.workers.running.Done()
}

// Handoff implements UnaryCall.
func (k *call) Handoff(t Task) { k.conn.server.workers.run(&handedOff{k, t}) }

// handedOff is a task on a goroutine of its own.
type handedOff struct {
	call *call
	Task
}

// run implements task.
func (h *handedOff) run() {
	h.Run()
	h.call.conn.out.Lock()
	h.call.conn.out.flush()
}

// Resume implements UnaryCall.
func (k *call) Resume(t Task) { k.conn.server.resumed.add(handedOff{k, t}) }
