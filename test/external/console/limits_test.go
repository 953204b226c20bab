package console

import (
	"fmt"
	"strings"
	"testing"

	"github.com/chromedp/chromedp"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/keelson-db/keelson/test/harness"
)

// TestLargeDifferences opens the history of values whose differences would fill the page or the memory.
func TestLargeDifferences(t *testing.T) {
	findBrowser(t)
	n := harness.Start(t, harness.Options{})
	c, repeat := n.Client(t), strings.Repeat
	p := openPage(t, n.URL())
	for _, one := range []struct{ key, value, want string }{
		{"all", "[" + repeat("X,", 600_000) + "0]", "Too large to compare"},
		{"last", "[" + repeat("0,", 600_000) + "X]", "599998 equal lines"},
		{"deep", "[" + repeat(repeat("[", 900)+"X"+repeat("]", 900)+",", 500) + "0]", "Too large to compare"},
		{"many", repeat("X\n", 15_000), "The rest is too large to compare"},
	} {
		put(t, c, one.key, strings.ReplaceAll(one.value, "X", "1"))
		put(t, c, one.key, strings.ReplaceAll(one.value, "X", "2"))
		p.do(chromedp.Navigate(n.URL() + "/ui/"))
		p.press("Keys")
		p.press(one.key)
		p.press("History")
		p.see(one.want)
		p.await(`document.querySelectorAll(".diff .line").length <= 2000`)
	}
}

// TestUndoPreview undoes a transaction whose only new key comes after many others, as root and as a user with permission for a part.
func TestUndoPreview(t *testing.T) {
	findBrowser(t)
	n := harness.Start(t, harness.Options{Args: []string{"--bcrypt-cost=4"}})
	c := n.Client(t)
	put(t, c, "app/config", "old")
	for i := range 120 {
		put(t, c, fmt.Sprint("many/", i), "v")
	}
	if _, err := c.Txn(t.Context()).Then(clientv3.OpPut("app/config", "new"), clientv3.OpDelete("many/", clientv3.WithPrefix()), clientv3.OpPut("z", "v")).Commit(); err != nil {
		t.Fatal(err)
	}
	for _, args := range []string{
		"user add root:toor", "role add root", "user grant-role root root",
		"user add ann:1234", "role add app", "role grant-permission app --prefix readwrite app/", "role grant-permission app read z",
		"user grant-role ann app", "auth enable",
	} {
		n.Ctl(t, strings.Fields(args)...)
	}
	preview := func(user, password string) *page {
		p := openPage(t, n.URL())
		p.enter("User", user)
		p.enter("Password", password)
		p.press("Log in")
		p.press("app/")
		p.press("config")
		p.press("History")
		p.press("Undo this change")
		return p
	}
	p := preview("root", "toor")
	p.see("Keys: 1 to delete, 1 to change, 120 to restore.")
	p.see("and 22 more keys")
	p.await(`document.querySelector("dialog h3").textContent === "z" && !document.querySelector("dialog").innerText.includes("partial")`)
	p.picture("totals")
	p = preview("ann", "1234")
	p.see("Keys: 0 to delete, 1 to change, 0 to restore.")
	p.see("This undo is partial")
	p.picture("partial")
}
