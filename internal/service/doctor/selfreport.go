package doctor

import (
	"bytes"
	"compress/gzip"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strings"

	dto "github.com/prometheus/client_model/go"
	"github.com/prometheus/common/expfmt"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/keelson-db/keelson/internal/pb/keelsonpb"
)

// SelfReport is what a member tells another one about itself: the facts for which Gather asks its client port.
type SelfReport struct {
	Status  *pb.StatusResponse        `json:"status"`
	Version string                    `json:"version"`
	Backups []*keelsonpb.BackupStatus `json:"backups,omitempty"`
	// Replica is set for a read replica. JSON drops the fields that Keelson adds to Status.
	Replica *keelsonpb.ReplicaStatus `json:"read_replica,omitempty"`
	// CatchUp is set while the member catches up.
	CatchUp *keelsonpb.CatchUpStatus `json:"catching_up,omitempty"`
	// Metrics are in the text format of Prometheus; empty if the member's release does not send them.
	Metrics      string                 `json:"metrics,omitempty"`
	Top          *keelsonpb.TopResponse `json:"top,omitempty"`
	Certificates []Certificate          `json:"certificates,omitempty"`
}

// SetMetrics stores metrics in the report, without those of gRPC's methods, which are many and which no rule reads.
func (r *SelfReport) SetMetrics(families []*dto.MetricFamily) error {
	var text strings.Builder
	for _, f := range families {
		if strings.HasPrefix(f.GetName(), "grpc_") {
			continue
		}
		if _, err := expfmt.MetricFamilyToText(&text, &dto.MetricFamily{Name: f.Name, Type: f.Type, Metric: f.Metric}); err != nil {
			return fmt.Errorf("write the metrics: %w", err)
		}
	}
	r.Metrics = text.String()
	return nil
}

// Encode returns the report as compressed JSON. It leaves out the load, whose keys can have any length, if the result would
// have more than maxBytes.
func (r SelfReport) Encode(maxBytes int) ([]byte, error) {
	r.Replica, r.CatchUp = keelsonpb.ReplicaOf(r.Status), keelsonpb.CatchUpOf(r.Status)
	var body bytes.Buffer
	compressed := gzip.NewWriter(&body)
	if err := errors.Join(json.NewEncoder(compressed).Encode(r), compressed.Close()); err != nil {
		return nil, fmt.Errorf("encode the report of this member: %w", err)
	}
	if body.Len() > maxBytes && r.Top != nil {
		r.Top = nil
		return r.Encode(maxBytes)
	}
	return body.Bytes(), nil
}

// DecodeSelfReport reads the result of Encode.
func DecodeSelfReport(body []byte) (r SelfReport, err error) {
	compressed, err := gzip.NewReader(bytes.NewReader(body))
	if err == nil {
		err = json.NewDecoder(io.LimitReader(compressed, maxMetricsBytes)).Decode(&r)
	}
	if err == nil && r.Status == nil {
		err = errors.New("it has no status")
	}
	if err != nil {
		return r, fmt.Errorf("read the report of a member: %w", err)
	}
	keelsonpb.AttachReplica(r.Status, r.Replica)
	if r.CatchUp != nil {
		keelsonpb.AttachCatchUp(r.Status, r.CatchUp)
	}
	return r, nil
}
