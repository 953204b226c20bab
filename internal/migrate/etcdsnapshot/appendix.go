package etcdsnapshot

import (
	"github.com/keelson-db/keelson/internal/migrate/etcddir"
	"github.com/keelson-db/keelson/internal/state/quota"
)

// Appendix returns what follows the file in a backup snapshot: the quotas, for which etcd's database has no place.
func (f *File) Appendix() ([]byte, error) {
	quotas, err := f.state.Quotas()
	return etcddir.EncodeAppendix(quota.Encode(quotas)), err
}
