// Package admission counts the calls of clients against the memory budget, on gRPC and on HTTP.
//
// Each call has at most one share. A large request takes it before the transport lets the client send the request. A
// read takes it when its result outgrows budget.SmallBytes. If that would mean waiting, the read is given up, waits,
// and starts again, so no read view is open while a call waits and a queue cannot delay compaction.
//
// The JSON gateway and /kv/ call the services over gRPC and then hold the response in other encodings. An exchange
// links such a call to its HTTP request, which keeps the share until the client has the response.
//
// The package starts no goroutines.
package admission
