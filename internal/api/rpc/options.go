package rpc

import (
	"math"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/keepalive"

	"github.com/keelson-db/keelson/internal/api/apicodec"
	"github.com/keelson-db/keelson/internal/api/grpchttp2"
)

const (
	// grpcOverheadBytes is how many bytes a message may be longer than the largest command. A request between
	// the two limits is refused with an error that names the limit; only a longer one is refused by the
	// transport.
	grpcOverheadBytes = 512 << 10
	// maxSendBytes is the size limit of a response in bytes.
	maxSendBytes = math.MaxInt32
	// handshakeTimeout limits how long a new connection may take to become an HTTP/2 connection.
	handshakeTimeout = 5 * time.Second
	// streamWorkers is how many goroutines of gRPC's server wait for calls, so that not every call starts
	// one. Their stacks have already grown, which saves about 7 % of the processor time of a put. With 256,
	// the stacks no longer fit a core's cache, which costs 15 % instead. A long-lived stream keeps its
	// worker; when all are taken, each call gets a new goroutine.
	streamWorkers = 64
	// streamWindowBytes and connWindowBytes are the HTTP/2 flow control windows, in bytes. Without them, gRPC
	// measures the bandwidth with a ping for every request. That is one more write and read each, and with a
	// connection per client a tenth of the processor time of a put.
	streamWindowBytes = 1 << 20
	connWindowBytes   = 4 << 20
)

// TransportOptions returns the options that a grpchttp2 server needs for these services. That transport does
// not support Deps.Stats: if it is set, use gRPC's server with ServerOptions.
func TransportOptions(d Deps) grpchttp2.Options {
	o := grpchttp2.Options{
		Codec:                d.codec(),
		MaxRecvBytes:         d.MaxRequestBytes + grpcOverheadBytes,
		MaxSendBytes:         maxSendBytes,
		MaxConcurrentStreams: d.MaxConcurrentStreams,
		Repeatable:           pb.KV_Range_FullMethodName,
		HandshakeTimeout:     handshakeTimeout,
	}
	if d.KeepAliveInterval > 0 && d.KeepAliveTimeout > 0 {
		o.Keepalive = keepalive.ServerParameters{Time: d.KeepAliveInterval, Timeout: d.KeepAliveTimeout}
	}
	return o
}

func (d Deps) codec() apicodec.Codec {
	return apicodec.Codec{Received: d.Metrics.Network.ClientReceivedBytes, Sent: d.Metrics.Network.ClientSentBytes}
}

// ServerOptions returns the options that gRPC's own server needs for these services: the codec and the
// limits. It serves the connection of the server to itself, and clients if it was configured or calls are
// traced.
func ServerOptions(d Deps) []grpc.ServerOption {
	opts := []grpc.ServerOption{
		grpc.ForceServerCodecV2(d.codec()),
		grpc.MaxRecvMsgSize(d.MaxRequestBytes + grpcOverheadBytes),
		grpc.MaxSendMsgSize(maxSendBytes),
		grpc.MaxConcurrentStreams(d.MaxConcurrentStreams),
		grpc.NumStreamWorkers(streamWorkers),
		grpc.InitialWindowSize(streamWindowBytes),
		grpc.InitialConnWindowSize(connWindowBytes),
		grpc.ConnectionTimeout(handshakeTimeout),
		// Clients may ping as often as they like, as with grpchttp2; 0 would be gRPC's default.
		grpc.KeepaliveEnforcementPolicy(keepalive.EnforcementPolicy{MinTime: 1, PermitWithoutStream: true}),
	}
	if d.Stats != nil {
		opts = append(opts, grpc.StatsHandler(d.Stats))
	}
	if d.KeepAliveInterval > 0 && d.KeepAliveTimeout > 0 {
		opts = append(opts, grpc.KeepaliveParams(keepalive.ServerParameters{Time: d.KeepAliveInterval, Timeout: d.KeepAliveTimeout}))
	}
	return opts
}
