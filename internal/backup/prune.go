package backup

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/keelson-db/keelson/internal/storage/blob"
)

// Objects returns all objects of the backup.
func (c *Catalog) Objects(ctx context.Context, store blob.Store) ([]blob.Object, error) {
	return store.List(ctx, c.prefix(), "")
}

// Unneeded returns the objects that a retention does not need. Ages count up to the end of the backup at most, so
// that a wrong clock on this machine does not make everything old.
func (c *Catalog) Unneeded(ctx context.Context, store blob.Store, r Retention) ([]blob.Object, error) {
	now := slices.MinFunc([]time.Time{time.Now(), c.Until()}, time.Time.Compare)
	names := c.expired(r, func(time.Duration) time.Time { return now })
	all, err := c.Objects(ctx, store)
	return slices.DeleteFunc(all, func(o blob.Object) bool {
		return !slices.Contains(names, strings.TrimPrefix(o.Name, c.prefix()))
	}), err
}
