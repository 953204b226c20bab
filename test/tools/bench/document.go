package main

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
)

// The comments that enclose the table in a document.
const (
	markerBegin = "<!-- bench:begin -->"
	markerEnd   = "<!-- bench:end -->"
)

// headlinePairs is the number of block pairs per group with -write. It keeps the run below ten minutes.
const headlinePairs = 2

// headlineRows returns the IDs of the rows that -write measures.
func headlineRows() []string {
	return []string{
		"kubesteady", "kubefull", "kubebytes", "bigload", "bigstart", "bighash", "bigsnapshot", "bigjoin", "bigcompact",
		"bigbackup", "bigrestore", "put1", "putstreams", "getstreams", "list",
	}
}

// chooseHeadline selects the rows of the document, and checks that it has a place for them before anything is measured.
func (set *settings) chooseHeadline() error {
	if len(set.rows) > 0 || set.quick || set.datastore || set.profile != "" {
		return errors.New("-write measures a fixed set of rows in full: leave out -rows, -quick, -profile and -b kine")
	}
	set.rows = headlineRows()
	if set.pairs <= 0 {
		set.pairs = headlinePairs
	}
	_, _, err := readDocument(set.write)
	return err
}

// headline returns the generated sections of the document.
func (r report) headline() string {
	both := r.A + " / " + r.B
	lines := [][]string{{"Members", "Workload", "Server CPU, " + both, "Throughput, " + both, "p99, " + both}}
	for _, g := range groups() {
		i := slices.IndexFunc(r.Results, func(res result) bool { return res.Group == g.name })
		if i < 0 || g.sheet == sheetKubernetes || g.sheet == sheetBig {
			continue
		}
		members := 1
		if g.sheet == sheetCluster {
			members = clusterSize
		}
		for _, row := range g.rows {
			if !r.chosen(row.id) {
				continue
			}
			line := []string{strconv.Itoa(members), row.title}
			for _, m := range []metric{serverCPU, rate, p99} {
				cell := ""
				if s, found := summarize(r.Results[i].Pairs, row.id, m); found {
					cell = fmt.Sprintf("%s / %s (%s×)", quantity(s.A, m.unit), quantity(s.B, m.unit), number(s.Ratio))
				}
				line = append(line, cell)
			}
			lines = append(lines, line)
		}
	}
	return fmt.Sprintf("## Kubernetes' load\n\n%s\n## A large store\n\n%s\n## Small values\n\n%s\n%s%s",
		r.kubeTable(), r.bigTable(), align(lines), r.runNotes(), r.sizing())
}

// readDocument returns the text of a document before and after its markers.
func readDocument(path string) (before, after string, err error) {
	text, err := os.ReadFile(path)
	if err != nil {
		return "", "", fmt.Errorf("read document: %w", err)
	}
	before, rest, _ := strings.Cut(string(text), markerBegin)
	_, after, found := strings.Cut(rest, markerEnd)
	if !found {
		return "", "", fmt.Errorf("%s has no place for the table: add the lines %q and %q", path, markerBegin, markerEnd)
	}
	return before, after, nil
}

// writeDocument replaces the text between the markers of a document.
func writeDocument(path, table string) error {
	before, after, err := readDocument(path)
	if err != nil {
		return err
	}
	if err := os.WriteFile(path, []byte(before+markerBegin+"\n"+table+markerEnd+after), 0o644); err != nil {
		return fmt.Errorf("write document: %w", err)
	}
	return nil
}
