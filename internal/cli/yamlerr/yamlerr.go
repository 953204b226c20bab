// Package yamlerr explains syntax errors in YAML whose cause people do not see in an editor. It starts no goroutines.
package yamlerr

import (
	"fmt"
	"regexp"
	"strings"
)

// causes are matched against each line. They only explain an error, because a valid file may have them in a value.
var causes = []struct {
	line   *regexp.Regexp
	advice string
}{
	{regexp.MustCompile("^```"), "is a fence of Markdown: remove it"},
	{regexp.MustCompile(`^ *\t\s*\S`), "is indented with a tab: use spaces"},
	{regexp.MustCompile(`(?:^[ -]*|:)\x{a0}`), "has a no-break space, as text from a web page does: use an ordinary one"},
}

// Explain adds to an error of the parser the first line of the text that is a likely cause.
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
