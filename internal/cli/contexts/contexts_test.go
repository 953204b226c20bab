package contexts

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestDetect(t *testing.T) {
	const manifest = "spec:\n  containers:\n  - command:\n    - kube-apiserver\n    - --etcd-cafile=/pki/etcd/ca.crt\n" +
		"    - --etcd-certfile=/pki/c.crt\n    - --etcd-keyfile\n    - /pki/c.key\n    - --etcd-servers=https://a:2379,https://b:2379\n"
	configs := map[string]string{
		"config.yaml": "data-dir: /data\ndatastore-endpoint: postgres://db\ndatastore-cafile: /ca.crt\n",
		"store.yaml":  "datastore-endpoint: https://a:2379,https://b:2379\n",
	}
	for files, want := range map[string]string{
		apiServerManifest: "kubeadm {[https://a:2379 https://b:2379] /pki/etcd/ca.crt /pki/c.crt /pki/c.key ",
		"var/lib/rancher/k3s/server/db/etcd/member/wal":                        "k3s {[https://127.0.0.1:2379] /var/lib/rancher/k3s/server/tls/etcd/server-ca.crt ",
		"var/lib/rancher/rke2/server/db/etcd/member/wal":                       "/var/lib/rancher/rke2/server/tls/etcd/client.key ",
		"var/lib/rancher/k3s/server/db/etcd/name":                              "not a control-plane node",
		"var/lib/rancher/k3s/server/db/etcd/member/wal " + apiServerManifest:   "kubeadm and of k3s",
		"etc/rancher/rke2/config.yaml data/server/db/etcd/member/wal":          "rke2 {[https://127.0.0.1:2379] /data/server/tls/etcd/server-ca.crt ",
		"etc/rancher/k3s/config.yaml etc/rancher/k3s/config.yaml.d/store.yaml": "k3s {[https://a:2379 https://b:2379] /ca.crt   ",
	} {
		root := t.TempDir()
		for _, name := range strings.Fields(files) {
			path := filepath.Join(root, name)
			if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
				t.Fatal(err)
			}
			if err := os.WriteFile(path, []byte(cmp.Or(configs[filepath.Base(name)], manifest)), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		name, c, err := Detect(root)
		if got := strings.ReplaceAll(fmt.Sprintln(name, c, err), root, ""); !strings.Contains(got, want) {
			t.Errorf("%s: %s", files, got)
		}
	}
}

func TestInvalidFiles(t *testing.T) {
	for text, cause := range map[string]string{
		"contexts:\n  a:\n    endpoint: [x]\n": "endpoint not found",
		"contexts:\n  a:\n    user: ann\n":     "lacks an endpoint",
		"current: a\ncurrent: b\n":             "already defined",
		"current: a\n---\ncurrent: b\n":        "second document",
		"```yaml\ncurrent: a\n```\n":           "line 1 is a fence",
		"contexts:\n\ta: {}\n":                 "line 2 is indented with a tab",
		"current:\u00a0a\ncontexts: {}\n":      "line 1 has a no-break space",
	} {
		if err := new(File).parse([]byte(text)); err == nil || !strings.Contains(err.Error(), cause) {
			t.Errorf("%q: %v", text, err)
		}
	}
}
