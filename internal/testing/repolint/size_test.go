package repolint

import (
	"fmt"
	"go/ast"
	"maps"
	"path"
	"slices"
	"strings"
	"testing"
)

// Limits, in lines. Good files have 100 to 300.
const (
	maxFileLines     = 600
	maxFunctionLines = 70
	// maxPackageLines counts the files of a package without tests. A longer package usually holds two things.
	maxPackageLines = 2500
	// maxLargePackageLines is the limit of the packages in largePackages.
	maxLargePackageLines = 6000
)

// largePackages may be longer than maxPackageLines, for the reason given.
var largePackages = map[string]string{
	"config": "one table row for each of etcd's 120 flags; the logger is its second noun, split it off when it grows",
	"mvcc": "index, history, ranges, hashes and GC meet at one revision; splitting them would export their locks: " +
		"about 4,500 lines",
	"sim":       "members, network, clients and operators of one simulated cluster act on each other: one file each",
	"server":    "it assembles all other packages: building, starting, joining and coming back are one file each and share what is open",
	"consensus": "one state machine around the raft node decides about order, reads, changes, leadership and lag: one file each",
	"grpchttp2": "HTTP/2's streams, gRPC's messages and the way to handlers meet under one lock in each connection; splitting them would cost " +
		"the goroutines and queues between them that this package exists to avoid",
	"peer":    "greetings, lanes and requests share the connections to each member",
	"doctor":  "one short file of rules for each subject, all of which read the same facts",
	"backup":  "writing, judging and restoring a backup read the same names and must agree about what they mean",
	"peer":    "dialling, accepting, refusing and requests all work on the same two connections to a member",
	"doctor":  "one small file of rules for each subject; all read the same facts",
	"raftlog": "format, recovery and recycling argue about the same bytes",
	"sqllog": "the log, the objects and the tables for queries in two databases: they share the connections, which are opened again and repeat " +
		"statements, and check each other's rows",
	"storage": "one engine over two stores, the formats of the rows in it, and the replacement of its directory",
	"rpc": "one file for each part of etcd's eight services, and what all of them share: admission, authentication and the table of errors: " +
		"about 4,450 lines",
}

// longTables are functions that may be longer than maxFunctionLines, for the reason given.
var longTables = map[string]string{
	"metrics.etcdMetrics":        "a table: one row for each metric of etcd",
	"web.TestResponsesMatchEtcd": "a table: one row for each HTTP request",
}

func checkSize(all []*sourceFile) []string {
	var findings []string
	packages := map[string]int{}
	for _, s := range all {
		if s.isGenerated() {
			continue
		}
		lines := strings.Count(s.text, "\n")
		if lines > maxFileLines {
			findings = append(findings, s.fileFinding("%d lines, the limit is %d: split the file, each part about one thing", lines, maxFileLines))
		}
		if s.inProduct() && !s.isTest() {
			packages[path.Dir(s.path)] += lines
		}
		findings = append(findings, longFunctions(s)...)
	}
	for _, pkg := range slices.Sorted(maps.Keys(packages)) {
		lines, limit := packages[pkg], maxPackageLines
		if largePackages[pkgOf(pkg)] != "" {
			limit = maxLargePackageLines
		}
		if lines > limit {
			findings = append(findings, fmt.Sprintf("%s: %d lines without tests, the limit is %d: split the package if it "+
				"holds two things, or give the reason in largePackages (internal/testing/repolint/size_test.go)", pkg, lines, limit))
		}
	}
	return findings
}

func longFunctions(s *sourceFile) []string {
	var findings []string
	for _, d := range s.tree.Decls {
		f, ok := d.(*ast.FuncDecl)
		if !ok || f.Body == nil {
			continue
		}
		lines := s.fset.Position(f.End()).Line - s.fset.Position(f.Pos()).Line + 1
		if lines > maxFunctionLines && longTables[s.pkg()+"."+f.Name.Name] == "" {
			findings = append(findings, s.findingAt(f.Pos(), "%s has %d lines, the limit is %d: a function fits on a screen, "+
				"move its parts into functions of their own", f.Name.Name, lines, maxFunctionLines))
		}
	}
	return findings
}

// TestSizeIsChecked builds sources at the limits and beyond.
func TestSizeIsChecked(t *testing.T) {
	file := func(name string, lines int, body string) *sourceFile {
		text := "package x\n" + body
		s, err := parse(name, text+strings.Repeat("//\n", lines-strings.Count(text, "\n")))
		if err != nil {
			t.Fatal(err)
		}
		return s
	}
	function := func(lines int) string { return "func f() {\n" + strings.Repeat("_ = 0\n", lines-2) + "}\n" }
	for _, c := range []struct {
		name  string
		files []*sourceFile
		want  int
	}{
		{"a file at the limit", []*sourceFile{file("internal/api/web/a.go", maxFileLines, "")}, 0},
		{"a file beyond it", []*sourceFile{file("internal/api/web/a.go", maxFileLines+1, "")}, 1},
		{"a generated file beyond it", []*sourceFile{file("internal/api/web/a.go", maxFileLines+1, "\n// Code generated by x. DO NOT EDIT.\n")}, 0},
		{"a function at the limit", []*sourceFile{file("internal/api/web/a.go", 200, function(maxFunctionLines))}, 0},
		{"a function beyond it", []*sourceFile{file("internal/api/web/a.go", 200, function(maxFunctionLines+1))}, 1},
		{"a large package", slices.Repeat([]*sourceFile{file("internal/api/web/a.go", 501, "")}, 5), 1},
		{"a large package of tests", slices.Repeat([]*sourceFile{file("internal/api/web/a_test.go", 501, "")}, 5), 0},
	} {
		if got := checkSize(c.files); len(got) != c.want {
			t.Errorf("%s: %d findings, want %d: %v", c.name, len(got), c.want, got)
		}
	}
}
