package console

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/keelson-db/keelson/test/harness"
)

// TestMembersReportTheirState asks a follower for the state of all members, also when one of them is gone.
func TestMembersReportTheirState(t *testing.T) {
	c := harness.StartCluster(t, harness.ClusterConfig{})
	put(t, c.Client(t), "a", "1")
	followers := c.Followers(t)
	check := func(want string) {
		t.Helper()
		harness.Eventually(t, 20*time.Second, "the members report their state", func() error {
			text, err := followers[0].Get("/keelson/members")
			if err != nil {
				return err
			}
			var out struct {
				Members []struct {
					Role, Error, Version string
					Revision             int64
				}
			}
			if err := json.Unmarshal([]byte(text), &out); err != nil {
				return err
			}
			var got []string
			for _, m := range out.Members {
				got = append(got, fmt.Sprint(m.Role, m.Error, m.Revision, m.Version != ""))
			}
			slices.Sort(got)
			if fmt.Sprint(got) != want {
				return fmt.Errorf("got %s, want %s", got, want)
			}
			return nil
		})
	}
	check("[follower2 true follower2 true leader2 true]")
	followers[1].Kill9(t)
	check("[follower2 true followerdoes not respond0 false leader2 true]")
}

// TestLoadNamesKeysAndTheirHistory overwrites a setting. The page of the cluster shows what its old versions take.
func TestLoadNamesKeysAndTheirHistory(t *testing.T) {
	findBrowser(t)
	n := harness.Start(t, harness.Options{})
	for range 3 {
		put(t, n.Client(t), "app/config", strings.Repeat("x", 5000))
	}
	p := openPage(t, n.URL())
	p.press("Cluster")
	p.await(`[...document.querySelectorAll("tr")].some((row) => /^app\/.*\t(9\.[89]|10\.0) KiB$/.test(row.innerText))`)
}
