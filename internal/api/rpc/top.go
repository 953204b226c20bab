package rpc

import (
	"context"

	"github.com/keelson-db/keelson/internal/api/apicodec"
	"github.com/keelson-db/keelson/internal/base/caller"
	"github.com/keelson-db/keelson/internal/pb/keelsonpb"
	"github.com/keelson-db/keelson/internal/service/meter"
	"github.com/keelson-db/keelson/internal/service/throttle"
	"github.com/keelson-db/keelson/internal/service/top"
)

// usageRecorder records a sample of the calls, and answers what causes the load.
type usageRecorder struct {
	access
	top.Sources
}

func newUsageRecorder(d Deps) *usageRecorder {
	rates := throttle.New(d.Machine.Quotas, &d.Budget.HeldBack)
	d.Metrics.Registry.Unregister(rates.Collector()) // that of earlier services with the same metrics
	d.Metrics.Registry.MustRegister(rates.Collector())
	return &usageRecorder{d.access(), top.Sources{
		Meter: meter.New(), Throttle: rates, HeldBack: &d.Budget.HeldBack,
		Hub: d.Hub, Members: d.Machine.Members(), Store: d.Machine.KV(),
	}}
}

// record records a unary call that has succeeded, if it belongs to the sample.
func (u *usageRecorder) record(ctx context.Context, in, out any) {
	if calls := u.Meter.Sample(); calls > 0 {
		u.Meter.Record(calls, u.client(ctx), top.Operations(in, out, apicodec.Size))
	}
}

// client returns the sender of a call.
func (u *usageRecorder) client(ctx context.Context) meter.Client {
	from := caller.FromContext(ctx)
	c := meter.Client{Address: from.Address, User: from.CertificateName}
	if view := u.view(); view.Enabled() {
		if by, err := u.identify(ctx, view); err == nil {
			c.User = by.User
		}
	}
	return c
}

// top answers a request for the load of this member.
func (u *usageRecorder) top(_ context.Context, r *keelsonpb.TopRequest) (*keelsonpb.TopResponse, error) {
	return u.Top(r), nil
}
