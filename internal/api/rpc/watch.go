package rpc

import (
	"context"
	"errors"
	"io"
	"slices"
	"sync"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/keelson-db/keelson/internal/api/admission"
	"github.com/keelson-db/keelson/internal/api/apicodec"
	"github.com/keelson-db/keelson/internal/api/grpchttp2"
	"github.com/keelson-db/keelson/internal/base/metrics"
	"github.com/keelson-db/keelson/internal/service/meter"
	"github.com/keelson-db/keelson/internal/service/watch"
	"github.com/keelson-db/keelson/internal/state/mvcc"
)

// watchServer implements the Watch service. Every call has two goroutines: the handler's, which sends, and
// one that receives and ends with the call.
type watchServer struct {
	pb.UnimplementedWatchServer
	headers
	access
	hub              *watch.Hub
	gate             *admission.Gate
	client           func(context.Context) meter.Client // returns the sender of a call
	progressInterval time.Duration                      // time between two progress notifications of an idle watcher
	fragmentBytes    int                                // size from which on a response is split, if its watcher allows fragments
	metrics          *metrics.Watch
	bursts           sync.Pool // of apicodec.Burst
	// sent counts the messages of bursts, which pass neither the codec nor the interceptor.
	sent func(messages, bytes int)
}

// Watch serves one stream of watchers until the client or the server ends it.
func (w *watchServer) Watch(stream pb.Watch_WatchServer) error {
	s := w.hub.NewStream(w.progressInterval)
	s.Client = w.client(stream.Context())
	defer s.Close() // also ends the receiver if it is waiting in WaitCapacity
	ctx, cancel := context.WithCancelCause(stream.Context())
	defer cancel(nil)
	s.Memory = w.gate.CatchUp(ctx)
	s.Tally = w.gate.Tally(ctx)
	authorizer := &watchAuthorizer{access: w.access, ctx: stream.Context(), stream: s}
	go func() {
		if err := receiveWatches(ctx, stream, s, authorizer); err != nil {
			cancel(err)
		}
	}()
	err := w.send(ctx, stream, s, authorizer)
	if ctx.Err() != nil { // then an error of send is only the consequence
		err = context.Cause(ctx)
		if ended := stream.Context().Err(); ended != nil && errors.Is(err, context.Canceled) {
			err = ended
		}
	}
	return watchStreamError(err)
}

// watchStreamError returns the status with which a stream ends.
func watchStreamError(err error) error {
	switch {
	case errors.Is(err, context.Canceled), status.Code(err) == codes.Canceled:
		return rpctypes.ErrGRPCWatchCanceled
	case errors.Is(err, watch.ErrStopped):
		return rpctypes.ErrGRPCStopped
	}
	return err
}

// receiveWatches handles the client's requests. A client that closes only its sending side still gets events.
func receiveWatches(ctx context.Context, stream pb.Watch_WatchServer, s *watch.Stream, authorizer *watchAuthorizer) error {
	for {
		req, err := stream.Recv()
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return err
		}
		if err := s.WaitCapacity(ctx); err != nil {
			return err
		}
		switch r := req.RequestUnion.(type) {
		case *pb.WatchRequest_CreateRequest:
			if r.CreateRequest != nil {
				authorizer.create(r.CreateRequest)
			}
		case *pb.WatchRequest_CancelRequest:
			if r.CancelRequest != nil {
				s.Cancel(r.CancelRequest.WatchId)
			}
		case *pb.WatchRequest_ProgressRequest:
			if r.ProgressRequest != nil {
				s.RequestProgress()
			}
		}
	}
}

func toCreateRequest(r *pb.WatchCreateRequest) watch.CreateRequest {
	return watch.CreateRequest{
		ID:             r.WatchId,
		Key:            r.Key,
		End:            r.RangeEnd,
		Start:          mvcc.Rev(r.StartRevision),
		NoPut:          slices.Contains(r.Filters, pb.WatchCreateRequest_NOPUT),
		NoDelete:       slices.Contains(r.Filters, pb.WatchCreateRequest_NODELETE),
		PrevKV:         r.PrevKv,
		ProgressNotify: r.ProgressNotify,
		Fragment:       r.Fragment,
	}
}

// send sends the responses of a stream. Only it calls Next and SendMsg.
func (w *watchServer) send(ctx context.Context, stream pb.Watch_WatchServer, s *watch.Stream, authorizer *watchAuthorizer) error {
	out := watchSender{stream: stream, fragmentBytes: w.fragmentBytes}
	out.burst = apicodec.Burst{Write: grpchttp2.MessageWriter(stream.Context()), Sent: w.sent, Pool: &w.bursts}
	out.encoder.SetMember(w.cluster, w.member)
	for {
		responses, err := s.Next(ctx)
		if err != nil {
			return err
		}
		if err := authorizer.recheck(); err != nil {
			return err
		}
		if len(responses) == 0 { // Next returned only because permissions must be checked
			continue
		}
		start := time.Now()
		out.encoder.SetTerm(w.term())
		if err := out.send(w.store, responses); err != nil {
			return err
		}
		w.observe(responses, time.Since(start))
	}
}

// watchSender encodes responses and sends them on a stream.
type watchSender struct {
	encoder       apicodec.WatchEncoder
	burst         apicodec.Burst
	stream        grpc.ServerStream
	fragmentBytes int
}

// send sends the responses that one call of Next returned. A single response goes through SendMsg, which is
// cheaper for one message.
func (s *watchSender) send(store *mvcc.Store, responses []*watch.Response) error {
	for _, r := range responses {
		if err := s.encoder.Load(store, r); err != nil {
			return err
		}
		for more := true; more; {
			var m apicodec.WatchMessage
			m, more = s.encoder.Next(s.fragmentBytes)
			if err := s.sendOne(m, len(responses) == 1); err != nil {
				return err
			}
		}
	}
	s.encoder.Unload()
	return s.burst.Flush()
}

func (s *watchSender) sendOne(m apicodec.WatchMessage, alone bool) error {
	if alone || !s.burst.Accepts(m.Size()) {
		if err := s.burst.Flush(); err != nil {
			return err
		}
		return s.stream.SendMsg(s.encoder.Message(m))
	}
	buf, err := s.burst.StartMessage(m.Size())
	if err == nil {
		*buf = s.encoder.AppendMessage(*buf, m)
	}
	return err
}

// observe counts responses that were sent together. Each kind of response among them gets one sample, the
// average time per response: a sample for each response would cost as much as sending it.
func (w *watchServer) observe(responses []*watch.Response, took time.Duration) {
	events, control, progress := 0, false, false
	for _, r := range responses {
		events += len(r.Events)
		control = control || r.Created || r.Canceled
		progress = progress || len(r.Events) == 0 && !r.Created && !r.Canceled
	}
	each := took.Seconds() / float64(len(responses))
	if events > 0 {
		w.metrics.Events.Add(uint64(events))
		w.metrics.StreamDuration.Observe(each)
		w.metrics.StreamDurationPerEvent.Observe(took.Seconds() / float64(events))
	}
	if control {
		w.metrics.ControlDuration.Observe(each)
	}
	if progress {
		w.metrics.ProgressDuration.Observe(each)
	}
}
