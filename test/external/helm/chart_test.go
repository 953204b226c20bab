package helm

import (
	"os"
	"reflect"
	"strings"
	"testing"

	monitoring "github.com/prometheus-operator/prometheus-operator/pkg/apis/monitoring/v1"
	apps "k8s.io/api/apps/v1"
	batch "k8s.io/api/batch/v1"
	core "k8s.io/api/core/v1"

	"github.com/keelson-db/keelson/test/harness"
)

func TestMain(m *testing.M) { harness.Main(m, 2) }

// everything switches on all that is off by default.
var everything = []string{
	"tls.enabled=true", "tls.issuerRef.name=ca", "monitoring.serviceMonitor=true", "monitoring.rules=true",
	"monitoring.dashboards=true", "monitoring.labels.release=prometheus", "antiAffinity=required", "priorityClassName=high",
	"imagePullSecrets[0].name=registry", "nodeSelector.disk=ssd", "tolerations[0].operator=Exists", "podLabels.team=db",
	"podAnnotations.note=x", "persistence.storageClass=fast", "backup.storageClass=slow", "backup.env[0].name=ETCDCTL_USER",
	"restore.file=monday", "readReplicas.count=2", "readReplicas.nodeSelector.zone=far",
}

// TestObjectsAreValid renders the chart with the default values and with everything switched on.
func TestObjectsAreValid(t *testing.T) {
	t.Parallel()
	render(t)
	all := render(t, everything...)

	rules := find[monitoring.PrometheusRule](t, all, "keelson")
	if len(rules.Spec.Groups) != 2 || len(rules.Spec.Groups[1].Rules) < 10 {
		t.Errorf("the alerts are missing: %+v", rules.Spec)
	}
	for _, group := range rules.Spec.Groups {
		for _, rule := range group.Rules {
			if !strings.Contains(rule.Expr.StrVal, `{job="keelson/db/keelson"`) || strings.Contains(rule.Expr.StrVal, "job=~") {
				t.Errorf("%s%s is not only about this cluster: %s", rule.Record, rule.Alert, rule.Expr.StrVal)
			}
		}
	}
	for _, name := range []string{"dashboard-cluster.json", "dashboard-members.json"} {
		want, err := os.ReadFile("../../../packaging/monitoring/" + name)
		if err != nil {
			t.Fatal(err)
		}
		got := find[core.ConfigMap](t, all, "keelson-"+strings.TrimSuffix(name, ".json")).Data["keelson-"+name]
		if strings.TrimSpace(got) != strings.TrimSpace(string(want)) {
			t.Errorf("%s has changed on its way through the chart", name)
		}
	}
}

func TestMembersGetAccountAndEnvironment(t *testing.T) {
	t.Parallel()
	all := render(t, "serviceAccountName=backups", "env[0].name=AWS_REGION", "env[0].value=eu-west-1")
	pod := find[apps.StatefulSet](t, all, "keelson").Spec.Template.Spec
	if env := pod.Containers[0].Env; pod.ServiceAccountName != "backups" || len(env) != 2 || env[1].Value != "eu-west-1" {
		t.Errorf("account %q, environment %v", pod.ServiceAccountName, env)
	}
}

func TestReadReplicasDoNotRestartMembers(t *testing.T) {
	t.Parallel()
	with := render(t, "nodeSelector.zone=near", "readReplicas.count=12", "readReplicas.nodeSelector.zone=far")
	without := render(t, "nodeSelector.zone=near", "readReplicas=null") // as after "helm upgrade --reuse-values"
	if !reflect.DeepEqual(with["StatefulSet keelson"], without["StatefulSet keelson"]) {
		t.Error("the members' stateful set differs")
	}
	if set := find[apps.StatefulSet](t, with, "keelson-replica").Spec; *set.Replicas != 12 || set.Template.Spec.NodeSelector["zone"] != "far" {
		t.Errorf("%d replicas on %v", *set.Replicas, set.Template.Spec.NodeSelector)
	}
}

// TestBackupClaimHasAConsumer checks that a pod uses the claim at once: "helm --wait" waits until it is bound.
func TestBackupClaimHasAConsumer(t *testing.T) {
	t.Parallel()
	consumer := func(values ...string) string {
		for _, object := range render(t, values...) {
			if job, ok := object.(*batch.Job); ok && job.Spec.Template.Spec.Volumes[0].PersistentVolumeClaim.ClaimName == "keelson-backup" {
				return job.Name
			}
		}
		return ""
	}
	if first, upgraded := consumer(), consumer("image.tag=next"); first == "" || first == upgraded {
		t.Errorf("the job is %q, and %q with another image: a job cannot be updated", first, upgraded)
	}
}

// TestUnusableValuesAreRefused checks the values that would lead to a cluster which never serves, or to another one than
// the user wants.
func TestUnusableValuesAreRefused(t *testing.T) {
	t.Parallel()
	for value, reason := range map[string]string{
		"replicaCount=1":         "founders is larger than replicaCount",
		"replicacount=5":         "additional properties 'replicacount' not allowed",
		"tls.enabled=true":       "set tls.existingSecret, or tls.issuerRef.name",
		"backup.files.Month=0":   "Month",
		"config.Log_Level=debug": "Log_Level",
		"env[0].name=ETCD_NAME":  "would ignore ETCD_NAME",
	} {
		if r := runHelm(t, value); r.Code == 0 || !strings.Contains(r.Err, reason) {
			t.Errorf("%s: exit code %d, %s; want an error with %q", value, r.Code, r.Err, reason)
		}
	}
}
