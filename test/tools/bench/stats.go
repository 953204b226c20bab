package main

import (
	"math"
	"slices"
)

// figures holds the measurements of one row in one block, by metric name.
type figures map[string]float64

// block holds the measurements of the rows of a group for one product, by row ID.
type block map[string]figures

// pair is consecutive blocks, one for each product.
type pair struct {
	A block `json:"a"`
	B block `json:"b"`
	// ABFirst tells whether A ran before B in this pair.
	ABFirst bool `json:"a_first"`
}

// summary summarizes one metric of one row over all pairs.
type summary struct {
	A, B             float64 // medians
	Ratio, Low, High float64 // median, minimum and maximum of the ratios within pairs
	LowA, HighA      float64 // minimum and maximum of A's figures
	Pairs            int
}

// summarize returns the summary of a metric. The ratio is B/A for a cost and A/B where more is better. It is taken
// within pairs, because the speed of a shared machine changes over minutes.
func summarize(pairs []pair, row string, m metric) (summary, bool) {
	var as, bs, ratios []float64
	for _, p := range pairs {
		a, okA := p.A[row][m.name]
		b, okB := p.B[row][m.name]
		if okA {
			as = append(as, a)
		}
		if okB {
			bs = append(bs, b)
		}
		if !okA || !okB {
			continue
		}
		if m.moreIsBetter {
			a, b = b, a
		}
		if a > 0 {
			ratios = append(ratios, b/a)
		}
	}
	if len(as) > 0 && len(bs) == 0 && m.ownFigure {
		bs = []float64{math.NaN()} // the other product lacks the feature
	}
	if len(as) == 0 || len(bs) == 0 {
		return summary{}, false
	}
	s := summary{A: median(as), B: median(bs), LowA: slices.Min(as), HighA: slices.Max(as), Pairs: len(ratios)}
	if len(ratios) > 0 {
		s.Ratio, s.Low, s.High = median(ratios), slices.Min(ratios), slices.Max(ratios)
	}
	return s, true
}

// median returns the middle value, or the mean of the two middle ones. It does not modify its argument.
func median(values []float64) float64 {
	if len(values) == 0 {
		return 0
	}
	sorted := slices.Sorted(slices.Values(values))
	mid := len(sorted) / 2
	if len(sorted)%2 == 1 {
		return sorted[mid]
	}
	return (sorted[mid-1] + sorted[mid]) / 2
}
