package rpc

import (
	"context"
	"log/slog"
	"sync/atomic"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"golang.org/x/time/rate"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/peer"
)

// Up to slowLinesBurst slow requests are logged at once, and then slowLinesPerSecond. Under overload every request is slow.
const slowLinesBurst, slowLinesPerSecond = 200, 10

// slowLines keeps a flood of slow requests from filling the log. It is safe for concurrent use.
type slowLines struct {
	limiter *rate.Limiter
	omitted atomic.Int64
}

func newSlowLines() *slowLines {
	return &slowLines{limiter: rate.NewLimiter(slowLinesPerSecond, slowLinesBurst)}
}

// allow reports whether a request may be logged, and how many were not since the last one.
func (l *slowLines) allow(now time.Time) (omitted int64, ok bool) {
	if !l.limiter.AllowN(now, 1) {
		l.omitted.Add(1)
		return 0, false
	}
	return l.omitted.Swap(0), true
}

// logSlowWhenSent postpones the check for slowness of a request with a large response until the transport has
// sent that response. It returns false if the response is not large, and the caller must check.
func (i *interceptor) logSlowWhenSent(trace *requestTrace, full string, start time.Time, in, out any) bool {
	encoded, ok := out.(interface{ WhenSent(func()) bool })
	if !ok {
		return false
	}
	started := time.Now()
	return encoded.WhenSent(func() {
		trace.durations[stepSend] = time.Since(started)
		if took := time.Since(start); took > i.slowThreshold {
			i.logSlow(trace, full, took, in, nil)
		}
	})
}

// logSlow logs a slow request: its client, its keys and where its time went. It logs no values, because they
// may be secret or large.
func (i *interceptor) logSlow(trace *requestTrace, full string, took time.Duration, in any, err error) {
	omitted, ok := i.slowLines.allow(time.Now())
	if !ok {
		return
	}
	attrs := []slog.Attr{slog.String("method", full), slog.Duration("took", took), slog.Duration("expected", i.slowThreshold)}
	attrs = append(attrs, trace.attrs(took, i.pauses.During(took))...)
	attrs = append(attrs, callerAttrs(trace)...)
	switch in := in.(type) {
	case *pb.RangeRequest:
		attrs = append(attrs, slog.String("key", truncateForLog(in.Key)), slog.String("range_end", truncateForLog(in.RangeEnd)),
			slog.Int64("limit", in.Limit), slog.Int64("revision", in.Revision))
	case *pb.PutRequest:
		attrs = append(attrs, slog.String("key", truncateForLog(in.Key)), slog.Int("value_bytes", len(in.Value)))
	case *pb.DeleteRangeRequest:
		attrs = append(attrs, slog.String("key", truncateForLog(in.Key)), slog.String("range_end", truncateForLog(in.RangeEnd)))
	case *pb.TxnRequest:
		attrs = append(attrs, slog.Int("compares", len(in.Compare)), slog.Int("success", len(in.Success)), slog.Int("failure", len(in.Failure)))
	}
	if err != nil {
		attrs = append(attrs, slog.String("error", err.Error()))
	}
	if omitted > 0 {
		attrs = append(attrs, slog.Int64("omitted", omitted))
	}
	i.log.LogAttrs(trace, slog.LevelWarn, "request took too long", attrs...)
}

// callerAttrs returns the address of the client, for the log.
func callerAttrs(ctx context.Context) (attrs []slog.Attr) {
	if p, ok := peer.FromContext(ctx); ok {
		attrs = append(attrs, slog.String("remote", p.Addr.String()))
	}
	// The JSON gateway sets this header to its client's address. Any client can set it too, so it is not
	// reliable.
	if via := metadata.ValueFromIncomingContext(ctx, "x-forwarded-for"); len(via) > 0 {
		attrs = append(attrs, slog.String("forwarded_for", truncateForLog([]byte(via[0]))))
	}
	return attrs
}

// maxLoggedBytes is how many bytes of a key are logged.
const maxLoggedBytes = 256

func truncateForLog(key []byte) string { return string(key[:min(len(key), maxLoggedBytes)]) }
