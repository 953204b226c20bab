package backup

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/keelson-db/keelson/internal/base/ctxtime"
	"github.com/keelson-db/keelson/internal/state"
)

const (
	// MaxHeartbeatPause is the longest time between two objects of a backup whose cluster is idle, and minHeartbeatPause the
	// shortest. Between them, it is the time for which the cluster has been idle, divided by heartbeatRatio.
	MaxHeartbeatPause, minHeartbeatPause, heartbeatRatio = 10 * time.Second, 2 * time.Second, 4
	// keptHeartbeats is how many heartbeats stay in the store (count). A listing that runs while one is replaced finds the other.
	keptHeartbeats = 2
)

// heartbeat says that the cluster had committed nothing after the entry at pos at a time. Without one, a backup that has stopped
// looks like that of an idle cluster.
type heartbeat struct {
	pos  state.Position
	time time.Time
}

func (h heartbeat) name() string {
	return fmt.Sprintf("until/%016x-%x-%s", h.pos.Index, h.pos.Term, h.time.UTC().Format(timeFormat))
}

// parseHeartbeat parses the result of heartbeat.name. It returns false for any other name.
func parseHeartbeat(name string) (h heartbeat, ok bool) {
	ok = parseName(name, "until/%x-%x-", &h.time, &h.pos.Index, &h.pos.Term)
	return h, ok && h.name() == name
}

// idleUntil returns the last moment at which the entry at a position, which was written at a time, is known to have been the newest.
func (c *Catalog) idleUntil(pos state.Position, at time.Time) time.Time {
	for _, h := range c.heartbeats {
		if h.pos == pos {
			at = latest(at, h.time)
		}
	}
	return at
}

// lastHeartbeat returns the time of the last heartbeat; the zero time if there is none.
func (c *Catalog) lastHeartbeat() (at time.Time) {
	for _, h := range c.heartbeats {
		at = latest(at, h.time)
	}
	return at
}

// oldHeartbeats returns the names of the heartbeats that earlier writers have left, and of those from the future,
// which would vouch for a time that has not come yet.
func (c *Catalog) oldHeartbeats() (names []string) {
	kept := 0
	for _, h := range slices.Backward(c.heartbeats) {
		if kept == keptHeartbeats || inFuture(h.time, time.Now()) {
			names = append(names, h.name())
		} else {
			kept++
		}
	}
	return names
}

// runHeartbeats stores heartbeats while the cluster is idle, until the context is done.
func (w *writer) runHeartbeats(ctx context.Context) {
	var stored []string
	for wait := minHeartbeatPause; ctxtime.Sleep(ctx, wait); {
		w.mu.Lock()
		h, idle := heartbeat{w.end.pos, time.Now()}, time.Since(w.endSince)
		w.mu.Unlock()
		if idle < minHeartbeatPause {
			wait = minHeartbeatPause - idle
			continue
		}
		if wait = minHeartbeatPause; !w.isNewest(ctx, h.pos) {
			continue
		}
		w.remember(h.name())
		if err := createMarker(ctx, w.store, w.life.prefix()+h.name()); err != nil {
			w.a.warn(ctx, "the continuous backup cannot be written; it has everything, but the next change can be lost if this cluster is lost", err)
			continue
		}
		if stored = append(stored, h.name()); len(stored) > keptHeartbeats {
			_ = remove(ctx, w.store, w.life.prefix()+stored[0]) // otherwise tidy does
			stored = stored[1:]
		}
		if !w.bases.busy.Load() { // during a base, heartbeats keep other members from storing one too
			wait = min(max(idle/heartbeatRatio, minHeartbeatPause), MaxHeartbeatPause)
		}
	}
}

// isNewest reports whether the cluster, and not only this member, has nothing after a position.
func (w *writer) isNewest(ctx context.Context, pos state.Position) bool {
	ctx, cancel := context.WithTimeout(ctx, MaxLag)
	defer cancel()
	return w.a.o.Machine.Applied() == pos && w.a.o.Cluster.LinearizableReadNotify(ctx) == nil && w.a.o.Machine.Applied() == pos
}
