package clustercmd

import (
	"fmt"
	"strings"

	"github.com/keelson-db/keelson/internal/cli/cmdline"
	"github.com/keelson-db/keelson/internal/pb/keelsonpb"
	"github.com/keelson-db/keelson/internal/state/quota"
)

// topHeldBack is a client that a limit holds back on one member.
type topHeldBack struct {
	Member string `json:"member"`
	*keelsonpb.HeldBack
}

// printHeldBack prints who was held back, and by which limit.
func printHeldBack(b *strings.Builder, list []topHeldBack) {
	if len(list) == 0 {
		return
	}
	w := cmdline.Table(b)
	fmt.Fprintln(w, "HELD BACK IN THE LAST MINUTE\tREQUESTS\tLIMIT")
	for _, h := range list {
		fmt.Fprintf(w, "%s (member %s)\t%d\t%s\n", clientName(h.Address, h.User), cmdline.Cell(h.Member), h.Requests,
			limitName(h.HeldBack))
	}
	_ = w.Flush() // a strings.Builder takes everything
	b.WriteString("\"keelson doctor\" says what to do.\n\n")
}

func limitName(h *keelsonpb.HeldBack) string {
	if h.MemoryPool != "" {
		return fmt.Sprintf("--memory-limit, for %s (waited %.1f s in all, %d refused, %d stalled)",
			cmdline.Cell(h.MemoryPool), h.WaitedSeconds, h.Refused, h.Dropped)
	}
	name, subject := cmdline.Cell(h.Limit), quota.Subject{Prefix: string(h.QuotaPrefix), User: h.QuotaUser}
	if subject != (quota.Subject{}) {
		name += " of " + subject.String()
	}
	if h.ReportOnly {
		name += " (only reported)"
	}
	return name
}
