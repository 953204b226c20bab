package console

import (
	"context"
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/chromedp/chromedp"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/keelson-db/keelson/test/harness"
)

// fill stores keys of several kinds.
func fill(t *testing.T, c *clientv3.Client) {
	t.Helper()
	lease, err := c.Grant(t.Context(), 3600)
	if err != nil {
		t.Fatal(err)
	}
	for i := range 300 {
		put(t, c, fmt.Sprintf("registry/pods/default/web-%03d", i), "x")
	}
	for _, replicas := range []string{"3", "4", "5"} {
		put(t, c, "app/config", `{"color":"blue","replicas":`+replicas+`,"big":12345678901234567890,"hosts":["a.example","b.example"],"debug":false}`)
	}
	put(t, c, "app/limits.yaml", "# per client\nrequests: 100\nburst: 200\nexempt:\n  - metrics\n  - health\n")
	put(t, c, "greeting", "hello")
	put(t, c, "hosts/a", "up", clientv3.WithLease(lease.ID))
	put(t, c, "hosts/b", "up", clientv3.WithLease(lease.ID))
}

// load writes all the time until the test ends.
func load(t *testing.T, c *clientv3.Client) {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		for i := 0; ctx.Err() == nil; i++ {
			_, _ = c.Put(ctx, fmt.Sprintf("sensors/%03d/temperature", i%500), fmt.Sprintf("%.1f", 20+float64(i%70)/10))
		}
	}()
	t.Cleanup(func() { cancel(); <-ended })
}

// checkAccessibility fails the test for everything that axe-core finds in the page: contrast, names, roles and structure.
func (p *page) checkAccessibility(view string) {
	p.t.Helper()
	axe, err := os.ReadFile("../../bin/console/node_modules/axe-core/axe.min.js")
	if err != nil {
		p.t.Fatalf("run the test with make console: %v", err)
	}
	p.do(chromedp.Evaluate[chromedp.Void](string(axe) + "; undefined"))
	found, err := chromedp.Run(p.ctx, chromedp.Evaluate[[]string](`axe.run().then(({ violations }) =>
		violations.map((v) => v.help + v.nodes.map((n) => "\n\t" + n.html + " " + (n.any[0]?.message ?? "")).join("")))`, chromedp.EvalAwaitPromise))
	if err != nil {
		p.fail(err)
	}
	for _, violation := range found {
		p.t.Errorf("%s: %.1000s", view, violation)
	}
}

// TestLooks opens every view in both themes and at the width of a phone, where nothing may be wider than the screen.
func TestLooks(t *testing.T) {
	findBrowser(t)
	cluster := harness.StartCluster(t, harness.ClusterConfig{})
	c := cluster.Client(t)
	fill(t, c)
	load(t, c)
	p := openPage(t, cluster.Followers(t)[0].URL())
	for _, view := range []struct{ path, text string }{
		{"health/", "3 of 3 voters"}, {"keys/", "greeting"}, {"keys/app/config", "12345678901234567890"}, {"keys/app/limits.yaml", "per client"}, {"new/app/", "Expires after"},
		{"live/", "temperature"}, {"leases/", "hosts/a"}, {"cluster/", "sensors/"}, {"access/", "There are no users"},
	} {
		p.do(chromedp.Evaluate[chromedp.Void](fmt.Sprintf("location.hash = %q", "#/"+view.path)))
		name := strings.ReplaceAll(strings.Trim(view.path, "/"), "/", "-")
		for _, screen := range []struct {
			name          string
			width, height int64
			scheme        string
		}{{"light", 1280, 800, "light"}, {"dark", 1280, 800, "dark"}, {"phone", 390, 800, "light"}} {
			p.useScreen(screen.width, screen.height, screen.scheme)
			p.see(view.text)
			p.await("document.documentElement.scrollWidth <= innerWidth")
			p.checkAccessibility(name + " " + screen.name)
			p.picture(name + "-" + screen.name)
		}
	}
}
