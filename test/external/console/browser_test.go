package console

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/chromedp/cdproto/emulation"
	"github.com/chromedp/chromedp"

	"github.com/keelson-db/keelson/test/harness"
)

var (
	browser     = flag.Bool("browser", false, "run the tests in Chromium, which `make console` installs")
	screenshots = flag.String("screenshots", "", "directory for pictures of the pages")
)

func TestMain(m *testing.M) { harness.Main(m, 2) }

// shownTimeout is the timeout for the page to show what a test expects.
const shownTimeout = 20 * time.Second

// page is a tab of a browser. An error that the browser reports fails the test, such as one in a script or a violated
// policy.
type page struct {
	t   *testing.T
	ctx context.Context
	url string // of the member
}

// findBrowser returns the path of Chromium, or skips the test if it is not to use one.
func findBrowser(t *testing.T) string {
	t.Helper()
	if !*browser {
		t.Skip("NOT TESTED HERE: run the test with: make console")
	}
	for _, name := range []string{os.Getenv("CHROMIUM"), "chromium", "chromium-browser", "google-chrome"} {
		if path, err := exec.LookPath(name); name != "" && err == nil {
			return path
		}
	}
	t.Fatal("chromium is not installed: run the test with make console, or set CHROMIUM to its path")
	return ""
}

// openPage starts a browser and opens the keys in the console of a member.
func openPage(t *testing.T, url string) *page {
	t.Helper()
	options := append(chromedp.DefaultExecAllocatorOptions[:],
		chromedp.ExecPath(findBrowser(t)), chromedp.UserDataDir(t.TempDir()), chromedp.DisableGPU, chromedp.WindowSize(1280, 800),
		chromedp.Flag("disable-quic", true), chromedp.Flag("disable-component-update", true),
		chromedp.Flag("disable-background-networking", true), chromedp.Flag("no-proxy-server", true),
		chromedp.Flag("host-resolver-rules", "MAP *.test 127.0.0.1, MAP * ~NOTFOUND, EXCLUDE 127.0.0.1, EXCLUDE localhost"))
	if os.Geteuid() == 0 {
		options = append(options, chromedp.NoSandbox) // Chromium does not start as root with it
	}
	ctx, cancel := chromedp.NewExecAllocator(t.Context(), options...)
	t.Cleanup(cancel)
	ctx, closePage := chromedp.NewContext(ctx)
	p := &page{t, ctx, url}
	messages := chromedp.Console(ctx)
	checked := make(chan struct{})
	go func() {
		defer close(checked)
		for m, err := range messages {
			if err != nil {
				return
			}
			// The browser also reports each response with an error status, which some tests want.
			if m.IsException() || m.Type == "error" && m.Source != "network" && !aboutOrigins(m.Text) {
				t.Errorf("the browser reports: %s", m)
			}
		}
	}()
	t.Cleanup(func() { closePage(); <-checked })
	p.do(chromedp.Navigate(url + "/ui/#/keys/"))
	return p
}

// aboutOrigins reports whether a message is one that tests with other origins and names cause on purpose.
func aboutOrigins(text string) bool {
	return strings.Contains(text, "blocked by CORS policy") || strings.Contains(text, "origin was untrustworthy")
}

// do carries out actions.
func (p *page) do(actions ...chromedp.Action[chromedp.Void]) {
	p.t.Helper()
	if err := chromedp.Do(p.ctx, actions...); err != nil {
		p.fail(err)
	}
}

// fail ends the test and reports what the page shows.
func (p *page) fail(err error) {
	p.t.Helper()
	text, _ := chromedp.Run(p.ctx, chromedp.Evaluate[string](`document.body.innerText`))
	p.picture("failed")
	p.t.Fatalf("%v; the page shows:\n%.2000s", err, text)
}

// await waits until a JavaScript expression is true.
func (p *page) await(expression string) {
	p.t.Helper()
	err := harness.Poll(shownTimeout, func() error {
		ok, err := chromedp.Run(p.ctx, chromedp.Evaluate[bool](expression))
		if err == nil && !ok {
			err = errors.New("it is false")
		}
		return err
	})
	if err != nil {
		p.fail(fmt.Errorf("wait for %s: %w", expression, err))
	}
}

// see waits until the page shows a text.
func (p *page) see(text string) {
	p.t.Helper()
	p.await(fmt.Sprintf("document.body.innerText.includes(%q)", text))
}

// seeNot waits until the page does not show a text any more.
func (p *page) seeNot(text string) {
	p.t.Helper()
	p.await(fmt.Sprintf("!document.body.innerText.includes(%q)", text))
}

// press presses a button, a link or a row by its text or label. An open dialog has priority.
func (p *page) press(label string) {
	p.t.Helper()
	p.await(fmt.Sprintf(`(() => {
		const all = (document.querySelector("dialog") ?? document).querySelectorAll("button, a, summary, [role=treeitem], [role=option]");
		const found = [...all].find((e) => e.checkVisibility() && [e.textContent.trim(), e.getAttribute("aria-label"), e.querySelector(".label")?.textContent].includes(%q));
		found?.click();
		return !!found;
	})()`, label))
}

// enter replaces the text of the field with a label.
func (p *page) enter(label, text string) {
	p.t.Helper()
	p.await(fmt.Sprintf(`(() => {
		const field = [...document.querySelectorAll("input, textarea, select")].find((e) => e.checkVisibility() &&
			(e.getAttribute("aria-label") ?? e.closest("label")?.firstChild.textContent) === %q);
		if (!field) return false;
		field.value = %q;
		field.dispatchEvent(new Event("input", { bubbles: true }));
		field.dispatchEvent(new Event("change", { bubbles: true }));
		return true;
	})()`, label, text))
}

// picture stores a screenshot if the test has a directory for them.
func (p *page) picture(name string) {
	p.t.Helper()
	if *screenshots == "" {
		return
	}
	png, err := chromedp.Run(p.ctx, chromedp.CaptureScreenshot())
	if err == nil {
		err = os.WriteFile(filepath.Join(*screenshots, strings.ReplaceAll(p.t.Name(), "/", "-")+"-"+name+".png"), png, 0o600)
	}
	if err != nil {
		p.t.Error(err)
	}
}

// useScreen sets the size of the page and its colour scheme, light or dark.
func (p *page) useScreen(width, height int64, scheme string) {
	p.t.Helper()
	if _, err := chromedp.Call(p.ctx, emulation.SetDeviceMetricsOverride, emulation.SetDeviceMetricsOverrideParams{
		Width: width, Height: height, DeviceScaleFactor: 1, Mobile: width < 700}); err != nil {
		p.fail(err)
	}
	if _, err := chromedp.Call(p.ctx, emulation.SetEmulatedMedia, emulation.SetEmulatedMediaParams{
		Features: []*emulation.MediaFeature{{Name: "prefers-color-scheme", Value: scheme}}}); err != nil {
		p.fail(err)
	}
}
