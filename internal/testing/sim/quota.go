package sim

import (
	"fmt"

	"google.golang.org/protobuf/proto"

	"github.com/keelson-db/keelson/internal/pb/keelsonpb"
)

// changeQuota sets or removes the quota of all keys or of a prefix within them. The limits are so low that clients
// reach them.
func (c *client) changeQuota(call *call) {
	s := c.sim
	r := &keelsonpb.SetQuotaRequest{Prefix: c.key()[:1+s.rand.IntN(2)], Remove: s.happens(0.2)}
	if !r.Remove {
		keys := 1 + s.rand.Int64N(int64(len(r.Prefix)%2*s.setting.keys+2))
		r.MaxKeys, r.MaxBytes = proto.Int64(keys), proto.Int64(keys*(5+s.rand.Int64N(5)))
	}
	c.write(call, fmt.Sprintf("quota %s: %d keys, %d bytes", r.Prefix, r.GetMaxKeys(), r.GetMaxBytes()), r)
}
