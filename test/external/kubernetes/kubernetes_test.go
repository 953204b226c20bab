package kubernetes

import (
	"encoding/json"
	"fmt"
	"net/http"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/keelson-db/keelson/test/harness"
)

// manyObjects is the number of objects that the clients create and delete.
const manyObjects = 3000

// TestControllersReconcile creates what users create, and checks what the controllers and the scheduler do with it.
func TestControllersReconcile(t *testing.T) {
	k := startControlPlane(t, startCluster(t, ""))
	k.kubectl("create", "namespace", "shop")
	watch := harness.StartProgram(t, program(t, "kubectl"), "--kubeconfig", k.config, "get", "pods", "-n", "shop", "--watch", "-o", "name")
	if err := k.call(http.MethodPost, "/api/v1/nodes", readyNode("one"), nil); err != nil {
		t.Fatal(err)
	}
	k.kubectl("create", "-n", "shop", "configmap", "settings", "--from-literal=color=blue")
	k.kubectl("create", "-n", "shop", "deployment", "web", "--image=web", "--replicas=3")
	nodes := []string{"get", "pods", "-n", "shop", "-o", "jsonpath={.items[*].spec.nodeName}"}
	k.expect("one one one", nodes...)
	k.kubectl("scale", "-n", "shop", "deployment", "web", "--replicas=5")
	k.expect("one one one one one", nodes...)

	pods := strings.Fields(k.kubectl("get", "pods", "-n", "shop", "-o", "name"))
	k.kubectl("delete", "-n", "shop", pods[0], "--force")
	k.expect("one one one one one", nodes...)
	pods = append(pods, strings.Fields(k.kubectl("get", "pods", "-n", "shop", "-o", "name"))...)
	k.eventually("kubectl sees all pods", func() error {
		for _, p := range pods {
			if !watch.Out.Contains(p) {
				return fmt.Errorf("%s is missing", p)
			}
		}
		return nil
	})
	if got := k.kubectl("get", "-n", "shop", "configmap", "settings", "-o", "jsonpath={.data.color}"); got != "blue" {
		t.Errorf("the config map has the color %q", got)
	}

	k.kubectl("delete", "-n", "shop", "deployment", "web")
	k.eventually("the pods are gone", func() error {
		k.kubectl("delete", "-n", "shop", "pods", "--all", "--force") // there is no kubelet that would stop them
		if left := k.kubectl("get", "pods", "-n", "shop", "-o", "name"); left != "" {
			return fmt.Errorf("left are %s", left)
		}
		return nil
	})
	k.kubectl("delete", "namespace", "shop") // waits until the controllers have deleted its content
}

// readyNode returns a node as its kubelet would report it.
func readyNode(name string) any {
	resources := map[string]string{"cpu": "8", "memory": "16Gi", "pods": "100"}
	return map[string]any{
		"metadata": meta{Name: name},
		"status": map[string]any{
			"capacity": resources, "allocatable": resources,
			"conditions": []map[string]string{{"type": "Ready", "status": "True"}},
		},
	}
}

// TestManyObjects creates and deletes objects from many clients. A watcher must see each change once and in order.
func TestManyObjects(t *testing.T) {
	store := startCluster(t, "")
	k := startControlPlane(t, store)
	from := k.list().Metadata.ResourceVersion
	changes := make(chan map[string]string, 1)
	go func() { changes <- k.readChanges(from, 2*manyObjects) }()

	before := cpuSeconds(t, store)
	k.forEach(manyObjects, func(i int) error {
		return k.change(http.MethodPost, configMaps, newConfigMap(i), http.StatusConflict)
	})
	created := cpuSeconds(t, store)
	if n := len(k.list().Items); n != manyObjects {
		t.Errorf("%d objects exist, not %d", n, manyObjects)
	}
	k.forEach(manyObjects, func(i int) error {
		return k.change(http.MethodDelete, configMaps+"/"+newConfigMap(i).Metadata.Name, nil, http.StatusNotFound)
	})
	t.Logf("processor time of the three members: %.1f s to create %d objects, %.1f s to delete them",
		created-before, manyObjects, cpuSeconds(t, store)-created)
	if n := len(k.list().Items); n != 0 {
		t.Errorf("%d objects are left", n)
	}
	seen, wrong := <-changes, 0
	for i := range manyObjects {
		if seen[newConfigMap(i).Metadata.Name] != "ADDED DELETED " {
			wrong++
		}
	}
	if wrong > 0 || len(seen) != manyObjects {
		t.Errorf("of %d objects, the watcher has not seen the creation and deletion of %d", len(seen), wrong)
	}
	k.checkRunning()
}

// readChanges watches the config maps until it has seen n changes after a revision, and returns their types by object.
// The API server disconnects watchers that are too slow, so it continues after the last revision, as all clients do.
func (k *controlPlane) readChanges(from string, n int) map[string]string {
	changes := map[string]string{}
	for n > 0 {
		stream, err := k.open(http.MethodGet, configMaps+"?watch=1&labelSelector=test%3Dmany&resourceVersion="+from, nil)
		if err != nil && k.t.Context().Err() != nil {
			return changes // the test has failed
		}
		if err != nil {
			continue
		}
		for events := json.NewDecoder(stream); n > 0; n-- {
			var event struct {
				Type   string    `json:"type"`
				Object configMap `json:"object"`
			}
			if events.Decode(&event) != nil {
				break
			}
			from = event.Object.Metadata.ResourceVersion
			changes[event.Object.Metadata.Name] += event.Type + " "
		}
		stream.Close()
	}
	return changes
}

// cpuSeconds returns the processor time of all members.
func cpuSeconds(t *testing.T, store *harness.Cluster) (sum float64) {
	t.Helper()
	for _, m := range store.Members {
		sum += m.Metric(t, "process_cpu_seconds_total")
	}
	return sum
}

// TestLeaderIsKilled kills the leader of the store twice while clients create objects.
func TestLeaderIsKilled(t *testing.T) {
	store := startCluster(t, "")
	k := startControlPlane(t, store)
	l := k.startLoad()
	for range 2 {
		l.await(300)
		leader := store.Leader(t)
		leader.Kill9(t)
		l.await(300)
		store.Start(t, leader)
	}
	l.await(300)
	l.finish()
}

// TestOnReadReplica runs the control plane on nothing but a read replica, and kills the leader while clients create objects.
func TestOnReadReplica(t *testing.T) {
	if harness.Target() == harness.Etcd {
		t.Skip("etcd has no read replicas")
	}
	store := startCluster(t, "")
	replica := store.JoinReplica(t)
	store.Start(t, replica)
	k := startControlPlane(t, store, replica.ClientAddr)
	k.kubectl("create", "deployment", "web", "--image=web", "--replicas=2")
	l := k.startLoad()
	l.await(300)
	store.Leader(t).Kill9(t)
	l.await(300)
	k.expect("2", "get", "deployment", "web", "-o", "jsonpath={.status.replicas}")
	l.finish()
}

// TestStoreIsReplaced replaces three etcds by Keelson and back, while clients create objects and Kubernetes runs on.
func TestStoreIsReplaced(t *testing.T) {
	if harness.Target() == harness.Etcd {
		t.Skip("it replaces an etcd by Keelson")
	}
	programs := harness.Programs(t)
	store := startCluster(t, programs.Etcd)
	k := startControlPlane(t, store)
	k.kubectl("create", "deployment", "web", "--image=web", "--replicas=2")
	l := k.startLoad()
	l.await(300)
	replaceStore(t, store, programs.Server)
	l.await(300)
	k.expect("2", "get", "deployment", "web", "-o", "jsonpath={.status.replicas}")
	k.kubectl("scale", "deployment", "web", "--replicas=3")
	k.expect("3", "get", "deployment", "web", "-o", "jsonpath={.status.replicas}")

	for _, m := range store.Members {
		m.Kill9(t)
	}
	back := filepath.Join(t.TempDir(), "back")
	r := harness.Run(t, commandTimeout, t.TempDir(), nil, programs.Server, "export", "-w", "json", "--to", back,
		"--data-dir", store.Members[0].Dir, "--data-dir", store.Members[1].Dir)
	var exported struct {
		Members []struct {
			Name string `json:"name"`
			Dir  string `json:"data_dir"`
		} `json:"members"`
	}
	if err := json.Unmarshal([]byte(r.Out), &exported); err != nil || r.Code != 0 || len(exported.Members) != 3 {
		t.Fatalf("keelson export ended with %d: %v\n%s%s", r.Code, err, r.Out, r.Err)
	}
	for _, e := range exported.Members {
		i := slices.IndexFunc(store.Members, func(m *harness.Member) bool { return m.Name == e.Name })
		store.Members[i].Dir = e.Dir
	}
	replaceStore(t, store, programs.Etcd)
	l.await(300)
	k.kubectl("scale", "deployment", "web", "--replicas=4")
	k.expect("4", "get", "deployment", "web", "-o", "jsonpath={.status.replicas}")
	l.finish()
}

// replaceStore kills the members that run, and starts all with another binary.
func replaceStore(t *testing.T, store *harness.Cluster, binary string) {
	t.Helper()
	for _, m := range store.Running() {
		m.Kill9(t)
	}
	for _, m := range store.Members {
		m.SetBinary(binary)
		store.Launch(t, m)
	}
	for _, m := range store.Members {
		m.WaitReady(t)
	}
}
