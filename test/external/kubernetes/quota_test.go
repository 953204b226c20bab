package kubernetes

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/keelson-db/keelson/internal/pb/keelsonpb"
	"github.com/keelson-db/keelson/test/harness"
)

// TestRateAndFullQuota runs an API server whose clients exceed the rates of its prefix, and then fill a quota. No
// request is repeated, so each must succeed the first time.
func TestRateAndFullQuota(t *testing.T) {
	if !*installed {
		t.Skip("NOT TESTED HERE: Kubernetes; run the tests with: make kubernetes")
	}
	const objects, perSecond = 60, 5
	store := harness.StartCluster(t, harness.ClusterConfig{Size: 1, TLS: true})
	k, conn := startAPIServer(t, store), store.Members[0].Conn(t)
	k.eventually("the namespace exists", func() error {
		return k.call(http.MethodGet, "/api/v1/namespaces/default", nil, nil)
	})
	setQuota := func(r *keelsonpb.SetQuotaRequest) {
		if _, err := keelsonpb.NewQuotasClient(conn).Set(t.Context(), r); err != nil {
			t.Fatal(err)
		}
	}
	rate := new(int64(perSecond))
	setQuota(&keelsonpb.SetQuotaRequest{Prefix: []byte("/registry/"), MaxReads: rate, MaxWrites: rate})
	setQuota(&keelsonpb.SetQuotaRequest{Prefix: []byte("/registry/configmaps/default/"), MaxKeys: new(int64(objects))})
	path := func(i int) string { return configMaps + "/" + newConfigMap(i).Metadata.Name }
	create := func(i int) error { return k.call(http.MethodPost, configMaps, newConfigMap(i), nil) }

	k.forEach(objects, create)
	k.forEach(objects, func(i int) error {
		if err := k.call(http.MethodGet, "/readyz/etcd-readiness", nil, nil); err != nil {
			return fmt.Errorf("the health check: %w", err)
		}
		return k.call(http.MethodGet, path(i), nil, nil)
	})
	if err := create(objects); err == nil || !strings.Contains(err.Error(), "quota exceeded") {
		t.Errorf("an object beyond the quota: %v", err)
	}
	if got := len(k.list().Items); got != objects {
		t.Errorf("the list has %d objects", got)
	}
	k.forEach(objects/2, func(i int) error { return k.call(http.MethodDelete, path(i), nil, nil) })
	if err := create(objects); err != nil {
		t.Errorf("after the deletions: %v", err)
	}

	top, err := keelsonpb.NewUsageClient(conn).Top(t.Context(), new(keelsonpb.TopRequest))
	limits := map[string]bool{}
	for _, h := range top.GetHeldBack() {
		limits[h.Limit] = true
	}
	if err != nil || !limits["keys"] || !limits["reads"] && !limits["writes"] {
		t.Errorf("the API server has not met the limits: %v, %v", limits, err)
	}
	k.checkRunning()
}
