package sick

import (
	"flag"
	"fmt"
	"maps"
	"os"
	"runtime"
	"slices"
	"strings"
	"testing"

	"github.com/keelson-db/keelson/test/harness"
)

var writePage = flag.Bool("page", false, "run nothing, and write the stored results into the reference")

const (
	pageFile = "../../../docs/reference/failures.md"
	// The generated part of the page is between these lines.
	pageBegin, pageEnd = "<!-- sick:begin -->\n", "<!-- sick:end -->\n"
)

// updatePage writes the stored results into the page.
func updatePage() error {
	old, err := os.ReadFile(pageFile)
	if err != nil {
		return err
	}
	before, rest, _ := strings.Cut(string(old), pageBegin)
	_, after, found := strings.Cut(rest, pageEnd)
	if !found {
		return fmt.Errorf("%s lacks the lines %q and %q", pageFile, pageBegin, pageEnd)
	}
	var lines []line
	for _, c := range cells() {
		l := line{cell: c}
		if l.keelson, err = loadResult(harness.Keelson, c); err != nil {
			return err
		}
		if l.etcd, err = loadResult(harness.Etcd, c); err != nil {
			return err
		}
		lines = append(lines, l)
	}
	text := summary(lines) + "\n" + table(lines) + "\n" + origin(lines)
	return os.WriteFile(pageFile, []byte(before+pageBegin+text+pageEnd+after), 0o644)
}

// line is one line of the table. A result is nil if none is stored.
type line struct {
	cell          cell
	keelson, etcd *result
}

// summary counts the promises that were kept in the cells that both products have run.
func summary(lines []line) string {
	lines = slices.DeleteFunc(slices.Clone(lines), func(l line) bool { return l.keelson == nil || l.etcd == nil })
	text := fmt.Sprintf("Of the %d cases that both have run:\n\n", len(lines))
	for _, p := range []promise{clientsWork, readyzTrue, livezTrue, returns, dataIntact} {
		var keelson, etcd, onlyEtcd int
		for _, l := range lines {
			switch {
			case l.keelson.keeps(p) && l.etcd.keeps(p):
				keelson, etcd = keelson+1, etcd+1
			case l.keelson.keeps(p):
				keelson++
			case l.etcd.keeps(p):
				etcd, onlyEtcd = etcd+1, onlyEtcd+1
			}
		}
		text += fmt.Sprintf("- %s in **%d** with Keelson, and in %d with etcd", p, keelson, etcd)
		if onlyEtcd > 0 {
			text += fmt.Sprintf("; in %d only with etcd", onlyEtcd)
		}
		text += ".\n"
	}
	return text
}

func table(lines []line) string {
	text := "| Failure | Of | Keelson: failed calls | Gap | The member | `keelson doctor` " +
		"| etcd: failed calls | Gap | The member |\n|---|---|--:|--:|---|---|--:|--:|---|\n"
	for _, l := range lines {
		last := l.cell[len(l.cell)-1]
		title := last.title
		for _, earlier := range l.cell[:len(l.cell)-1] {
			title += fmt.Sprintf(", after: %s (%s)", earlier.title, earlier.role)
		}
		columns := slices.Concat([]string{title, string(last.role)},
			outcome(l.cell, harness.Keelson, l.keelson), []string{diagnosis(l.cell, l.keelson)},
			outcome(l.cell, harness.Etcd, l.etcd))
		text += "| " + strings.Join(columns, " | ") + " |\n"
	}
	return text
}

// warnings are the words for breaches in the column of the member.
var warnings = []struct {
	promise promise
	words   string
}{
	{readyzTrue, "`/readyz` wrong"},
	{livezTrue, "`/livez` wrong"},
	{returns, "needs an operator"},
	{backupRestores, "backup fails"},
	{dataIntact, "data check fails"},
}

// outcome returns the three columns of one product.
func outcome(c cell, product harness.Kind, r *result) []string {
	switch {
	case !c.existsOn(product):
		return []string{"", "", ""}
	case r == nil:
		return []string{"", "", "not measured"}
	case len(r.Steps) < len(c):
		return []string{"", "", "**needs an operator** after the first"}
	}
	f := r.Steps[len(c)-1]
	failed := fmt.Sprint(f.Failed)
	if f.StillFailing > 0 {
		failed = fmt.Sprintf("**%d%%, lasting**", f.StillFailing)
	} else if !r.keeps(clientsWork) {
		failed += ", **lasting at another time**"
	}
	member := string(f.State)
	for _, w := range warnings {
		if !r.keeps(w.promise) {
			member += ", **" + w.words + "**"
		}
	}
	return []string{failed, fmt.Sprintf("%.1f s", f.Gap.Seconds()), member}
}

func diagnosis(c cell, r *result) string {
	if r == nil || len(r.Steps) < len(c) {
		return ""
	}
	text := "nothing"
	if found := r.Steps[len(c)-1].Findings; len(found) > 0 {
		text = "`" + strings.Join(found, "`, `") + "`"
	}
	if !r.keeps(doctorRight) {
		text += ", **not exact**"
	}
	return text
}

// origin says what was measured, and when.
func origin(lines []line) string {
	runs := map[string]bool{}
	for _, l := range lines {
		for product, r := range map[string]*result{"Keelson": l.keelson, "etcd": l.etcd} {
			if r != nil {
				runs[fmt.Sprintf("%s %s on %s", product, r.Version, r.Date)] = true
			}
		}
	}
	return fmt.Sprintf("Measured with `make sick`, on %d processors (%s/%s) that %d clusters shared: %s.\n",
		runtime.NumCPU(), runtime.GOOS, runtime.GOARCH, sideBySide, strings.Join(slices.Sorted(maps.Keys(runs)), "; "))
}

// TestPageShowsBreaches guards against a page that flatters.
func TestPageShowsBreaches(t *testing.T) {
	c, good := cells()[0], &result{Steps: []figures{{State: serving}}}
	if text := table([]line{{c, good, good}}); strings.Contains(text, "**") {
		t.Errorf("a warning without a breach:\n%s", text)
	}
	for _, p := range []promise{clientsWork, readyzTrue, livezTrue, doctorRight, returns, backupRestores, dataIntact} {
		bad := &result{Steps: good.Steps, Breaches: []breach{{Promise: p}}}
		if text := table([]line{{c, bad, good}}); !strings.Contains(text, "**") {
			t.Errorf("no warning without %q:\n%s", p, text)
		}
	}
	bad := &result{Breaches: []breach{{Promise: returns}}}
	if text := summary([]line{{c, bad, good}}); !strings.Contains(text, "in 1 only with etcd") {
		t.Errorf("the summary hides that etcd is better:\n%s", text)
	}
}
