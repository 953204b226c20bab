package peer

import (
	"crypto/x509"
	"errors"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/keelson-db/keelson/internal/base/metrics"
	"github.com/keelson-db/keelson/internal/raft/replica"
)

// refusalReason returns why this member has refused another one, as a label of metrics.Network.RefusedPeers. It returns
// "" for a failure that says nothing about the other member.
func refusalReason(err error) string {
	invalid, badCertificate := errors.AsType[x509.CertificateInvalidError](err)
	switch {
	case errors.Is(err, replica.ErrDiverged), errors.Is(err, replica.ErrOtherHistory):
		return metrics.RefusedDiverged
	case errors.Is(err, replica.ErrDataLost):
		return metrics.RefusedDataLost
	case errors.Is(err, errIncompatible):
		return metrics.RefusedRelease
	case badCertificate && invalid.Reason == x509.Expired:
		return metrics.RefusedCertificate
	}
	return ""
}

// recordRefusal publishes why this member has refused the other one. The reason stays until the two are connected,
// because a refused member usually stops and can then tell nobody. r may be nil.
func (r *remote) recordRefusal(err error) {
	reason := refusalReason(err)
	if r == nil || reason == "" {
		return
	}
	r.clearRefusal()
	r.mesh.o.Metrics.RefusedPeers.WithLabelValues(r.name, reason).Set(1)
}

func (r *remote) clearRefusal() {
	r.mesh.o.Metrics.RefusedPeers.DeletePartialMatch(prometheus.Labels{"Remote": r.name})
}
