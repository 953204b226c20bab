package backup

import (
	"crypto/rand"
	"encoding/json"
	"fmt"
	"path/filepath"
	"sync"
	"testing"

	"github.com/keelson-db/keelson/test/harness"
)

// TestEveryMomentUnderLoad writes so much that the member flushes its state and truncates its log several times, between two objects of the
// backup. Nothing may be missing.
func TestEveryMomentUnderLoad(t *testing.T) {
	t.Parallel()
	url := "file://" + filepath.ToSlash(t.TempDir())
	n := startBackup(t, url)
	client, ctx := n.Client(t), harness.CtxFor(t, 2*timeout)
	var group sync.WaitGroup
	for writer := range 8 {
		group.Go(func() {
			value := make([]byte, 256<<10)
			for i := range 75 { // 150 MiB in total
				rand.Read(value)
				if _, err := client.Put(ctx, fmt.Sprint(writer, " ", i%5), string(value)); err != nil {
					t.Error(err)
					return
				}
			}
		})
	}
	group.Wait()
	keelson := func(args ...string) harness.Result {
		t.Helper()
		r := harness.Run(t, 2*timeout, t.TempDir(), nil, harness.Programs(t).Server, append(args, "-o", "json")...)
		if r.Code != 0 {
			t.Fatalf("%q: exit code %d\n%s%s", args, r.Code, r.Out, r.Err)
		}
		return r
	}
	keelson("backup", "now", "--endpoints", n.URL())
	var verified struct {
		Revision int64
		Gaps     []struct{ From, To string }
	}
	r := keelson("backup", "verify", url)
	if err := json.Unmarshal([]byte(r.Out), &verified); err != nil || verified.Revision != 1+8*75 || len(verified.Gaps) != 0 {
		t.Errorf("%v in %s", err, r.Out)
	}
}
