package console

import (
	"fmt"
	"testing"

	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/keelson-db/keelson/test/harness"
)

// TestKeysWithAnyBytes opens, changes and deletes keys whose names are easily changed on the way.
func TestKeysWithAnyBytes(t *testing.T) {
	findBrowser(t)
	n := harness.Start(t, harness.Options{})
	c := n.Client(t)
	names := map[string]string{
		"a//b": "b", "a/../c": "c", "dir/%2F?x=#y&z": "%2F?x=#y&z", "dir/ключ 🔑": "ключ 🔑", "dir/\xff\x00end": `\xff\x00end`, "dir/": "(empty name)", "with space": "with space",
	}
	for key := range names {
		put(t, c, key, "the value")
	}
	p := openPage(t, n.URL())
	p.press("a/")
	p.press("/")
	p.press("../")
	p.press("dir/")
	for key, label := range names {
		p.press(label)
		p.await(fmt.Sprintf(`document.querySelector(".facts")?.textContent.includes("Revision") && document.querySelector("pre.code")?.textContent === "the value" &&
			document.querySelector("[aria-selected=true] .label")?.textContent === %q`, label))
		p.press("Delete")
		p.press("Delete")
		p.see("This key does not exist")
		if got := value(t, c, key); got != "none" {
			t.Errorf("%q is still there", key)
		}
	}
}

// TestTreeWithoutMouse walks through a tree with thousands of keys with the keyboard, and goes to a key far down.
func TestTreeWithoutMouse(t *testing.T) {
	findBrowser(t)
	n := harness.Start(t, harness.Options{})
	c := n.Client(t)
	put(t, c, "a", "1")
	for first := 0; first < 3000; first += 100 {
		var puts []clientv3.Op
		for i := first; i < first+100; i++ {
			puts = append(puts, clientv3.OpPut(fmt.Sprintf("m/%04d", i), fmt.Sprintf("value %d", i)))
		}
		if _, err := c.Txn(t.Context()).Then(puts...).Commit(); err != nil {
			t.Fatal(err)
		}
	}
	p := openPage(t, n.URL())
	p.see("3,000")
	active := func(label string) {
		t.Helper()
		p.await(fmt.Sprintf(`document.getElementById(document.activeElement.getAttribute("aria-activedescendant"))?.querySelector(".label").textContent === %q`, label))
	}
	press := func(keys ...string) {
		t.Helper()
		for _, key := range keys {
			p.do(chromedp.KeyEvent(key))
		}
	}
	p.do(chromedp.Focus(`.tree`))
	press(kb.ArrowDown)
	active("m/")
	press(kb.ArrowRight)
	p.see("0001")
	press(kb.ArrowRight, kb.ArrowDown)
	active("0001")
	press(kb.Enter)
	p.see("value 1")
	press(kb.End)
	active("Loading …")
	press(kb.ArrowLeft)
	active("m/")
	press(kb.ArrowLeft, kb.ArrowUp)
	active("a")
	p.await(`document.querySelectorAll("[role=treeitem]").length === 2`)

	press("/")
	p.await(`document.activeElement.type === "search"`)
	p.enter("Find a key", "m/27") // the driver also types the character of a key that the page has handled
	p.await(`document.querySelectorAll("[role=option]").length === 12`)
	press(kb.ArrowDown, kb.ArrowDown, kb.Enter)
	p.see("value 2701")
	p.await(`document.querySelector("[aria-selected=true] .label")?.textContent === "2701"`)
	p.press("… more")
	p.await(`document.querySelectorAll("[role=treeitem]").length < 100`) // only those in view are elements
	p.picture("tree")
}
