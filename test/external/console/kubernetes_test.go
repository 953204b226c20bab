package console

import (
	"encoding/json"
	"os"
	"path/filepath"
	"reflect"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/chromedp/chromedp"
	"sigs.k8s.io/yaml"

	"github.com/keelson-db/keelson/test/harness"
)

// kubernetesSamples returns the directory with a sample of each kind, in protocol buffers and in JSON, which Kubernetes
// keeps for its own tests.
func kubernetesSamples(t *testing.T) string {
	t.Helper()
	r := harness.Run(t, 2*time.Minute, "../../tools/kubeschema", nil, "go", "mod", "download", "-json", "k8s.io/api")
	var module struct{ Dir string }
	if err := json.Unmarshal([]byte(r.Out), &module); err != nil || module.Dir == "" {
		t.Fatalf("find the module k8s.io/api: %v %s%s", err, r.Out, r.Err)
	}
	return filepath.Join(module.Dir, "testdata", "HEAD")
}

// decodeAll returns all values in a directory of keys as the page shows them, in YAML. Kinds that the schema lacks are left out.
const decodeAll = `(async () => {
	const { decodeObjects, objectOf } = await import("./kubernetes.js");
	const { formsOf } = await import("./value.js");
	const { kvs } = await (await fetch("/kv/samples/?prefix")).json();
	await decodeObjects(kvs);
	const known = kvs.filter((kv) => objectOf(kv) && KINDS.includes("\n" + objectOf(kv).apiVersion + " " + objectOf(kv).kind + " "));
	return Object.fromEntries(known.map((kv) => [kv.key.slice("samples/".length), formsOf(kv)[0].text()]));
})()`

// TestKubernetesObjects decodes a sample of every kind that a cluster stores, with all fields set, and compares it with
// Kubernetes' own JSON.
func TestKubernetesObjects(t *testing.T) {
	findBrowser(t)
	samples := kubernetesSamples(t)
	n := harness.Start(t, harness.Options{})
	c := n.Client(t)
	files, err := filepath.Glob(filepath.Join(samples, "*.pb"))
	if err != nil {
		t.Fatal(err)
	}
	for _, file := range files {
		value, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		put(t, c, "samples/"+strings.TrimSuffix(filepath.Base(file), ".pb"), string(value))
	}
	p := openPage(t, n.URL())
	schema, err := os.ReadFile("../../../internal/base/kubeobject/schema.txt")
	if err != nil {
		t.Fatal(err)
	}
	script := strings.Replace(decodeAll, "KINDS", strconv.Quote(string(schema)), 1)
	decoded, err := chromedp.Run(p.ctx, chromedp.Evaluate[map[string]string](script, chromedp.EvalAwaitPromise))
	if err != nil {
		p.fail(err)
	}
	if len(decoded) < 60 {
		t.Errorf("only %d kinds were decoded", len(decoded))
	}
	for name, text := range decoded {
		sample, err := os.ReadFile(filepath.Join(samples, name+".json"))
		if err != nil {
			t.Fatal(err)
		}
		var got, want map[string]any
		if err := yaml.Unmarshal([]byte(text), &got); err != nil {
			t.Errorf("%s is no valid YAML: %v\n%.1000s", name, err, text)
		}
		if err := json.Unmarshal(sample, &want); err != nil {
			t.Fatal(err)
		}
		if metadata, ok := want["metadata"].(map[string]any); ok {
			delete(metadata, "managedFields") // kubectl hides them too
		}
		if !reflect.DeepEqual(got, want) {
			t.Errorf("%s is decoded as\n%.3000s\nwant\n%.3000s", name, text, sample)
		}
	}
	p.do(chromedp.Evaluate[chromedp.Void](`location.hash = "#/keys/samples/core.v1.Pod"`))
	p.see("kind: Pod")
	p.picture("pod")
}
