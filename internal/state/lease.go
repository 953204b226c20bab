package state

import (
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/keelson-db/keelson/internal/state/command"
	"github.com/keelson-db/keelson/internal/state/lease"
)

func (m *Machine) grant(r *pb.LeaseGrantRequest) (*pb.LeaseGrantResponse, error) {
	if err := m.leases.Grant(m.batch, lease.Lease{ID: lease.ID(r.ID), TTL: r.TTL}); err != nil {
		return nil, err
	}
	m.counts.LeasesGranted++
	return &pb.LeaseGrantResponse{ID: r.ID, TTL: r.TTL}, nil
}

// revoke ends leases. Each lease and its keys are deleted in one revision. If a client revokes leases, all
// must exist, otherwise none is revoked. Expired leases may have been revoked or renewed meanwhile and are skipped.
func (m *Machine) revoke(r *command.LeaseRevoke) error {
	if !r.Expired {
		for _, id := range r.IDs {
			if _, ok := m.leases.Get(lease.ID(id)); !ok {
				return lease.ErrNotFound
			}
		}
	}
	for i, id := range r.IDs {
		if l, ok := m.leases.Get(lease.ID(id)); !ok || r.Renewals != nil && r.Renewals[i] != l.Renewals {
			continue
		}
		tx := m.writer.NewTx()
		for _, key := range m.leases.Keys(lease.ID(id)) {
			if err := m.chargeDelete(tx, []byte(key), nil); err != nil {
				return err
			}
			tx.Delete([]byte(key), nil)
			m.counts.Deletes++
		}
		tx.End()
		if err := m.leases.Revoke(m.batch, lease.ID(id)); err != nil {
			return err
		}
		m.counts.LeasesRevoked++
	}
	return nil
}
