package state

import (
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/keelson-db/keelson/internal/pb/keelsonpb"
	"github.com/keelson-db/keelson/internal/state/mvcc"
	"github.com/keelson-db/keelson/internal/state/quota"
)

// Quotas returns the quotas that are applied and visible.
func (m *Machine) Quotas() *quota.View { return m.quotas.View() }

// Quotas reads the quotas.
func (v *View) Quotas() ([]quota.Quota, error) { return quota.Read(v.reader) }

// setQuota changes a quota. A small prefix is counted at once.
func (m *Machine) setQuota(r *keelsonpb.SetQuotaRequest) error {
	if err := m.quotas.Set(m.batch, r); err != nil {
		return err
	}
	return m.countQuota()
}

func (m *Machine) countQuota() error {
	tx := m.writer.NewTx()
	defer tx.End()
	return m.quotas.Count(tx, m.latestTime)
}

// chargePut charges a put to the quotas, or refuses it. A charge cannot be undone, so this must be the last check
// before the first write. The same applies to chargeDelete and chargeTxn.
func (m *Machine) chargePut(tx *mvcc.Tx, r *pb.PutRequest) error {
	if m.quotas.Empty() {
		return nil
	}
	c := m.quotas.Begin(tx)
	c.Put(r)
	return c.Charge(m.latestTime)
}

func (m *Machine) chargeDelete(tx *mvcc.Tx, key, end []byte) error {
	if m.quotas.Empty() {
		return nil
	}
	c := m.quotas.Begin(tx)
	c.Delete(key, end)
	return c.Charge(m.latestTime)
}

func (m *Machine) chargeTxn(tx *mvcc.Tx, p txnPath) error {
	if m.quotas.Empty() {
		return nil
	}
	c := m.quotas.Begin(tx)
	p.addTo(c)
	return c.Charge(m.latestTime)
}

// addTo adds the writes of the path to a change, in their order.
func (p txnPath) addTo(c *quota.Change) {
	nested := p.nested
	for _, op := range p.ops {
		switch r := op.Request.(type) {
		case *pb.RequestOp_RequestPut:
			c.Put(r.RequestPut)
		case *pb.RequestOp_RequestDeleteRange:
			c.Delete(r.RequestDeleteRange.Key, r.RequestDeleteRange.RangeEnd)
		case *pb.RequestOp_RequestTxn:
			nested[0].addTo(c)
			nested = nested[1:]
		}
	}
}
