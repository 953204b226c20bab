package peer

import (
	"encoding/binary"
	"fmt"
	"time"

	"github.com/keelson-db/keelson/internal/raft/peercodec"
	"github.com/keelson-db/keelson/internal/raft/replica"
)

const (
	// pingBytes and pongBytes are the sizes of the bodies of a ping and a pong (bytes).
	pingBytes = 8
	pongBytes = 16
	// maxClockDifference is the difference between two members' clocks above which a warning is logged.
	maxClockDifference = time.Second
)

// pingBody returns the body of a ping: the time since the start of this member, on its monotonic clock.
func (m *Mesh) pingBody() []byte {
	return binary.LittleEndian.AppendUint64(nil, uint64(time.Since(m.start)))
}

// handleControl handles a frame that is not a raft message.
func (r *remote) handleControl(k peercodec.Kind, body []byte) error {
	switch {
	case k == peercodec.Request:
		return r.handleRequest(body)
	case k == peercodec.Response:
		return r.handleResponse(body)
	case k == peercodec.Ping && len(body) == pingBytes:
		r.senders[replica.Urgent].queue.put(peercodec.Pong, binary.LittleEndian.AppendUint64(body[:pingBytes:pingBytes], uint64(time.Now().UnixNano())))
	case k == peercodec.Pong && len(body) == pongBytes:
		r.recordRoundTrip(body)
	default:
		return fmt.Errorf("%w: kind %d of %d bytes", peercodec.ErrMalformed, k, len(body))
	}
	return nil
}

// recordRoundTrip records the round-trip time of a ping and compares the clocks of the two members.
func (r *remote) recordRoundTrip(pong []byte) {
	sent := time.Duration(binary.LittleEndian.Uint64(pong))
	took := time.Since(r.mesh.start) - sent
	if sent < 0 || took < 0 || took > time.Minute {
		return // not the answer to a ping of this process
	}
	r.roundTrip.Observe(took.Seconds())
	theirs := time.Unix(0, int64(binary.LittleEndian.Uint64(pong[pingBytes:])))
	difference := time.Since(theirs) - took/2
	r.clockBehind.Store(int64(difference))
	if difference.Abs() <= maxClockDifference+took/2 {
		return
	}
	if _, ok := r.clockLog.allow("clock"); ok {
		r.mesh.o.Log.Warn("the clocks of two members differ, and so do the times in their logs", "member", r.name,
			"difference", difference.String(), "hint", "synchronize the clocks of the machines, for example with NTP")
	}
}

// Clocks returns the present time by the clock of each other member, as of its last answer to a ping.
func (m *Mesh) Clocks() (all []time.Time) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, r := range m.remotes {
		all = append(all, time.Now().Add(-time.Duration(r.clockBehind.Load())))
	}
	return all
}
