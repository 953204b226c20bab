package monitoring

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/keelson-db/keelson/test/harness"
)

// files is the directory with the rules and dashboards.
const files = "../../../packaging/monitoring/"

// dataTimeout is the timeout for all expressions to have data. Rates need a few scrapes, which come every second.
const dataTimeout = 2 * time.Minute

func TestMain(m *testing.M) { harness.Main(m, 2) }

// TestAlertsFire runs the tests of the alerts on invented metrics.
func TestAlertsFire(t *testing.T) {
	t.Parallel()
	promtool := findTool(t, "promtool")
	dir, err := filepath.Abs(files)
	if err != nil {
		t.Fatal(err)
	}
	if r := harness.Run(t, time.Minute, dir, nil, promtool, "test", "rules", "rules_test.yaml"); r.Code != 0 {
		t.Errorf("promtool ends with exit code %d:\n%s%s", r.Code, r.Out, r.Err)
	}
}

// withoutData lists the targets of panels that have no data in this test, with the reason.
var withoutData = map[string]string{
	"dashboard-members.json, State sent to members A": "a member has these series once it has sent its state to another one",
}

// TestExpressionsHaveData evaluates every expression of the dashboards and rules on a cluster under load.
func TestExpressionsHaveData(t *testing.T) {
	t.Parallel()
	if harness.Target() != harness.Keelson {
		t.Skip("the expressions use metrics that only Keelson has")
	}
	findTool(t, "prometheus")
	c := harness.StartCluster(t, harness.ClusterConfig{
		Args: []string{"--metrics", "extensive", "--backup=file://" + filepath.ToSlash(t.TempDir()), "--backup-verify=5s"},
	})
	load := c.Load(t)
	if _, err := c.Client(t).Grant(harness.Ctx(t), 60); err != nil {
		t.Fatal(err)
	}
	if r := harness.Run(t, harness.SettleTimeout, "", nil, harness.Programs(t).Server, "quota", "set", "/a/", "--keys", "1000000", "--endpoints", c.Members[0].URL()); r.Code != 0 {
		t.Fatalf("keelson quota set: %s", r.Err)
	}
	p := startPrometheus(t, c.Endpoints())
	harness.Eventually(t, dataTimeout, "all expressions have data", func() error {
		var missing []error
		for name, expression := range dashboards(t) {
			if _, err := p.query(t, expression); err != nil && withoutData[name] == "" {
				missing = append(missing, fmt.Errorf("%s: %w: %s", name, err, expression))
			}
		}
		for _, r := range p.rules(t) {
			if err := checkRule(t, p, r); err != nil {
				missing = append(missing, fmt.Errorf("%s: %w: %s", r.Name, err, r.Query))
			}
		}
		return errors.Join(missing...)
	})
	load.WaitCalls(t, 1)
	load.Finish(t)
	checkAlarms(t, c, p)
}

// comparison matches a comparison in an expression as Prometheus prints it. Those of labels have no spaces.
var comparison = regexp.MustCompile(` (==|!=|<=?|>=?) `)

// checkRule returns an error unless the expression of a rule has data and, for an alert, is false on this healthy
// cluster.
func checkRule(t *testing.T, p *prometheus, r rule) error {
	t.Helper()
	switch {
	case r.Health != "ok" && r.Health != "unknown":
		return errors.New(r.LastError)
	case r.Type == "recording":
		_, err := p.query(t, r.Query)
		return err
	case strings.Contains(r.Query, alarmMetric):
		return nil // it has no series without an alarm: see checkAlarms
	}
	// A comparison with "bool" returns 0 instead of nothing when it is false.
	result, err := p.query(t, comparison.ReplaceAllString(r.Query, " $1 bool "))
	for _, s := range result {
		if s.value() != "0" {
			return fmt.Errorf("the alert is raised on a healthy cluster for %v", s.Metric)
		}
	}
	return err
}

// alarmMetric has a series for each alarm that is raised.
const alarmMetric = "etcd_debugging_server_alarms"

// checkAlarms raises both alarms and waits until the alerts about them fire.
func checkAlarms(t *testing.T, c *harness.Cluster, p *prometheus) {
	t.Helper()
	for _, alarm := range []pb.AlarmType{pb.AlarmType_NOSPACE, pb.AlarmType_CORRUPT} {
		_, err := pb.NewMaintenanceClient(c.Members[0].Conn(t)).Alarm(harness.Ctx(t),
			&pb.AlarmRequest{Action: pb.AlarmRequest_ACTIVATE, MemberID: c.Members[0].ID, Alarm: alarm})
		if err != nil {
			t.Fatal(err)
		}
	}
	for _, name := range []string{"KeelsonAlarmNospace", "KeelsonAlarmCorrupt"} {
		harness.Eventually(t, dataTimeout, name+" fires", func() error {
			_, err := p.query(t, `ALERTS{alertstate="firing", alertname="`+name+`"}`)
			return err
		})
	}
}

// labelValues matches a query of a dashboard variable: the values that a label has in a metric's series.
var labelValues = regexp.MustCompile(`^label_values\((.+), (\w+)\)$`)

// dashboards returns the expressions of all dashboards, by file, panel and target or variable. Variables are replaced by
// the values that Grafana would choose for this test.
func dashboards(t *testing.T) map[string]string {
	t.Helper()
	names, err := filepath.Glob(files + "dashboard-*.json")
	if err != nil || len(names) == 0 {
		t.Fatalf("find the dashboards: %v, %v", names, err)
	}
	chosen := strings.NewReplacer("$cluster", "keelson", "$member", ".*", "$__rate_interval", "15s", "$__range", "1m")
	all := map[string]string{}
	for _, name := range names {
		text, err := os.ReadFile(name)
		if err != nil {
			t.Fatal(err)
		}
		var board struct {
			Panels []struct {
				Title   string
				Targets []struct{ RefID, Expr string }
			}
			Templating struct {
				List []struct {
					Name, Type string
					Query      any
				}
			}
		}
		if err := json.Unmarshal(text, &board); err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		for _, panel := range board.Panels {
			for _, target := range panel.Targets {
				all[filepath.Base(name)+", "+panel.Title+" "+target.RefID] = chosen.Replace(target.Expr)
			}
		}
		for _, v := range board.Templating.List {
			if v.Type == "query" {
				query := fmt.Sprint(v.Query.(map[string]any)["query"])
				all[filepath.Base(name)+", variable "+v.Name] = labelValues.ReplaceAllString(chosen.Replace(query), "count by ($2) ($1)")
			}
		}
	}
	return all
}
