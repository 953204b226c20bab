// Package yamlerr explains YAML syntax errors whose cause is hard to see in an editor. It starts no goroutines.
package yamlerr

import (
	"fmt"
	"regexp"
	"strings"
)

// causes are matched against each line, but only after the parser has failed: a valid file may have them in a value.
var causes = []struct {
	line   *regexp.Regexp
	advice string
}{
	{regexp.MustCompile("^```"), "is a fence of Markdown: remove it"},
	{regexp.MustCompile(`^ *\t\s*\S`), "is indented with a tab: use spaces"},
	{regexp.MustCompile(`(?:^[ -]*|:)\x{a0}`),
		"has a no-break space, as text from a web page does: use an ordinary one"},
}

// Explain adds advice to a parser's error about the first line of the text that is a likely cause, if there is one.
func Explain(text []byte, err error) error {
	for i, line := range strings.Split(string(text), "\n") {
		for _, c := range causes {
			if c.line.MatchString(line) {
				return fmt.Errorf("%w (line %d %s)", err, i+1, c.advice)
			}
		}
	}
	return err
}
