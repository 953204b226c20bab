// Package grpchttp2 serves gRPC over HTTP/2. It replaces gRPC's own server: services are registered with the
// same generated functions, and clients get the same responses. A few requests that gRPC refuses are served,
// because etcd serves them. The package exists for speed: a call costs at most one goroutine and one write to the
// connection, and calls often share a write.
//
// # Calls without a goroutine
//
// A unary method with a Starter is called on the goroutine that reads the connection. Responses that are ready at once
// are written before the next read that may block. A call that has to wait is a UnaryCall without a goroutine. When what it
// waits for is done, a task of the call is passed to Resume. One goroutine runs all tasks that have come together, and
// then writes once to each of their connections. A task or request that may take long gets a goroutine.
//
// # Calls with a goroutine
//
// One goroutine reads each connection and never waits for a write. The handler of a unary call starts when
// the request message is complete, that of a server-streaming call when the client has also closed its
// sending side, and that of a client-streaming or bidirectional call when the header has arrived. A goroutine
// that has frames for the client appends them to the connection's pending bytes. If no other goroutine is
// writing, it then writes until nothing is pending, including frames that other goroutines append meanwhile.
//
// # Large messages
//
// Large messages do not delay other calls on their connection. A message that fits into one frame is appended
// at once and waits only for the write in progress (at most maxPendingBytes and two frames). Calls with
// larger messages take turns of one frame each; the writing goroutine appends these frames directly before
// each write. When the client's connection window is exhausted, small messages wait too. When it opens, they
// go first, with one frame of a large message after each maxFrameBytes of small ones. A PartialMessage is made while it is sent.
// A call that ends in the middle of a message is reset, and gets no trailer.
//
// # Goroutines
//
// Each connection has one goroutine that reads. Each call in flight without a Starter has one; up to maxIdleWorkers of
// these wait for further calls, because their stacks have already grown. One of them runs the tasks of Resume while there
// are any. A connection has one more that writes
// while frames are pending and no call's goroutine writes them, and one that waits for the last frames to be
// written after a graceful stop. Serve runs on its caller's goroutine.
//
// # Invariants
//
// One lock, that of its output, guards the state of a connection. No goroutine waits for I/O while it holds
// the lock. A call is in conn.calls until its stream has ended, and counts against
// Options.MaxConcurrentStreams until its handler has returned as well. Response headers use no dynamic table,
// so any goroutine can encode them and their order does not matter. Every byte that a client sends is
// returned to its flow-control windows exactly once. A codec may use a message only until Unmarshal returns.
// When a connection is closed, none of its calls stays blocked in a write.
//
// # Limits
//
// Each limit is documented at its declaration:
//
//   - frames, headers and settings: maxFrameBytes, maxHeaderListBytes, maxContinuations, maxSettings
//   - messages: Options.MaxRecvBytes and MaxSendBytes
//   - data that a client may send before it is read: streamWindow, connWindow; a larger request waits for Options.Admit
//   - small requests in progress, beyond which they wait for it too: maxUnaskedBytes
//   - pending output: maxPendingBytes for senders; reading stops at maxUnwrittenBytes and maxUnwrittenControl, and slows
//     down at maxWaitingSenders
//   - calls: Options.MaxConcurrentStreams, maxAbandoned
//   - time: Options.HandshakeTimeout, Options.Keepalive, drainTime, lingerTime, RefusalDelay
//
// Not supported, unlike in gRPC's server: interceptors, stats handlers, channelz, binary logs,
// grpc.SetSendCompressor and limits on a connection's age.
package grpchttp2
