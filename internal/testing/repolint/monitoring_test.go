package repolint

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/keelson-db/keelson/internal/base/metrics"
	"github.com/keelson-db/keelson/internal/service/budget"
	"github.com/keelson-db/keelson/internal/service/throttle"
)

var (
	// metricInExpression matches a metric of a member in an expression. Names of recorded series have colons.
	metricInExpression = regexp.MustCompile(`[\w:]*\b(?:etcd|grpc_server|keelson|os|process|go)_\w+`)
	// histogramSuffix matches what Prometheus appends to the name of a histogram.
	histogramSuffix = regexp.MustCompile(`_(bucket|sum|count)$`)
)

// exportedMetrics returns the names of all metrics of a member.
func exportedMetrics() map[string]bool {
	descriptions := make(chan *prometheus.Desc)
	go func() {
		defer close(descriptions)
		set := metrics.New()
		set.GRPC.Register(nil, true)
		set.AddBackup("", nil)
		set.Add(budget.New(budget.MinLimit).Collectors()...)
		set.Add(throttle.New(nil, nil).Collector())
		set.Registry.Describe(descriptions)
	}()
	names := map[string]bool{}
	for d := range descriptions {
		_, name, _ := strings.Cut(d.String(), `fqName: "`)
		name, _, _ = strings.Cut(name, `"`)
		names[name] = true
	}
	return names
}

// TestMonitoringFilesMatchProduct checks that members export every metric that the alerts and dashboards use.
// `make monitoring` evaluates the expressions.
func TestMonitoringFilesMatchProduct(t *testing.T) {
	files, err := filepath.Glob(root + "/packaging/monitoring/*")
	if err != nil || len(files) < 4 {
		t.Fatalf("find the monitoring files: %v, %v", files, err)
	}
	exported, used := exportedMetrics(), 0
	for _, file := range files {
		text, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		for _, name := range metricInExpression.FindAllString(string(text), -1) {
			if strings.Contains(name, ":") {
				continue
			}
			used++
			if !exported[name] && !exported[histogramSuffix.ReplaceAllString(name, "")] {
				t.Errorf("%s: no member exports the metric %s", filepath.Base(file), name)
			}
		}
	}
	if used < 50 {
		t.Errorf("found only %d metrics in the files", used)
	}
}
