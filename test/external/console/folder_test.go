package console

import (
	"fmt"
	"strings"
	"testing"

	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/keelson-db/keelson/test/harness"
)

// open goes to an address of the console, such as "keys/app".
func (p *page) open(path string) {
	p.t.Helper()
	p.do(chromedp.Evaluate[chromedp.Void](fmt.Sprintf("location.hash = %q", "#/"+path)))
}

// find types a text into the search field and presses Enter.
func (p *page) find(text string) {
	p.t.Helper()
	p.enter("Find a key", text)
	p.do(chromedp.Focus(".search input"), chromedp.KeyEvent(kb.Enter))
}

// TestFoldersAndSearch reaches folders from the tree and by their address, and finds keys by the middle of their name.
func TestFoldersAndSearch(t *testing.T) {
	findBrowser(t)
	n := harness.Start(t, harness.Options{})
	c := n.Client(t)
	fill(t, c)
	put(t, c, "app/<img src=x>", "<b>bold</b>")
	p := openPage(t, n.URL())
	p.press("app/")
	p.see(`"replicas":5`)
	p.see("<b>bold</b>")
	p.pictures("folder")
	p.open("keys/hosts")
	p.await(`location.hash === "#/folder/hosts/" && document.querySelectorAll(".folder td.value").length === 2`)
	p.open("keys/registry/pods/default/")
	p.press("More")
	p.await(`document.querySelectorAll(".folder td.value").length === 100`)

	p.enter("Find a key", "B-299")
	p.press("registry/pods/default/web-299")
	p.find("web-")
	p.see("100 found among the first")
	p.press("Search further")
	p.see("200 found")
	p.picture("search")
	p.find("<IMG")
	p.see("1 found among all 306 keys.")
	p.await(`document.querySelector(".found a").textContent === "app/<img src=x>"`)
}

// TestUserWithOnePrefix opens every tab as a user who may read one folder.
func TestUserWithOnePrefix(t *testing.T) {
	findBrowser(t)
	n := harness.Start(t, harness.Options{Args: []string{"--bcrypt-cost=4"}})
	c := n.Client(t)
	for _, key := range []string{"team/a/config", "team/b/config"} {
		lease, err := c.Grant(t.Context(), 3600)
		if err != nil {
			t.Fatal(err)
		}
		put(t, c, key, "of "+key, clientv3.WithLease(lease.ID))
	}
	for _, args := range []string{
		"user add root:toor", "role add root", "user grant-role root root",
		"user add ann:1234", "role add a", "role grant-permission a --prefix readwrite team/a/", "user grant-role ann a", "auth enable",
	} {
		n.Ctl(t, strings.Fields(args)...)
	}
	p := openPage(t, n.URL())
	p.do(chromedp.Navigate(n.URL() + "/ui/"))
	p.enter("User", "ann")
	p.enter("Password", "1234")
	p.press("Log in")
	p.see("of team/a/config")
	p.picture("landing")
	p.find("nfi")
	p.see("1 found among all 1 keys.")
	if got := p.outcome(`import("/ui/api.js").then((api) => api.request("/ui/api/search?prefix=team/")).then((r) => r.status, (e) => e.status)`); got != "403" {
		t.Errorf("a search among the keys of others has the status %s", got)
	}
	for _, tab := range []struct{ name, text string }{
		{"Changes", "Waiting for changes"}, {"Past", "1 key differs"}, {"Leases", "1 lease in your folders"}, {"Cluster", "leader"},
		{"Users", "team/a/*"}, {"Health", "1 of 1 voter"},
	} {
		p.press(tab.name)
		p.see(tab.text)
		p.seeNot("permission")
		p.seeNot("team/b")
	}
}

// TestPhoneShowsWholeKeys looks for the end of a long key in each list of keys.
func TestPhoneShowsWholeKeys(t *testing.T) {
	findBrowser(t)
	const key = "a-folder-with-a-name-that-is-wider-than-any-phone/and-a-key-whose-name-is-just-as-long-as-that"
	n := harness.Start(t, harness.Options{})
	c := n.Client(t)
	lease, err := c.Grant(t.Context(), 3600)
	if err != nil {
		t.Fatal(err)
	}
	p := openPage(t, n.URL())
	p.useScreen(390, 800, "light")
	for _, view := range []struct{ path, ready string }{
		{"live/", "Waiting for changes"}, {"leases/", "1 lease"}, {"cluster/", "Load of"}, {"keys/", "New"}, {"folder/" + key[:50], "New key here"},
	} {
		p.open(view.path)
		p.see(view.ready)
		put(t, c, key, strings.Repeat("a long value ", 500), clientv3.WithLease(lease.ID))
		p.await(`((cells) => cells.length > 0 && cells.every((e) =>
			e.getBoundingClientRect().right <= innerWidth && e.scrollWidth <= e.clientWidth && e.scrollHeight <= e.clientHeight + 1))(
			[...document.querySelectorAll("td.key, .row .label")].filter((e) => e.checkVisibility()))`)
		p.picture(view.path[:4])
	}
}
