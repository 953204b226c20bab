package main

import (
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

func documentWith(t *testing.T, text string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "performance.md")
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

func TestWriteReplacesOnlyTheTable(t *testing.T) {
	path := documentWith(t, "before\n"+markerBegin+"\nstale\n"+markerEnd+"\nafter\n")
	set, err := parseFlags([]string{"-write", path}, io.Discard)
	if err != nil {
		t.Fatal(err)
	}
	side := func(cpu, calls float64) block {
		f := figures{serverCPU.name: cpu, rate.name: calls, p99.name: 900}
		return block{"put1": f, "put64": f, "kubefull": f}
	}
	pairs := []pair{{A: side(10, 3000), B: side(40, 1000)}}
	rep := report{
		A: "keelson", B: "etcd", AVer: "build 1", BVer: "etcd 3", Command: "the command", chosen: set.chooses,
		Results: []result{{Group: "put", Pairs: pairs}, {Group: "kube", Pairs: pairs}},
	}
	if err := set.print(rep, io.Discard); err != nil {
		t.Fatal(err)
	}
	data, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	text := strings.Join(strings.Fields(string(data)), " ")
	const cells = " | 10.0 µs / 40.0 µs (4.00×) | 3,000/s / 1,000/s (3.00×) | 900 µs / 900 µs (1.00×) |"
	for _, want := range []string{
		"before " + markerBegin, markerEnd + " after", "build 1; etcd 3", "`the command`",
		"| 1 | put, one client" + cells, "64 in flight | server CPU | 10.0 µs | 40.0 µs | 4.00× |",
		"0.200 busy cores", "etcd: 0.800.",
	} {
		if !strings.Contains(text, want) {
			t.Errorf("no %q in\n%s", want, data)
		}
	}
	if strings.Contains(text, "stale") || strings.Contains(text, "put, 64 in flight") {
		t.Errorf("the former table or another row is in\n%s", data)
	}
}

func TestWriteChoosesExactlyTheHeadlineRows(t *testing.T) {
	set, err := parseFlags([]string{"-write", "../../../docs/reference/performance.md"}, io.Discard)
	if err != nil {
		t.Fatal(err)
	}
	chosen := slices.DeleteFunc(rowIDs(), func(id string) bool { return !set.chooses(id) })
	if !slices.Equal(chosen, headlineRows()) || set.pairs != headlinePairs {
		t.Errorf("%d pairs of the rows %q, want %d of %q", set.pairs, chosen, headlinePairs, headlineRows())
	}
}

func TestWriteIsRefusedBeforeMeasuring(t *testing.T) {
	good := documentWith(t, markerBegin+markerEnd)
	for _, args := range [][]string{
		{good, "-rows", "put"},
		{good, "-quick"},
		{good, "-profile", "x"},
		{good, "-b", kineName, "-postgres", "x"},
		{good + ".missing"},
		{documentWith(t, "no markers")},
		{documentWith(t, markerBegin)},
		{documentWith(t, markerEnd+markerBegin)},
	} {
		if _, err := parseFlags(append([]string{"-write"}, args...), io.Discard); err == nil {
			t.Errorf("-write %q was accepted", args)
		}
	}
}
