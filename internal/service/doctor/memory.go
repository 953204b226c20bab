package doctor

import (
	"fmt"

	"github.com/dustin/go-humanize"

	"github.com/keelson-db/keelson/internal/pb/keelsonpb"
)

// longWaitSeconds is how long the requests of one client may wait for memory in all before that is more than a burst.
const longWaitSeconds = 10

// checkMemory finds the members on which clients wait for memory, or are refused for lack of it, and those whose
// index is too large.
func checkMemory(f *Facts) (found []Finding) {
	for _, m := range f.Members {
		found = append(found, checkIndex(m)...)
		for _, pool := range []struct{ name, work, advice string }{
			{"requests", "large writes", "Have the client send fewer large writes at once."},
			{"reads", "reads", "Have the client read in pages, run fewer lists at once, or watch instead of listing again."},
			{"watches", "watchers that catch up", "Have the client read its watches promptly, and start them at a recent revision."},
			{"calls", "open streams and watchers", "Have the client close the streams and watches that it does not need."},
			{"snapshots", "snapshots", "Have the client download fewer snapshots at once."},
		} {
			clients := heldBack([]*Member{m}, func(h *keelsonpb.HeldBack) bool { return h.MemoryPool == pool.name })
			refused, dropped, waited := memoryPressure(m, pool.name)
			if clients == "" && refused+dropped+waited == 0 {
				continue
			}
			one := Finding{
				ID: "memory-limited", Severity: Note, Certainty: Certain, Members: names([]*Member{m}),
				Happened: fmt.Sprintf("On %s, the memory for %s was used up in the last minute.", m, pool.work),
				Meaning:  "The clients that cause the load wait or are refused. Small requests of others, such as lease renewals, are not affected.",
				Advice:   pool.advice + " If the load is as intended, spread the clients over the members, or give the member more memory and raise --memory-limit",
				Command:  "keelson top",
			}
			if m.Last != nil {
				one.Advice += fmt.Sprintf(" (now %s)", humanize.IBytes(uint64(m.Last.value("keelson_memory_limit_bytes", ""))))
			}
			one.Advice += "."
			if clients != "" {
				one.Happened += " It held back " + clients + "."
			}
			if refused+dropped > 0 {
				one.Happened += fmt.Sprintf(" Refused: %.0f. Ended because the client had stalled: %.0f.", refused, dropped)
			}
			if refused+dropped > 0 || waited >= longWaitSeconds {
				one.Severity = Warning
			}
			found = append(found, one)
		}
	}
	return found
}

// checkIndex finds an index of keys that takes more than a quarter of the member's memory limit.
func checkIndex(m *Member) []Finding {
	if m.Last == nil {
		return nil
	}
	index := uint64(m.Last.value("keelson_memory_index_bytes", ""))
	limit := uint64(m.Last.value("keelson_memory_limit_bytes", ""))
	if 4*index <= limit {
		return nil
	}
	return []Finding{{
		ID: "index-too-large", Severity: Warning, Certainty: Certain, Members: names([]*Member{m}),
		Happened: fmt.Sprintf("On %s, the index of keys takes %s, more than a quarter of the memory limit of %s.",
			m, humanize.IBytes(index), humanize.IBytes(limit)),
		Meaning: "The index cannot wait or shrink, so under load the member may exceed its limit and be killed.",
		Advice:  fmt.Sprintf("Delete keys, or give the member more memory and set --memory-limit=%dMiB.", 5*index>>20),
	}}
}

// memoryPressure returns how many calls a pool has refused and dropped, and the longest that a client has waited (seconds). If
// the clients are hidden, it returns what all of them have met between the two samples of the metrics.
func memoryPressure(m *Member, pool string) (refused, dropped, waited float64) {
	if m.Top == nil && m.First != nil && m.Last != nil {
		growth := func(name string) float64 { return max(m.Last.value(name, pool)-m.First.value(name, pool), 0) }
		return growth("keelson_memory_refused_total"), growth("keelson_memory_dropped_total"), growth("keelson_memory_wait_seconds_total")
	}
	for _, h := range m.Top.GetHeldBack() {
		if h.MemoryPool == pool {
			refused, dropped, waited = refused+float64(h.Refused), dropped+float64(h.Dropped), max(waited, h.WaitedSeconds)
		}
	}
	return refused, dropped, waited
}
