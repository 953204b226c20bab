package check

import (
	"strings"

	"github.com/keelson-db/keelson/internal/pb/keelsonpb"
	"github.com/keelson-db/keelson/internal/state/command"
	"github.com/keelson-db/keelson/internal/state/quota"
)

// applyWithQuotas executes a command, and undoes it if it takes a prefix over its quota.
func (m *model) applyWithQuotas(op command.Op) (string, error) {
	rev := m.rev
	text, err := m.apply(op)
	if r, ok := op.(*keelsonpb.SetQuotaRequest); ok {
		return "", m.setQuota(r)
	}
	for prefix, limit := range m.quotas {
		before, after := m.held(prefix, rev), m.held(prefix, m.rev)
		if after.Bytes > max(before.Bytes, limit.Bytes) || after.Keys > max(before.Keys, limit.Keys) {
			for _, c := range m.changes[m.before:] {
				c.key.versions = c.key.versions[:len(c.key.versions)-1]
			}
			m.changes, m.rev = m.changes[:m.before], rev
			return "", quota.ErrExceeded
		}
	}
	return text, err
}

// setQuota executes a request that removes a quota or sets both of its limits.
func (m *model) setQuota(r *keelsonpb.SetQuotaRequest) error {
	prefix := string(r.Prefix)
	if !r.Remove {
		m.quotas[prefix] = quota.Amount{Bytes: r.GetMaxBytes(), Keys: r.GetMaxKeys()}
		return nil
	}
	if _, ok := m.quotas[prefix]; !ok {
		return quota.ErrNotFound
	}
	delete(m.quotas, prefix)
	return nil
}

// held returns what a prefix holds at a revision.
func (m *model) held(prefix string, rev int64) (a quota.Amount) {
	for _, k := range m.keys {
		if v, ok := k.at(rev); ok && strings.HasPrefix(k.name, prefix) {
			a.Bytes, a.Keys = a.Bytes+int64(len(k.name)+len(v.Value)), a.Keys+1
		}
	}
	return a
}
