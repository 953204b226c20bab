package server

import (
	"context"
	"fmt"
	"time"

	"github.com/dustin/go-humanize"

	"github.com/keelson-db/keelson/internal/base/budget"
	"github.com/keelson-db/keelson/internal/base/ctxtime"
)

// indexCheckInterval is the time between two checks whether the index fits the memory limit.
const indexCheckInterval = 10 * time.Second

// watchIndexSize warns when the index of keys, which cannot shrink, takes more than its part of the memory limit, and again
// whenever it has grown by a quarter.
func (s *Server) watchIndexSize(ctx context.Context) error {
	tolerated := s.budget.Limit
	for ok := true; ok; ok = ctxtime.Sleep(ctx, indexCheckInterval) {
		stats := s.data.machine.KV().Stats()
		needed := budget.LimitForIndex(stats.IndexBytes)
		if needed <= tolerated {
			continue
		}
		tolerated = needed + needed/4
		s.log.Warn("the index of keys is outgrowing the memory limit, which the member may then exceed",
			"keys", stats.Keys, "index", humanize.IBytes(uint64(stats.IndexBytes)), "limit", humanize.IBytes(uint64(s.budget.Limit)),
			"hint", fmt.Sprintf("give the member more memory and set --memory-limit=%dMiB or more", tolerated>>20))
	}
	return nil
}
