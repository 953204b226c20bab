package helm

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	apps "k8s.io/api/apps/v1"
	batch "k8s.io/api/batch/v1"
	core "k8s.io/api/core/v1"

	"github.com/keelson-db/keelson/test/harness"
)

// setOf returns the name of a pod's stateful set, which is also that of its config map and its service.
func setOf(pod string) string { return pod[:strings.LastIndex(pod, "-")] }

// memberSpec returns a pod's specification in its stateful set.
func (k *kubernetes) memberSpec(t *testing.T, pod string) *core.PodSpec {
	t.Helper()
	return &find[apps.StatefulSet](t, k.objects, setOf(pod)).Spec.Template.Spec
}

// startAll starts the pods of all founders at once, as a stateful set with parallel pods does, and waits until they are
// ready.
func (k *kubernetes) startAll(t *testing.T) {
	t.Helper()
	set := find[apps.StatefulSet](t, k.objects, "keelson")
	if set.Spec.PodManagementPolicy != apps.ParallelPodManagement {
		t.Fatal("the pods would wait for each other")
	}
	k.publishNotReady = find[core.Service](t, k.objects, set.Spec.ServiceName).Spec.PublishNotReadyAddresses
	for i := range *set.Spec.Replicas {
		k.start(t, fmt.Sprintf("keelson-%d", i))
	}
	for _, p := range k.pods {
		k.waitReady(t, p)
	}
}

// TestClusterRuns runs the members as the chart describes them, and does to them what happens in Kubernetes.
func TestClusterRuns(t *testing.T) {
	t.Parallel()
	t.Run("plain", func(t *testing.T) {
		t.Parallel()
		runCluster(t, newKubernetes(t, render(t)))
	})
	t.Run("TLS", func(t *testing.T) {
		t.Parallel()
		runCluster(t, newKubernetes(t, render(t, useTLS...)), useTLS...)
	})
}

func runCluster(t *testing.T, k *kubernetes, values ...string) {
	t.Helper()
	k.startAll(t)
	k.keelson(t, "keelson-0", "put", "greeting", "hello")

	// From here on a name resolves only when its pod is ready, which is stricter than the chart's service.
	k.publishNotReady = false
	k.kill(t, k.pods["keelson-1"])
	k.waitReady(t, k.start(t, "keelson-1")) // with another address
	k.checkGreeting(t, "keelson-1")

	k.waitReady(t, k.start(t, "keelson-3")) // joins
	k.checkGreeting(t, "keelson-3")
	k.kill(t, k.pods["keelson-3"])
	k.keelson(t, "keelson-0", "member", "remove", "keelson-3")
	removed := k.start(t, "keelson-3")
	if code, err := removed.process.Wait(readyTimeout); code == 0 || err != nil {
		t.Errorf("the removed member ends with exit code %d, %v", code, err)
	}
	delete(k.pods, removed.name)

	for range 2 {
		k.kill(t, k.pods["keelson-2"])
		if err := os.RemoveAll(filepath.Join(k.volumes, "data-keelson-2")); err != nil {
			t.Fatal(err)
		}
		k.waitReady(t, k.start(t, "keelson-2")) // joins again
		k.checkGreeting(t, "keelson-2")
	}

	k.runPod(t, &find[batch.CronJob](t, k.objects, "keelson-monday").Spec.JobTemplate.Spec.Template.Spec)
	k.killAll(t)
	k.startAll(t) // all with other addresses
	k.checkGreeting(t, "keelson-0")
	k.keelson(t, "keelson-0", "put", "greeting", "a mistake")

	k.killAll(t)
	k.objects = render(t, append(values, "restore.file=monday", "persistence.directory=restored")...)
	for i := range 3 {
		k.runPod(t, &find[batch.Job](t, k.objects, fmt.Sprintf("keelson-restore-%d", i)).Spec.Template.Spec)
	}
	k.objects = render(t, append(values, "persistence.directory=restored")...)
	k.startAll(t)
	k.checkGreeting(t, "keelson-2")
}

// TestReadReplicaRuns adds a read replica to a running cluster, takes its volume away, and saves a snapshot with and without it.
func TestReadReplicaRuns(t *testing.T) {
	t.Parallel()
	const replica = "keelson-replica-0"
	k := newKubernetes(t, render(t, append([]string{"readReplicas.count=1"}, useTLS...)...))
	k.startAll(t)
	k.keelson(t, "keelson-0", "put", "greeting", "hello")
	backup := &find[batch.CronJob](t, k.objects, "keelson-monday").Spec.JobTemplate.Spec.Template.Spec
	for range 2 {
		k.waitReady(t, k.start(t, replica))
		k.checkGreeting(t, replica)
		if list := k.keelson(t, "keelson-0", "member", "list"); strings.Count(list, "  replica  ") != 1 {
			t.Errorf("the members are\n%s", list)
		}
		if out := k.runPod(t, backup); !strings.Contains(out, "from the read replica") {
			t.Errorf("the backup prints %q", out)
		}
		k.kill(t, k.pods[replica])
		if err := os.RemoveAll(filepath.Join(k.volumes, "data-"+replica)); err != nil {
			t.Fatal(err)
		}
	}
	k.runPod(t, backup)
}

// TestTLSCanBeSwitchedOn replaces the members of a plain-text cluster one by one, as an update of the stateful set does.
func TestTLSCanBeSwitchedOn(t *testing.T) {
	t.Parallel()
	k := newKubernetes(t, render(t))
	k.startAll(t)
	k.keelson(t, "keelson-0", "put", "greeting", "hello")
	k.objects = render(t, useTLS...)
	for _, name := range []string{"keelson-2", "keelson-1", "keelson-0"} {
		k.kill(t, k.pods[name])
		k.waitReady(t, k.start(t, name))
		k.checkGreeting(t, name)
	}
}

// useTLS are the values for TLS with the secret of createSecret.
var useTLS = []string{"tls.enabled=true", "tls.existingSecret=own"}

// keelson runs a command of the binary in the pod of a member, as the chart's notes describe it.
func (k *kubernetes) keelson(t *testing.T, name string, args ...string) string {
	t.Helper()
	if strings.Contains(find[core.ConfigMap](t, k.objects, setOf(name)).Data[name+".yaml"], "https://") {
		args = append(args, "--endpoints=https://localhost:2379", "--cacert=/etc/keelson/tls/ca.crt",
			"--cert=/etc/keelson/tls/tls.crt", "--key=/etc/keelson/tls/tls.key")
	}
	return k.exec(t, k.pods[name], append([]string{"keelson"}, args...)...)
}

// checkGreeting checks that a member returns the value that was stored first.
func (k *kubernetes) checkGreeting(t *testing.T, name string) {
	t.Helper()
	if got := k.keelson(t, name, "get", "greeting"); got != "greeting\nhello\n" {
		t.Errorf("%s returns %q", name, got)
	}
}

func (k *kubernetes) killAll(t *testing.T) {
	t.Helper()
	for _, p := range k.pods {
		k.kill(t, p)
	}
}

// createSecret returns certificates with the names that docs/guide/kubernetes.md lists.
func createSecret(t *testing.T) map[string]string {
	t.Helper()
	pki := harness.NewNamedPKI(t, "*.keelson-peers.db.svc", "keelson.db.svc", "localhost", "*.keelson-replica-peers.db.svc", "keelson-replica.db.svc")
	secret := map[string]string{}
	for name, file := range map[string]string{"ca.crt": pki.CA, "tls.crt": pki.Cert, "tls.key": pki.Key} {
		text, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		secret[name] = string(text)
	}
	return secret
}
