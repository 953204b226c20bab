package console

import (
	"fmt"
	"testing"

	"github.com/chromedp/chromedp"

	"github.com/keelson-db/keelson/test/harness"
)

// seeBanner waits until a banner with a text and with advice is above each tab.
func (p *page) seeBanner(text string) {
	p.t.Helper()
	for _, tab := range []string{"Keys", "Changes", "Leases", "Cluster", "Users", "Health"} {
		p.press(tab)
		p.await(fmt.Sprintf(`document.querySelector("[aria-current]")?.textContent === %q &&
			[%q, "What to do"].every((text) => document.querySelector(".banner")?.innerText.includes(text))`, tab, text))
	}
}

// pictures stores the page as a desktop in both themes and a phone show it, and checks its accessibility.
func (p *page) pictures(name string) {
	p.t.Helper()
	p.useScreen(390, 800, "light")
	p.await("document.documentElement.scrollWidth <= innerWidth")
	p.picture(name + "-phone")
	p.useScreen(1280, 800, "dark")
	p.picture(name + "-dark")
	p.useScreen(1280, 800, "light")
	p.checkAccessibility(name)
	p.picture(name)
}

// TestBadDay watches a cluster lose one member, then its quorum, recover, and lose the member that serves the page.
func TestBadDay(t *testing.T) {
	findBrowser(t)
	c := harness.StartCluster(t, harness.ClusterConfig{})
	fill(t, c.Client(t))
	leader, followers := c.Leader(t), c.Followers(t)
	own, other := followers[0], followers[1]
	p := openPage(t, own.URL())
	p.do(chromedp.Navigate(own.URL() + "/ui/"))
	p.see("3 of 3 voters")
	p.see("voters-on-one-host") // a finding that only doctor's rules know
	p.await(`!document.querySelector(".banner") && document.querySelectorAll(".axis time").length >= 3`)
	p.pictures("healthy")

	other.Kill9(t)
	p.seeBanner(other.Name + " is down")
	p.see("2 of 3 voters")
	p.see("journalctl -u keelson")
	p.pictures("member-dead")
	p.press("Cluster")
	p.see("Load of 2 of 3 members")
	p.picture("member-dead-cluster")

	leader.Kill9(t)
	p.seeBanner("The quorum is lost: 1 of 3 voters answers.")
	p.see("keelson recover")
	p.do(chromedp.Navigate(own.URL() + "/ui/")) // the page also opens without a quorum
	p.see("Lost: 2 are needed.")
	p.seeNot("keelson member remove")
	p.pictures("quorum-lost")
	p.press("Keys")
	p.see("Try again")
	p.picture("quorum-lost-keys")

	c.Start(t, leader)
	c.Start(t, other)
	p.press("Health")
	p.see("3 of 3 voters")
	p.await(`!document.querySelector(".banner")`)

	own.Kill9(t)
	p.see(own.Name + " does not answer.")
	p.see("Health unknown")
	p.seeNot("3 of 3 voters")
	p.picture("own-dead")
}

// TestReadReplica watches a read replica lose the leader, from both sides.
func TestReadReplica(t *testing.T) {
	findBrowser(t)
	c := harness.StartCluster(t, harness.ClusterConfig{Size: 1, Proxied: true})
	voter, replica := c.Members[0], c.JoinReplica(t)
	c.Start(t, replica)
	p := openPage(t, voter.URL())
	p.do(chromedp.Navigate(voter.URL() + "/ui/"))
	p.see("1 of 1 in step")
	p.see("Healthy")
	p.pictures("replica")

	c.Proxy.BreakBoth(voter.Index, replica.Index, harness.Fault{Cut: true})
	p.see("replica-down")
	p.see("0 of 1 in step")
	p.see("1 of 1 voter")
	p.await(`!document.querySelector(".banner")`)
	p.press("Cluster")
	p.see("read replica")

	p.do(chromedp.Navigate(replica.URL() + "/ui/#/cluster/"))
	p.see("cut off, up to")
	p.see("Only read replicas answer")
	p.seeNot("The quorum is lost")
	p.picture("replica-cut-off")
}

// TestLoadCoversTheCluster writes through one member and looks at another one.
func TestLoadCoversTheCluster(t *testing.T) {
	findBrowser(t)
	c := harness.StartCluster(t, harness.ClusterConfig{})
	followers := c.Followers(t)
	load(t, followers[1].Client(t))
	p := openPage(t, followers[0].URL())
	p.press("Cluster")
	p.see("Load of the cluster")
	p.await(`[...document.querySelectorAll("tr")].some((row) => row.innerText.startsWith("sensors/") && row.querySelector("[data-label='Writes/s']").textContent)`)
	p.picture("load")
}
