package meter

import (
	"maps"
	"sync"
	"time"

	"github.com/keelson-db/keelson/internal/pb/keelsonpb"
)

const (
	// HeldBackTime is how long a client is reported after it was last held back.
	HeldBackTime = time.Minute
	// maxHeldBack bounds the pairs of a client and a cause (count). Further clients count as one without a name.
	maxHeldBack = 512
)

// Cause is the limit that has held a client back. Its fields are those of keelsonpb.HeldBack.
type Cause struct {
	Limit, Pool            string
	QuotaPrefix, QuotaUser string
	ReportOnly             bool
}

// Counts say how many requests were held back, and what became of them.
type Counts struct {
	Requests, Refused, Dropped int64
	Waited                     time.Duration
}

// HeldBack remembers which clients have met the memory limit or a quota. The zero value is empty. It is safe for
// concurrent use.
type HeldBack struct {
	mu   sync.Mutex
	rows map[heldBackKey]heldBackRow
}

type heldBackKey struct {
	Client
	Cause
}

type heldBackRow struct {
	Counts
	last time.Time
}

func expired(_ heldBackKey, row heldBackRow) bool { return time.Since(row.last) > HeldBackTime }

// Record adds to the counts of a client. They start anew if it was not held back for HeldBackTime.
func (h *HeldBack) Record(c Client, why Cause, more Counts) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.rows == nil {
		h.rows = map[heldBackKey]heldBackRow{}
	}
	key := heldBackKey{c, why}
	if expired(key, h.rows[key]) {
		maps.DeleteFunc(h.rows, expired)
		if len(h.rows) >= maxHeldBack {
			key.Client = Client{}
		}
	}
	row := h.rows[key]
	row.Requests += more.Requests
	row.Refused += more.Refused
	row.Dropped += more.Dropped
	row.Waited += more.Waited
	row.last = time.Now()
	h.rows[key] = row
}

// List returns the clients that were held back within HeldBackTime, in no order.
func (h *HeldBack) List() (list []*keelsonpb.HeldBack) {
	h.mu.Lock()
	defer h.mu.Unlock()
	maps.DeleteFunc(h.rows, expired)
	for key, row := range h.rows {
		list = append(list, &keelsonpb.HeldBack{
			Address: key.Address, User: key.User, Limit: key.Limit, MemoryPool: key.Pool,
			QuotaPrefix: []byte(key.QuotaPrefix), QuotaUser: key.QuotaUser, ReportOnly: key.ReportOnly,
			Requests: row.Requests, Refused: row.Refused, Dropped: row.Dropped, WaitedSeconds: row.Waited.Seconds(),
		})
	}
	return list
}
