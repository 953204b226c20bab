package repolint

import (
	"fmt"
	"go/ast"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/etcdctl/v3/ctlv3/command"
	"google.golang.org/grpc"

	"github.com/keelson-db/keelson/internal/base/metrics"
	"github.com/keelson-db/keelson/internal/config"
)

// page is a Markdown file.
type page struct{ name, text string }

func readPages(t *testing.T) map[string]page {
	t.Helper()
	pages := map[string]page{}
	err := walkFiles(func(name, text string) error {
		if path.Ext(name) == ".md" {
			pages[name] = page{name, text}
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	if len(pages) == 0 {
		t.Fatal("there are no pages")
	}
	return pages
}

var (
	link           = regexp.MustCompile(`\]\(([^)\s]+)\)`)
	heading        = regexp.MustCompile(`(?m)^#+ +(.+)$`)
	fence          = regexp.MustCompile("(?ms)^```.*?^```")
	nonAnchorChars = regexp.MustCompile(`[^\p{L}\p{N} _-]`)
)

// anchors returns the anchors of the headings of a page.
func anchors(p page) []string {
	var list []string
	for _, m := range heading.FindAllStringSubmatch(fence.ReplaceAllString(p.text, ""), -1) {
		list = append(list, strings.ReplaceAll(nonAnchorChars.ReplaceAllString(strings.ToLower(m[1]), ""), " ", "-"))
	}
	return list
}

// deadLinks returns a finding for every link of a page to a missing page or heading of the repository.
func deadLinks(p page, pages map[string]page, exists func(string) bool) []string {
	var findings []string
	for i, line := range strings.Split(p.text, "\n") {
		for _, m := range link.FindAllStringSubmatch(line, -1) {
			if strings.Contains(m[1], "://") {
				continue
			}
			file, anchor, _ := strings.Cut(m[1], "#")
			target := p.name
			if file != "" {
				target = path.Join(path.Dir(p.name), file)
			}
			switch {
			case !exists(target):
				findings = append(findings, fmt.Sprintf("%s:%d: the link %s has no target: correct it or write the page", p.name, i+1, m[1]))
			case anchor != "" && !slices.Contains(anchors(pages[target]), anchor):
				findings = append(findings, fmt.Sprintf("%s:%d: %s has no heading for #%s", p.name, i+1, target, anchor))
			}
		}
	}
	return findings
}

// TestLinksHaveTargets follows every link from page to page.
func TestLinksHaveTargets(t *testing.T) {
	pages := readPages(t)
	exists := func(name string) bool {
		_, err := os.Stat(root + "/" + name)
		return err == nil
	}
	for _, p := range pages {
		report(t, deadLinks(p, pages, exists))
	}
}

// TestDeadLinksAreReported checks links between two invented pages.
func TestDeadLinksAreReported(t *testing.T) {
	pages := map[string]page{"a.md": {"a.md", "[x](dir/b.md#the-end) [y](dir/c.md) [z](dir/b.md#no) [w](https://x.example/)"},
		"dir/b.md": {"dir/b.md", "# The end!\n```\n# no\n```\n"}}
	got := deadLinks(pages["a.md"], pages, func(n string) bool { _, ok := pages[n]; return ok })
	want := []string{"a.md:1: the link dir/c.md has no target: correct it or write the page", "a.md:1: dir/b.md has no heading for #no"}
	if !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

// pagePath matches the path of a page from the root of the repository, with an optional anchor.
var pagePath = regexp.MustCompile(`\bdocs/[\w/-]+\.md(?:#[\w-]+)?`)

// TestPagesNamedInSourcesExist checks the pages and headings that comments, messages, alerts and test data refer to.
func TestPagesNamedInSourcesExist(t *testing.T) {
	pages, found := readPages(t), 0
	err := walkFiles(func(name, text string) error {
		if path.Ext(name) == ".md" {
			return nil
		}
		for _, reference := range pagePath.FindAllString(text, -1) {
			found++
			file, anchor, _ := strings.Cut(reference, "#")
			if p, ok := pages[file]; !ok || anchor != "" && !slices.Contains(anchors(p), anchor) {
				t.Errorf("%s: %s does not exist", name, reference)
			}
		}
		return nil
	})
	if err != nil || found == 0 {
		t.Errorf("%d references were read: %v", found, err)
	}
}

// TestDocumentedMakeTargetsExist checks that every `make x` in a page is a target of the Makefile.
func TestDocumentedMakeTargetsExist(t *testing.T) {
	text, err := os.ReadFile(root + "/Makefile")
	if err != nil {
		t.Fatal(err)
	}
	named := regexp.MustCompile("(?m)(?:^|`)make ([a-z0-9-]+)")
	for _, p := range readPages(t) {
		for _, m := range named.FindAllStringSubmatch(p.text, -1) {
			if !strings.Contains(string(text), "\n"+m[1]+":") {
				t.Errorf("%s: `make %s` is not in the Makefile", p.name, m[1])
			}
		}
	}
}

var flagName = regexp.MustCompile(`(?m)(?:^|[\s` + "`" + `(])--([a-z][a-z0-9-]+)`)

// foreignFlags are the flags of other programs that the guide mentions.
var foreignFlags = strings.Fields(`
	bucket clean create-namespace datastore-endpoint etcd-compaction-interval etcd-servers etcd-upgrade for if-exists input
	lifecycle-configuration namespace now owner path-as-is pwprompt reuse-values set single-transaction storage-media-type`)

// TestDocumentedFlagsExist checks that every flag in the README and the guide is a flag of the server or of its
// client commands.
func TestDocumentedFlagsExist(t *testing.T) {
	pages, known := readPages(t), config.FlagsText()
	var client strings.Builder
	err := walkFiles(func(name, text string) error {
		if strings.HasPrefix(name, "internal/cli/") {
			client.WriteString(text)
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []*cobra.Command{command.NewGetCommand(), command.NewPutCommand(), command.NewDelCommand(), command.NewWatchCommand()} {
		c.Flags().VisitAll(func(f *pflag.Flag) { fmt.Fprintf(&client, "%q", f.Name) })
	}
	for name, p := range pages {
		if name != "README.md" && path.Dir(name) != "docs/guide" {
			continue
		}
		for _, m := range flagName.FindAllStringSubmatch(p.text, -1) {
			if !slices.Contains(foreignFlags, m[1]) && !strings.Contains(known, "--"+m[1]) && !strings.Contains(client.String(), `"`+m[1]+`"`) {
				t.Errorf("%s: there is no flag --%s", name, m[1])
			}
		}
	}
}

// compatFlags are the sections of docs/reference/compatibility.md in which a flag may stand, by the mark that the usage text
// gives it.
var compatFlags = map[string]string{"": "### Used", "[no effect]": "### Taken without effect"}

// TestCompatListsEveryFlag checks that docs/reference/compatibility.md lists every flag of etcd in the right table.
func TestCompatListsEveryFlag(t *testing.T) {
	text := readPages(t)["docs/reference/compatibility.md"].text
	section := func(title string) string {
		_, rest, ok := strings.Cut(text, title+"\n")
		if !ok {
			t.Fatalf("docs/reference/compatibility.md has no section %q", title)
		}
		body, _, _ := strings.Cut(rest, "\n##")
		return body
	}
	flags := regexp.MustCompile(`(?m)^  --([a-z0-9-]+) .*?(\[no effect\])?$`).FindAllStringSubmatch(config.FlagsText(), -1)
	if len(flags) < 100 {
		t.Fatalf("found only %d flags: the pattern no longer reads the usage text", len(flags))
	}
	for _, m := range flags {
		for mark, title := range compatFlags {
			if listed := strings.Contains(section(title), "`"+m[1]+"`"); listed != (mark == m[2]) {
				t.Errorf("docs/reference/compatibility.md: the flag `%s` belongs under %q and nowhere else", m[1], compatFlags[m[2]])
			}
		}
	}
}

// TestCompatListsEveryCall checks that docs/reference/compatibility.md names every call of etcd's services.
func TestCompatListsEveryCall(t *testing.T) {
	text := readPages(t)["docs/reference/compatibility.md"].text
	for _, service := range []grpc.ServiceDesc{
		pb.KV_ServiceDesc, pb.Watch_ServiceDesc, pb.Lease_ServiceDesc,
		pb.Cluster_ServiceDesc, pb.Maintenance_ServiceDesc, pb.Auth_ServiceDesc,
	} {
		var calls []string
		for _, m := range service.Methods {
			calls = append(calls, m.MethodName)
		}
		for _, s := range service.Streams {
			calls = append(calls, s.StreamName)
		}
		for _, call := range calls {
			if !regexp.MustCompile(`\b` + call + `\b`).MatchString(text) {
				t.Errorf("docs/reference/compatibility.md says nothing about the call %s.%s", service.ServiceName, call)
			}
		}
	}
}

// TestCompatListsEveryMetric checks that docs/reference/compatibility.md names every metric of a server, except those of the Go
// runtime and the Prometheus library.
func TestCompatListsEveryMetric(t *testing.T) {
	text := readPages(t)["docs/reference/compatibility.md"].text
	descriptions := make(chan *prometheus.Desc)
	go func() {
		defer close(descriptions)
		metrics.New().Registry.Describe(descriptions)
	}()
	named := regexp.MustCompile(`fqName: "((?:etcd|grpc|os|keelson)_[^"]+)"`)
	count := 0
	for d := range descriptions {
		if m := named.FindStringSubmatch(d.String()); m != nil {
			count++
			if !strings.Contains(text, "`"+m[1]+"`") {
				t.Errorf("docs/reference/compatibility.md says nothing about the metric %s", m[1])
			}
		}
	}
	if count < 80 {
		t.Errorf("found only %d metrics: the pattern no longer reads descriptions", count)
	}
}

// goName matches a Go name in a code span: package.Name, Type.Method or package.Type.Method.
var goName = regexp.MustCompile("`((?:[a-z]\\w*\\.)?[A-Z]\\w*(?:\\.[A-Z]\\w*)?)[`(]")

// TestArchitectureNamesExist checks that the code has every Go name with a dot in docs/internals/architecture.md.
func TestArchitectureNamesExist(t *testing.T) {
	all, err := readSources()
	if err != nil {
		t.Fatal(err)
	}
	declared := map[string]bool{}
	for _, s := range all {
		for _, d := range s.tree.Decls {
			if f, ok := d.(*ast.FuncDecl); ok && f.Recv != nil {
				declared[receiverType(f)+"."+f.Name.Name] = true
			}
		}
		ast.Inspect(s.tree, func(n ast.Node) bool {
			if name, ok := n.(*ast.Ident); ok {
				declared[path.Base(s.pkg())+"."+name.Name] = true
			}
			return true
		})
	}
	for _, m := range goName.FindAllStringSubmatch(readPages(t)["docs/internals/architecture.md"].text, -1) {
		parts := strings.Split(m[1], ".")
		for i := range len(parts) - 1 {
			if name := parts[i] + "." + parts[i+1]; !declared[name] {
				t.Errorf("docs/internals/architecture.md: `%s` does not exist: there is no %s", m[1], name)
			}
		}
	}
}

// TestDoctorFindingsAreDocumented checks that the guide lists every finding of `keelson doctor`.
func TestDoctorFindingsAreDocumented(t *testing.T) {
	guide, found := readPages(t)["docs/guide/troubleshooting.md"].text, 0
	err := walkFiles(func(name, text string) error {
		if !strings.HasPrefix(name, "internal/service/doctor/") || strings.HasSuffix(name, "_test.go") {
			return nil
		}
		for _, m := range regexp.MustCompile(`ID\b[^"\n]*"([a-z]+-[a-z-]+)"`).FindAllStringSubmatch(text, -1) {
			if found++; !strings.Contains(guide, "`"+m[1]+"`") {
				t.Errorf("docs/guide/troubleshooting.md does not list the finding %s", m[1])
			}
		}
		return nil
	})
	if err != nil || found < 20 {
		t.Errorf("only %d findings were read: %v", found, err)
	}
}
