package config

import (
	"fmt"
	"strings"

	"github.com/keelson-db/keelson/internal/base/units"
	"github.com/keelson-db/keelson/internal/state/archive"
)

// defaultHistoryRetention keeps a week. Nothing is kept of two kinds of objects that Kubernetes rewrites all the time and that
// nobody edits: leases, which are heartbeats, and events, which are a log themselves.
const defaultHistoryRetention = "7d,/registry/leases/=0,/registry/events/=0"

// readHistory fills the settings of the archive.
func (c *Config) readHistory(retention string, maxBytes uint) error {
	c.History = archive.Policy{MaxBytes: int64(maxBytes)}
	seen := map[string]bool{}
	for _, text := range strings.Split(retention, ",") {
		if text == "" {
			continue
		}
		prefix, value := "", text
		if i := strings.LastIndexByte(text, '='); i >= 0 {
			prefix, value = text[:i], text[i+1:]
		}
		kept, err := units.Duration(value, 0)
		if err != nil {
			return fmt.Errorf("--history-retention=%s: %q is not a time: use 7d, 12h or 0, or PREFIX=TIME for the keys with a prefix", retention, value)
		}
		if seen[prefix] {
			return fmt.Errorf("--history-retention=%s: the prefix %q has two times: leave out one", retention, prefix)
		}
		seen[prefix] = true
		c.History.Retentions = append(c.History.Retentions, archive.Retention{Prefix: prefix, Keep: kept.Milliseconds()})
	}
	return nil
}
