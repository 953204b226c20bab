package main

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"time"
	"unicode/utf8"
)

// report is a finished run with everything needed to print it.
type report struct {
	Command string    `json:"command"`
	Date    time.Time `json:"date"`
	Host    host      `json:"host"`
	A       string    `json:"a"`
	B       string    `json:"b"`
	AVer    string    `json:"a_version"`
	BVer    string    `json:"b_version"`
	Results []result  `json:"results"`

	keys      string // number of keys of the rows with large stores
	chosen    func(id string) bool
	gigabytes float64 // of the large store of pods
}

// tables returns all sheets that have results.
func (r report) tables() string {
	var tables []string
	for _, on := range sheets() {
		if table := r.table(on); table != "" {
			tables = append(tables, table)
		}
	}
	if table := r.bigTable(); table != "" {
		tables = append(tables, table)
	}
	return strings.Join(tables, "\n")
}

// table returns a sheet of the report as a Markdown table with notes. It is empty without results.
func (r report) table(on sheet) string {
	lines := [][]string{{"Workload", "Metric", r.A, r.B, "ratio", "range"}}
	byName := map[string]group{}
	for _, g := range groups() {
		byName[g.name] = g
	}
	r.Results = slices.DeleteFunc(slices.Clone(r.Results), func(res result) bool { return byName[res.Group].sheet != on })
	if len(r.Results) == 0 {
		return ""
	}
	for _, res := range r.Results {
		for _, row := range byName[res.Group].rows {
			if r.chosen(row.id) {
				lines = append(lines, r.rowLines(res.Pairs, row)...)
			}
		}
	}
	return align(lines) + "\n" + r.notes(on)
}

func (r report) rowLines(pairs []pair, row row) [][]string {
	title := row.title
	if strings.Contains(title, "%s") {
		title = fmt.Sprintf(title, r.keys)
	}
	var lines [][]string
	for _, m := range row.metrics {
		s, found := summarize(pairs, row.id, m)
		if !found {
			continue
		}
		line := append([]string{title, m.name, quantity(s.A, m.unit)}, s.comparison(m)...)
		title = ""
		lines = append(lines, line)
	}
	return lines
}

// comparison returns the cells that compare a product with the first one: its figure, the ratio and the range.
func (s summary) comparison(m metric) []string {
	cells := []string{quantity(s.B, m.unit), "", ""}
	if math.IsNaN(s.B) {
		cells[0] = ""
	}
	if m.ownFigure {
		if s.LowA < s.HighA {
			cells[2] = number(s.LowA) + "–" + number(s.HighA) + " " + m.unit
		}
	} else if !m.noRatio && s.Pairs > 0 {
		cells[1] = fmt.Sprintf("%s×", number(s.Ratio))
		if s.Pairs > 1 {
			cells[2] = number(s.Low) + "–" + number(s.High)
		}
	}
	return cells
}

// disturbance returns the shares of the machine that other processes and the hypervisor used, for each row of each
// block.
func (r report) disturbance() (other, stolen []float64) {
	for _, res := range r.Results {
		for _, p := range res.Pairs {
			for _, b := range []block{p.A, p.B} {
				for _, f := range b {
					if share, found := f[otherShare]; found {
						other = append(other, share)
						stolen = append(stolen, f[stolenShare])
					}
				}
			}
		}
	}
	return other, stolen
}

// quantity formats a number with its unit.
func quantity(v float64, unit string) string {
	if unit == "" || strings.HasPrefix(unit, "/") {
		return number(v) + unit
	}
	return number(v) + " " + unit
}

// number formats a number with three significant digits, or with thousands separators.
func number(v float64) string {
	if v == 0 || math.IsInf(v, 0) || math.IsNaN(v) {
		return fmt.Sprintf("%.0f", v)
	}
	digits := max(0, 2-int(math.Floor(math.Log10(math.Abs(v)))))
	text := fmt.Sprintf("%.*f", digits, v)
	if digits > 0 {
		return text
	}
	sign := ""
	if v < 0 {
		sign, text = text[:1], text[1:]
	}
	for i := len(text) - 3; i > 0; i -= 3 {
		text = text[:i] + "," + text[i:]
	}
	return sign + text
}

// align formats a Markdown table with aligned columns. The first two have text and are aligned to the left,
// the others to the right.
func align(lines [][]string) string {
	widths := make([]int, len(lines[0]))
	for _, line := range lines {
		for i, cell := range line {
			widths[i] = max(widths[i], utf8.RuneCountInString(cell))
		}
	}
	var b strings.Builder
	for n, line := range lines {
		for i, cell := range line {
			pad := strings.Repeat(" ", widths[i]-utf8.RuneCountInString(cell))
			if i >= 2 {
				b.WriteString("| " + pad + cell + " ")
			} else {
				b.WriteString("| " + cell + pad + " ")
			}
		}
		b.WriteString("|\n")
		if n > 0 {
			continue
		}
		for i, width := range widths {
			rule := strings.Repeat("-", width+2)
			if i >= 2 {
				rule = rule[1:] + ":"
			}
			b.WriteString("|" + rule)
		}
		b.WriteString("|\n")
	}
	return b.String()
}
