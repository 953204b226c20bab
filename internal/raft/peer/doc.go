// Package peer connects the members of a cluster: it carries raft messages, and requests that only another
// member can answer. docs/internals/formats.md describes the protocol byte by byte.
//
// Two members are connected by two lanes, each with its own connection, so that small urgent messages
// (heartbeats, votes, requests and their answers) never wait behind entries. Either member may dial, and both
// send on the connection. It begins as an HTTP/1.1 request on the peer port, over TLS if the URL is https.
// Both members send a greeting with their identity and the state of their log, and each decides whether to
// accept the other. After status 101 the connection carries frames in both directions.
//
// # Goroutines
//
// Mesh.Run follows the member table, and keeps members connected that are not in it yet. For each other
// member it runs two senders. A connection that this member dialled is read in its own goroutine, one that
// the other member dialled in the goroutine of its HTTP request. Each request from another member is
// handled in a short goroutine, at most maxPendingRequests per member. Run waits for all of them, so no
// message is received after it has returned.
//
// # Invariants
//
// Nothing is read from a connection before its greeting has been accepted, and no message that would make
// raft panic is passed on. The sender and the receiver of a message follow from the connection and are not
// transmitted. For each member and lane there is at most one connection that this member dialled and one that
// the other member dialled; a new one replaces the old one. Only a member of this cluster that answers at its
// own address can report that this member was removed or has lost data. Raft blocks only a greeting, so
// a slow or faulty member can only affect its own connections.
//
// # Limits
//
// Frames are limited by Options.MaxFrameBytes and package peercodec; queues by maxQueueBytes and the
// outboxes; requests by maxPendingRequests and maxRequestTime; time by Options.ReadTimeout and WriteTimeout,
// dialTimeout, resolveTimeout, handshakeTimeout, unackedTimeout, redialMax and refusedPause; HTTP by
// maxGreetingBytes and maxRequestBytes.
package peer
