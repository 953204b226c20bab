package grpchttp2

import (
	"context"
	"sync"

	"google.golang.org/grpc/encoding"
	"google.golang.org/grpc/mem"
	"google.golang.org/grpc/metadata"

	"github.com/keelson-db/keelson/internal/base/notify"
	"github.com/keelson-db/keelson/internal/service/budget"
)

// call is one RPC: its stream, its context and the data it has received. It is allocated as one object and
// never reused, because a handler may keep the context.
type call struct {
	callContext
	conn   *conn
	id     uint32
	method *method

	request      *request            // shared with other calls; never changed
	compressor   encoding.Compressor // nil without compression
	sendEncoding string              // "" without compression

	asked bool // the request has to be admitted; used only by the goroutine that reads

	// The connection's lock guards the fields below.

	in         recvBuffer
	announced  int64 // what is missing of the request's content-length; negative if there is none
	sendWindow int64
	started    bool // the handler was started
	returned   bool // the handler has returned
	closed     bool // the stream has ended
	headerSent bool
	header     metadata.MD
	trailer    metadata.MD
	sending    sendBuffer // the message being sent
	queue      *callQueue // nil unless the call waits to send a frame
	prevQueued *call      // links of that queue
	nextQueued *call
	canSend    notify.Wakeup // nil until a sender waits
	canReceive notify.Wakeup // nil until a receiver waits

	admission  admission
	share      *budget.Share // from Options.Admit; set before the handler starts
	unasked    int64         // what the request counts for in Server.unasked
	midMessage bool          // a part of a message was sent, and the rest was not
	sentBytes  int64         // of all messages
	writeSeen  uint64        // output.writes at the last call of Progress

	requestReceived bool // the request message was received, in a call that has only one
	stream          stream

	once   sync.Once       // guards values
	values context.Context // holds the metadata and the transport stream for gRPC's functions

	borrowed mem.SliceBuffer // the request in the connection's read buffer, while the Starter runs
}

func newCall(c *conn, id uint32) *call {
	k := &call{conn: c, id: id}
	k.in.window, k.in.max = streamWindow, c.server.options.MaxRecvBytes
	k.stream.call = k
	return k
}

// run implements task. It runs the handler and sends its result.
func (k *call) run() {
	if k.method.start != nil {
		k.start()
		k.conn.out.Lock()
		k.conn.out.flush()
		return
	}
	if k.method.stream != nil {
		k.finish(asStatus(k.method.stream(k.method.impl, &k.stream)), true)
		return
	}
	reply, err := k.method.unary(k.method.impl, k, k.receive, nil)
	if err == nil {
		err = k.sendMessage(reply, true)
	}
	if err != nil {
		k.finish(asStatus(err), true)
	}
	k.cancel()
}

// requestReady reports whether the handler of a call with a single request message can start. A unary call
// needs only the message: some clients keep their sending side open until they get the response, and etcd,
// whose version of gRPC does not wait for the end of the stream, serves them. The lock is held.
func (k *call) requestReady() bool {
	if k.method.unary != nil {
		return k.in.ready()
	}
	return k.in.complete()
}

// sendWindowUpdate returns received bytes to the stream's flow-control window. It reports whether it appended a frame.
// The lock is held.
func (k *call) sendWindowUpdate() bool {
	if k.admission == asking || k.admission == refused {
		return false
	}
	more := k.in.windowIncrement()
	if more <= 0 || k.closed || k.conn.out.err != nil {
		return false
	}
	_ = k.conn.framer.WriteWindowUpdate(k.id, uint32(more))
	return true
}
