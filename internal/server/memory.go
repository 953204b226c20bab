package server

import (
	"context"
	"fmt"
	"time"

	"github.com/dustin/go-humanize"
	"github.com/prometheus/client_golang/prometheus"

	"github.com/keelson-db/keelson/internal/base/ctxtime"
	"github.com/keelson-db/keelson/internal/service/budget"
)

// memoryCheckInterval is how soon a member notices that its container was resized, or that its index is too large.
const memoryCheckInterval = 10 * time.Second

// followMemory keeps the budget at the memory limit. It warns when the index of keys, which cannot shrink, takes more
// than a quarter of the limit, and again whenever the index has grown by a quarter.
func (s *Server) followMemory(ctx context.Context) error {
	var limit budget.Limit
	var tolerated int64
	for range ctxtime.Rounds(ctx, memoryCheckInterval) {
		if now := budget.FindLimit(s.config.MemoryLimit); now != limit {
			limit, tolerated = now, now.Quarter()
			s.budget.SetLimit(limit)
			s.log.Info("limiting memory", "limit", limit.String(), "set-by-flag", s.config.MemoryLimit > 0)
		}
		stats := s.data.machine.KV().Stats()
		if stats.IndexBytes <= tolerated {
			continue
		}
		tolerated = stats.IndexBytes + stats.IndexBytes/4
		s.log.Warn("the index of keys is outgrowing the memory limit, which the member may then exceed",
			"keys", stats.Keys, "index", humanize.IBytes(uint64(stats.IndexBytes)), "limit", limit.String(),
			"hint", fmt.Sprintf("give the member more memory and set --memory-limit=%dMiB or more", 4*tolerated>>20))
	}
	return nil
}

// indexMetric lets "keelson doctor" compare the index with the limit.
func (s *Server) indexMetric() prometheus.Collector {
	kv := s.data.machine.KV()
	o := prometheus.GaugeOpts{Name: "keelson_memory_index_bytes", Help: "Memory of the index of keys."}
	return prometheus.NewGaugeFunc(o, func() float64 { return float64(kv.Stats().IndexBytes) })
}
