package datastore

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/keelson-db/keelson/test/harness"
)

// TestQuota fills a prefix through one server. It is full for the other, for one that starts from the database alone, and above
// a database that is restored from a snapshot file.
func TestQuota(t *testing.T) {
	t.Parallel()
	for _, kind := range []string{harness.SQLite, harness.PostgreSQL} {
		t.Run(kind, func(t *testing.T) {
			t.Parallel()
			checkFull := func(m *harness.Member) {
				t.Helper()
				if _, err := m.Client(t).Put(harness.Ctx(t), "/a/2", "v"); err == nil || !strings.Contains(err.Error(), `prefix "/a/" holds 1 of at most 1 keys`) {
					t.Fatalf("a put into the full prefix: %v", err)
				}
			}
			c := servers(t, harness.NewDatastore(t, kind))
			first, second := c.Members[0], c.Members[1]
			harness.Eventually(t, harness.SettleTimeout, "the feature level allows quotas", func() error {
				r := harness.Run(t, harness.SettleTimeout, "", nil, harness.Programs(t).Server, "quota", "set", "/a/", "--keys", "1", "--endpoints", first.URL())
				if r.Code != 0 {
					return errors.New(r.Err)
				}
				return nil
			})
			keelson(t, "put", "/a/1", "v", "--endpoints", first.URL())
			checkFull(second)
			second.Kill9(t)
			if err := os.RemoveAll(second.Dir); err != nil {
				t.Fatal(err)
			}
			c.Start(t, second)
			checkFull(second)

			file, url := filepath.Join(t.TempDir(), "snapshot.db"), harness.NewDatastore(t, kind)
			keelson(t, "backup", "now", file, "--endpoints", second.URL())
			keelson(t, "restore", file, "--datastore", url)
			checkFull(servers(t, url).Members[0])
		})
	}
}
