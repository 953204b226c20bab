package peer

import (
	"context"
	"errors"
	"fmt"
	"net"
	"syscall"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/keelson-db/keelson/internal/base/notify"
	"github.com/keelson-db/keelson/internal/raft/peercodec"
	"github.com/keelson-db/keelson/internal/raft/replica"
)

const (
	// redialMin and redialMax are the limits of the pause between two attempts to connect, which doubles each
	// time. The first attempt after a connection has broken is made at once.
	redialMin = 5 * time.Millisecond
	redialMax = 500 * time.Millisecond
	// refusedPause is the pause after a member has refused the connection.
	refusedPause = time.Second
	// keepalivesPerTimeout is how many keepalive frames are sent per ReadTimeout (count).
	keepalivesPerTimeout = 5
	// writeStepBytes is the size of one write, to which WriteTimeout applies (bytes).
	writeStepBytes = 256 << 10
	// keptBufferBytes is the maximum size of a buffer that is kept for the next batch (bytes).
	keptBufferBytes = 1 << 20
)

// sender sends the messages of one lane to another member. It uses a connection that the other member has
// dialled, if there is one, and dials otherwise.
type sender struct {
	remote  *remote
	lane    replica.Lane
	outbox  Outbox
	queue   *queue        // frames other than raft messages
	wake    notify.Wakeup // holds a token if the pause before the next attempt is to be cut short
	encoder *peercodec.Encoder

	sent, lost prometheus.Counter

	// Owned by run: the URL of the last connection, and the IP address and port that it led to.
	lastURL, lastAddress string
}

func newSender(r *remote, lane replica.Lane) *sender {
	network := r.mesh.o.Metrics
	return &sender{
		remote: r, lane: lane, outbox: r.mesh.raft.Outbox(r.id, lane), queue: newQueue(), wake: notify.NewWakeup(),
		encoder: peercodec.NewEncoder(r.mesh.o.MaxFrameBytes),
		sent:    network.PeerSentBytes.WithLabelValues(r.name), lost: network.PeerSentFailures.WithLabelValues(r.name),
	}
}

// run keeps the lane connected until ctx is done.
func (s *sender) run(ctx context.Context) {
	pause := time.Duration(0)
	for ctx.Err() == nil {
		l, err := s.connect(ctx)
		if errors.Is(err, errNoPeerURL) {
			s.wait(ctx, redialMax)
			continue
		}
		if err == nil {
			began := time.Now()
			if err = s.serve(ctx, l); time.Since(began) > redialMax {
				pause = 0
			}
		} else if s.lastAddress = ""; ctx.Err() == nil {
			s.lost.Inc() // alerts on members that are down use this metric
		}
		if ctx.Err() != nil {
			return
		}
		var no *refusal
		refused := errors.As(err, &no)
		s.remote.setEtcd(refused && no.etcd)
		switch {
		case refused:
			s.remote.handleRefusal(no)
			pause = max(pause, refusedPause)
		case errors.Is(err, syscall.ECONNREFUSED):
			s.remote.addressesRefuse()
		}
		s.remote.recordRefusal(err)
		s.logFailure(err)
		if pause > 0 && !s.wait(ctx, jitter(pause)) {
			return
		}
		pause = min(max(2*pause, redialMin), redialMax)
	}
}

// connect returns a connection that the other member has dialled, or dials it.
func (s *sender) connect(ctx context.Context) (*laneConn, error) {
	search, stop := context.WithCancel(ctx)
	defer stop()
	l := s.remote.acceptedConn(s.lane, stop)
	if l != nil {
		return l, nil
	}
	l, err := s.dialMember(ctx, search)
	if err == nil {
		s.remote.running.Go(func() { s.remote.serveConn(s.lane, l) })
		return l, nil
	}
	if l = s.remote.acceptedConn(s.lane, nil); l != nil {
		return l, nil
	}
	return nil, err
}

// wait waits for d, or less if wake receives a token. It returns false if ctx is done.
func (s *sender) wait(ctx context.Context, d time.Duration) bool {
	timer := time.NewTimer(d)
	defer timer.Stop()
	for {
		select {
		case <-ctx.Done():
			return false
		case <-s.wake:
			timer.Reset(min(d, redialMin)) // not at once, so that two members do not keep triggering each other
		case <-timer.C:
			return true
		}
	}
}

// logFailure logs a connection problem. The same problem is logged only once per minute, for both lanes
// together.
func (s *sender) logFailure(err error) {
	if missed, ok := s.remote.dialLog.allow(errorKey(err)); ok {
		s.remote.mesh.o.Log.Warn("no connection to a member: trying again", "member", s.remote.name, "lane", laneNames[s.lane],
			"error", err.Error(), "not-logged-before", missed)
	}
}

// errorKey returns the text of an error without port numbers, which differ each time.
func errorKey(err error) string {
	if op := (*net.OpError)(nil); errors.As(err, &op) {
		return op.Op + " " + op.Err.Error()
	}
	return err.Error()
}

// serve sends messages until the connection breaks or ctx is done.
func (s *sender) serve(ctx context.Context, l *laneConn) error {
	conn := l.conn
	defer func() {
		_ = conn.Close()
		<-l.ended
	}()
	// This also ends a write that is blocked by a slow reader.
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
	s.queue.open()
	s.outbox.Open()
	s.remote.senderConnected(s.lane)
	defer func() {
		s.outbox.Close()
		s.queue.close()
		s.remote.senderDisconnected(s.lane)
	}()
	beat := time.NewTicker(s.remote.mesh.o.ReadTimeout / keepalivesPerTimeout)
	defer beat.Stop()
	for {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-l.ended:
			return fmt.Errorf("the connection broke: %w", l.err)
		case <-beat.C:
			s.queueKeepalive()
		case <-s.outbox.Ready():
		case <-s.queue.ready:
		}
		if err := s.send(conn); err != nil {
			return err
		}
	}
}

// queueKeepalive queues a keepalive frame, so that a broken connection can be distinguished from an idle one.
func (s *sender) queueKeepalive() {
	if s.lane == replica.Urgent {
		s.queue.put(peercodec.Ping, s.remote.mesh.pingBody())
		return
	}
	s.queue.put(peercodec.KeepAlive, nil)
}

// send writes all waiting messages, if possible with a single write.
func (s *sender) send(conn net.Conn) error {
	encoder := s.encoder
	encoder.Reset(s.queue.take(encoder.Finish()))
	messages := s.outbox.Take()
	written := 0 // messages that were written or cannot be sent
	for i, m := range messages {
		if err := encoder.Encode(m); err != nil {
			s.lost.Inc()
			s.remote.mesh.o.Log.Error("a message to a member was not sent", "member", s.remote.name, "error", err.Error())
		}
		if encoder.Len() >= keptBufferBytes {
			if err := s.flush(conn); err != nil {
				s.lost.Add(float64(len(messages) - written))
				return err
			}
			written = i + 1
		}
	}
	if err := s.flush(conn); err != nil {
		s.lost.Add(float64(len(messages) - written))
		return err
	}
	return nil
}

// flush writes the encoded frames.
func (s *sender) flush(conn net.Conn) error {
	b := s.encoder.Finish()
	if cap(b) <= 2*keptBufferBytes {
		defer s.encoder.Reset(b[:0])
	}
	s.sent.Add(float64(len(b)))
	for len(b) > 0 {
		if err := conn.SetWriteDeadline(time.Now().Add(s.remote.mesh.o.WriteTimeout)); err != nil {
			return fmt.Errorf("set the write deadline: %w", err)
		}
		n, err := conn.Write(b[:min(len(b), writeStepBytes)])
		if err != nil {
			return fmt.Errorf("write to a member: %w", err)
		}
		b = b[n:]
	}
	return nil
}
