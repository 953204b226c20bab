package clustercmd

import (
	"testing"

	"github.com/keelson-db/keelson/internal/raft/catchup"
)

func TestDescribeCatchUp(t *testing.T) {
	for want, s := range map[string]catchup.Status{
		"fetching the state, 3.0 MiB to go, about 1m20s left":                    {Phase: catchup.Fetching, Left: 3 << 20, SecondsLeft: 80},
		"waiting for disk space to fetch the state":                              {Phase: catchup.Fetching, MissingBytes: 1},
		"fetching the state":                                                     {Phase: catchup.Fetching},
		"replaying the log, 7 entries behind, no estimate, as it is not gaining": {Phase: catchup.Replaying, Left: 7},
	} {
		if got := describeCatchUp(s); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
