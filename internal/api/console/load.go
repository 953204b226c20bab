package console

import (
	"context"
	"net/http"
	"sync"
	"time"

	"github.com/keelson-db/keelson/internal/pb/keelsonpb"
)

const (
	// loadTimeout limits how long a member may take to report its load.
	loadTimeout = 2 * time.Second
	// loadRows is how many rows of each list a member reports. The page adds them up and shows fewer.
	loadRows = 50
)

// memberLoad is the load of a member, or why it is unknown.
type memberLoad struct {
	Name  string                 `json:"name"`
	Top   *keelsonpb.TopResponse `json:"top,omitempty"`
	Error string                 `json:"error,omitempty"`
}

// serveLoad answers root with the load of every member.
func (h *Handler) serveLoad(w http.ResponseWriter, r *http.Request, root bool) {
	if !root {
		http.Error(w, "only root may see the load", http.StatusForbidden)
		return
	}
	ctx, cancel := context.WithTimeout(r.Context(), loadTimeout)
	defer cancel()
	request := &keelsonpb.TopRequest{Depth: uint32(number(r, "depth")), Limit: loadRows}
	members, _ := h.options.Member.Members()
	all := make([]memberLoad, len(members))
	var group sync.WaitGroup
	for i, m := range members {
		group.Go(func() {
			top, err := h.options.Member.Load(ctx, m.ID, request)
			all[i] = memberLoad{Name: m.String(), Top: top}
			if err != nil {
				all[i] = memberLoad{Name: m.String(), Error: err.Error()}
			}
		})
	}
	group.Wait()
	writeJSON(w, all)
}
