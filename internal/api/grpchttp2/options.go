package grpchttp2

import (
	"cmp"
	"context"
	"math"
	"time"

	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/encoding"
	"google.golang.org/grpc/keepalive"

	"github.com/keelson-db/keelson/internal/service/budget"
)

// Defaults for the zero values in Options. They are those of gRPC's server.
const (
	defaultRecvBytes        = 4 << 20
	defaultSendBytes        = math.MaxInt32
	defaultHandshakeTimeout = 120 * time.Second
	defaultKeepaliveTime    = 2 * time.Hour
	defaultKeepaliveTimeout = 20 * time.Second
)

// Options configures a Server.
type Options struct {
	// Codec encodes and decodes every message, regardless of the content-subtype in the request.
	Codec encoding.CodecV2
	// Credentials does the handshake of each connection; nil means plain HTTP/2.
	Credentials credentials.TransportCredentials
	// MaxRecvBytes and MaxSendBytes limit the size of a message in bytes.
	MaxRecvBytes, MaxSendBytes int
	// MaxConcurrentStreams limits the calls in flight on a connection; 0 means no limit.
	MaxConcurrentStreams uint32
	// HandshakeTimeout limits the time from accepting a connection until the client's SETTINGS have arrived.
	HandshakeTimeout time.Duration
	// Keepalive sets when a silent client is pinged. Only Time and Timeout are used.
	Keepalive keepalive.ServerParameters
	// Admit waits until a call with a single request may receive and decode one of more than budget.SmallBytes, or a
	// smaller one beyond maxUnaskedBytes. Its error ends the call. If it is nil, no call waits.
	Admit func(call context.Context, bytes int) (*budget.Share, error)
	// Repeatable is the full name of the method that only reads, and that clients may therefore repeat.
	Repeatable string
}

// withDefaults returns the options with defaults in place of zero values.
func (o Options) withDefaults() Options {
	o.MaxRecvBytes = cmp.Or(o.MaxRecvBytes, defaultRecvBytes)
	o.MaxSendBytes = cmp.Or(o.MaxSendBytes, defaultSendBytes)
	o.MaxConcurrentStreams = cmp.Or(o.MaxConcurrentStreams, math.MaxUint32)
	o.HandshakeTimeout = cmp.Or(o.HandshakeTimeout, defaultHandshakeTimeout)
	o.Keepalive.Time = cmp.Or(o.Keepalive.Time, defaultKeepaliveTime)
	o.Keepalive.Timeout = cmp.Or(o.Keepalive.Timeout, defaultKeepaliveTimeout)
	return o
}
