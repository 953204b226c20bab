package kubeobject

import (
	"fmt"
	"os"
	"testing"
	"time"
)

// TestManagerOfRealPods reads successive versions of a pod that kube-apiserver has stored.
func TestManagerOfRealPods(t *testing.T) {
	var pods [][]byte
	for i := range 2 {
		pod, err := os.ReadFile(fmt.Sprintf("../../../test/tools/bench/objects/pod-%d.pb", i))
		if err != nil {
			t.Fatal(err)
		}
		pods = append(pods, pod)
	}
	at := time.Unix(managedFields(pods[0])[0].seconds, 0)
	for name, c := range map[string]struct {
		before, after []byte
		at            time.Time
		want          string
	}{
		"created":        {nil, pods[0], at, "kube-controller-manager"},
		"status":         {pods[0], pods[1], at, "kubelet"},
		"undone":         {pods[1], pods[0], at, ""},
		"restored later": {nil, pods[0], at.Add(time.Hour), ""},
		"two managers":   {nil, pods[1], at, ""},
		"cut off":        {nil, pods[0][:100], at, ""},
	} {
		if got := Manager(c.before, c.after, c.at); got != c.want {
			t.Errorf("%s: %q, want %q", name, got, c.want)
		}
	}
}
