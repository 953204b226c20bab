// Package valuediff describes for people how two values differ: JSON, YAML and Kubernetes objects field by field, other
// text line by line, and binary values by their length. The lines that it returns are escaped for a terminal.
//
// Goroutines: none. Limits: maxLines and maxLineRunes for what is returned. Time and memory are linear in the size of
// the values: beyond maxJSONBytes, maxYAMLBytes or maxDepth they are compared line by line, and beyond maxComparedLines
// not at all.
package valuediff

import (
	"bytes"
	"fmt"
	"strings"
	"unicode/utf8"

	"github.com/aymanbagabas/go-udiff"

	"github.com/keelson-db/keelson/internal/base/kubeobject"
	"github.com/keelson-db/keelson/internal/cli/terminal"
)

const (
	// maxLines is the maximum number of lines of a difference. Another line says how many are missing.
	maxLines = 200
	// maxLineRunes is the maximum length of a line (characters).
	maxLineRunes = 200
	// maxComparedLines is the maximum number of lines of a text that is compared line by line.
	maxComparedLines = 100_000
)

// Lines returns the difference between two values, or no lines if they are equal. nil stands for a value that does not
// exist.
func Lines(before, after []byte) []string {
	var d difference
	d.values(before, after)
	if d.more > 0 {
		return append(d.lines, fmt.Sprintf("… %d more lines", d.more))
	}
	return d.lines
}

// difference collects the first maxLines lines of a difference and counts the others.
type difference struct {
	lines []string
	more  int
}

func (d *difference) add(line string) {
	d.addFunc(func() string { return line })
}

// addFunc adds the line that format returns. If there is no room for it, the line is only counted and format is not
// called, which saves encoding fields that are never shown.
func (d *difference) addFunc(format func() string) {
	if len(d.lines) >= maxLines {
		d.more++
		return
	}
	d.lines = append(d.lines, terminal.Escape(shorten(format())))
}

// addLines adds each line of a text after a sign.
func (d *difference) addLines(sign, text string) {
	for line := range strings.SplitSeq(strings.TrimSuffix(text, "\n"), "\n") {
		d.add(sign + line)
	}
}

func (d *difference) values(before, after []byte) {
	if (before == nil) == (after == nil) && bytes.Equal(before, after) {
		return
	}
	d.objects(before, after)
	if len(d.lines) > 0 {
		return
	}
	switch {
	case !isText(before) || !isText(after):
		d.add(describe(before) + " → " + describe(after))
	case before == nil:
		d.addLines("+ ", string(after))
	case after == nil:
		d.addLines("- ", string(before))
	default:
		d.texts(before, after)
	}
}

func (d *difference) texts(before, after []byte) {
	first, ok := parse(before)
	if ok {
		if second, ok := parse(after); ok {
			d.fields("", first, second)
			if len(d.lines) > 0 {
				return
			}
			// Only the format or the comments differ.
		}
	}
	old, value := withLineBreak(before), withLineBreak(after)
	oneLine := isLine(before) && isLine(after)
	switch {
	case oneLine && utf8.RuneCount(before) >= maxLineRunes, // the line would end before the new value
		max(strings.Count(old, "\n"), strings.Count(value, "\n")) > maxComparedLines:
		d.add("too large to compare: " + describe(before) + " → " + describe(after))
	case oneLine:
		d.add(string(before) + " → " + string(after))
	case old == value:
		d.add("only the line break at the end")
	default:
		unified := udiff.Unified("", "", old, value)
		d.addLines("", unified[strings.Index(unified, "\n@@")+1:]) // without the names of files
	}
}

// isText reports whether a value is UTF-8 without the control characters of ASCII, except for white space.
func isText(value []byte) bool {
	return utf8.Valid(value) && !bytes.ContainsFunc(value, func(r rune) bool {
		return r < ' ' && r != '\n' && r != '\t' && r != '\r' || r == 0x7f
	})
}

func isLine(value []byte) bool { return !bytes.ContainsAny(value, "\r\n") }

func withLineBreak(text []byte) string { return strings.TrimSuffix(string(text), "\n") + "\n" }

func describe(value []byte) string {
	switch {
	case value == nil:
		return "nothing"
	case kubeobject.Is(value):
		return fmt.Sprintf("Kubernetes object of %d bytes", len(value))
	case !isText(value):
		return fmt.Sprintf("binary value of %d bytes", len(value))
	}
	return fmt.Sprintf("text of %d bytes", len(value))
}

func shorten(line string) string {
	runes := 0
	for at := range line {
		runes++
		if runes > maxLineRunes {
			return line[:at] + "…"
		}
	}
	return line
}
