// Package admission counts the calls of clients against the memory budget, on gRPC and on HTTP.
//
// A large request takes its share before the transport lets the client send it. A read takes its share while its result
// grows; if the pool has no room, the read is given up, waits for the size that it has estimated, and starts again. So no
// read view is open while a read waits or a response is sent, and a slow client cannot delay compaction. A large range
// holds only its first records; the others are read while they are sent.
//
// The JSON gateway and /kv/ call the services over gRPC and then hold the response in other encodings. An exchange links
// such a call to its HTTP request, which keeps the share until the client has the response.
//
// The package starts no goroutines. A nil Gate admits everything.
package admission
