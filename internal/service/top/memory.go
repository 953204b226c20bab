package top

import (
	"github.com/keelson-db/keelson/internal/base/budget"
	"github.com/keelson-db/keelson/internal/pb/keelsonpb"
)

// heldBackByMemory returns a row for each client that a pool holds back. A nil budget holds nobody back.
func heldBackByMemory(b *budget.Budget) (rows []*keelsonpb.HeldBack) {
	if b == nil {
		return nil
	}
	for _, pool := range b.Status() {
		for _, h := range pool.HeldBack {
			rows = append(rows, &keelsonpb.HeldBack{
				Address: h.Address, User: h.User, Limit: "memory", Requests: h.Delayed + h.Refused + h.Dropped,
				MemoryPool: pool.Name, Refused: h.Refused, Dropped: h.Dropped, WaitedSeconds: h.Waited.Seconds(),
			})
		}
	}
	return rows
}
