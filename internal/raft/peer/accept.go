package peer

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/keelson-db/keelson/internal/raft/peercodec"
	"github.com/keelson-db/keelson/internal/raft/replica"
)

// serveStream accepts a lane that another member has dialled. It returns when the connection has ended.
func (m *Mesh) serveStream(w http.ResponseWriter, r *http.Request) {
	m.writeIdentity(w.Header())
	if r.Method != http.MethodGet {
		w.Header().Set("Allow", http.MethodGet)
		http.Error(w, "Method Not Allowed", http.StatusMethodNotAllowed)
		return
	}
	if cluster := r.Header.Get(headerCluster); cluster != hex(m.cluster) {
		m.logRejected(r, errClusterMismatch)
		refuse(w, errClusterMismatch)
		return
	}
	lane := slices.Index(laneNames[:], strings.TrimPrefix(r.URL.Path, streamPath))
	if lane < 0 {
		// A member that runs etcd requests other streams. It gets etcd's error text.
		m.logRejected(r, errIncompatible)
		refuse(w, errIncompatible)
		return
	}
	if r.Header.Get("Upgrade") != upgradeTo {
		w.Header().Set("Upgrade", upgradeTo)
		http.Error(w, "this path is for "+upgradeTo, http.StatusUpgradeRequired)
		return
	}
	g, err := readGreeting(r.Header)
	if err == nil {
		// A member that was removed learns it at any address, also if it takes this member for another one.
		err = cmp.Or(m.checkGreeting(&g), m.checkReceiver(r.Header))
	}
	if err != nil {
		m.remote(g.From).recordRefusal(err)
		m.logRejected(r, err)
		refuse(w, err)
		return
	}
	m.serveLane(w, replica.Lane(lane), g.From)
}

// logRejected logs a rejected connection with etcd's log message, which existing alerts match.
func (m *Mesh) logRejected(r *http.Request, err error) {
	from := fmt.Sprintf("%.20s", r.Header.Get(headerFrom))
	if missed, ok := m.rejectedLog.allow(from + err.Error()); ok {
		m.o.Log.Warn("rejected connection on peer endpoint", "member", from, "remote-addr", r.RemoteAddr, "error", err.Error(),
			"not-logged-before", missed)
	}
}

// acquireRemote returns the remote of a member whose connection is about to be served, and counts the connection in
// m.serving. The member table may not have the member yet. acquireRemote returns nil if this member is stopping or has too
// many connections to members that it does not know.
func (m *Mesh) acquireRemote(from uint64) *remote {
	m.mu.Lock()
	defer m.mu.Unlock()
	r := m.remotes[from]
	if r == nil {
		if m.remotes == nil || len(m.remotes) >= len(m.o.Members.List())+maxUnknownMembers {
			return nil
		}
		r = m.startRemote(from, nil)
	}
	m.serving.Add(1)
	return r
}

// serveLane switches the request's connection to a lane and reads it until it ends.
func (m *Mesh) serveLane(w http.ResponseWriter, lane replica.Lane, from uint64) {
	r := m.acquireRemote(from)
	if r == nil {
		refuse(w, replica.ErrUnknownMember)
		return
	}
	defer m.serving.Done()
	conn, buffered, err := http.NewResponseController(w).Hijack()
	if err != nil {
		m.o.Log.Error("could not take over the connection of a member", "member", r.name, "error", err.Error())
		http.Error(w, "lanes need HTTP/1.1", http.StatusHTTPVersionNotSupported)
		return
	}
	if err := m.sendGreeting(conn); err != nil {
		_ = conn.Close() // the first error is reported
		m.o.Log.Warn("could not send a greeting to a member", "member", r.name, "error", err.Error())
		return
	}
	if lane == requestLane {
		r.deliverReverse(conn)
		return
	}
	boundUnacked(socket(conn), unackedTimeout)
	came, _ := buffered.Reader.Peek(buffered.Reader.Buffered())
	r.serveConn(lane, newLaneConn(conn, "", came))
}

// sendGreeting sends this member's greeting with status 101.
func (m *Mesh) sendGreeting(conn net.Conn) error {
	header := make(http.Header)
	m.writeGreeting(header)
	header.Set("Connection", "Upgrade")
	header.Set("Upgrade", upgradeTo)
	var text strings.Builder
	text.WriteString("HTTP/1.1 101 Switching Protocols\r\n")
	if err := header.Write(&text); err != nil {
		return fmt.Errorf("write a greeting: %w", err)
	}
	text.WriteString("\r\n")
	if err := conn.SetDeadline(time.Now().Add(handshakeTimeout)); err != nil {
		return fmt.Errorf("set the deadline of the greeting: %w", err)
	}
	if _, err := io.WriteString(conn, text.String()); err != nil {
		return fmt.Errorf("send a greeting: %w", err)
	}
	return conn.SetWriteDeadline(time.Time{})
}

// read passes on the received frames until the connection breaks.
func (r *remote) read(lane replica.Lane, l *laneConn) error {
	m := r.mesh
	from, err := r.newFrameReader(l)
	if err != nil {
		return err
	}
	for {
		kind, body, err := from.Next()
		if err != nil {
			return err
		}
		r.received.Add(float64(peercodec.HeaderBytes + len(body)))
		switch kind {
		case peercodec.Messages:
			messages, err := peercodec.Decode(body, r.id, m.local)
			if err != nil {
				return err
			}
			m.raft.Receive(r.id, messages)
		case peercodec.KeepAlive:
		default:
			if lane != replica.Urgent {
				return fmt.Errorf("%w: kind %d on the lane for %s", peercodec.ErrMalformed, kind, laneNames[lane])
			}
			if err := r.handleControl(kind, body); err != nil {
				return err
			}
		}
	}
}

// logClosed logs why a connection from the member has ended, unless this member closed it.
func (r *remote) logClosed(lane replica.Lane, err error) {
	log := r.mesh.o.Log.With("member", r.name, "lane", laneNames[lane], "error", err.Error())
	switch {
	case errors.Is(err, peercodec.ErrMalformed):
		r.mesh.o.Metrics.PeerReceivedFailures.WithLabelValues(r.name).Inc()
		log.Error("closed the connection of a member: it sent invalid data")
	case errors.Is(err, os.ErrDeadlineExceeded) && r.mesh.o.Pauses.During(r.mesh.o.ReadTimeout) > r.mesh.o.ReadTimeout/2:
		log.Info("closed the connection of a member: it timed out while this process was paused")
	case errors.Is(err, os.ErrDeadlineExceeded):
		log.Warn("closed the connection of a member: it sent nothing for too long")
	case errors.Is(err, net.ErrClosed):
	default:
		log.Info("a member closed its connection")
	}
}
