package valuediff

import (
	"strings"
	"testing"

	"google.golang.org/protobuf/encoding/protowire"
)

func wire(number protowire.Number, content string) string {
	return string(protowire.AppendString(protowire.AppendTag(nil, number, protowire.BytesType), content))
}

func stored(version, kind, content string) []byte {
	return []byte("k8s\x00" + wire(1, wire(1, version)+wire(2, kind)) + wire(2, wire(1, wire(1, "web"))+wire(2, content)))
}

func TestKubernetesObjectsAreComparedByFieldExceptSecrets(t *testing.T) {
	three, none := stored("apps/v1", "Deployment", "\x08\x03"), stored("apps/v1", "Deployment", "\x08\x00")
	data := func(kind, value string) []byte { return stored("v1", kind, wire(1, "a")+wire(2, value)) }
	for _, c := range []struct {
		before, after []byte
		want          string
	}{
		{three, none, "spec.replicas: 3 → 0"},
		{nil, three, `+ apiVersion: "apps/v1"|+ kind: "Deployment"|+ metadata: {"name":"web"}|+ spec: {"replicas":3}`},
		{data("ConfigMap", "x"), data("ConfigMap", "\x1b[2J"), `data.a: "x" → "\u001b[2J"`},
		{data("Secret", "x"), data("Secret", "y"), "Kubernetes object of 35 bytes → Kubernetes object of 35 bytes"},
		{nil, three[:20], "nothing → Kubernetes object of 20 bytes"},
	} {
		if got := strings.Join(Lines(c.before, c.after), "|"); got != c.want {
			t.Errorf("got %s, want %s", got, c.want)
		}
	}
	if got := string(Readable(three)); !strings.HasSuffix(got, "spec:\n  replicas: 3\n") {
		t.Errorf("in YAML: %s", got)
	}
}
