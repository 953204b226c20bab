package keyfile

import (
	"bytes"
	"errors"
	"maps"
	"slices"
	"strconv"
	"strings"
)

// WithRevision returns the content of a file with another revision. Its comments, layout and encoding stay as they are.
func WithRevision(data []byte, revision int64) ([]byte, error) {
	f, err := Parse(data)
	if err != nil {
		return nil, err
	}
	for _, gap := range []string{"", "\x00", "\x00\x00\x00"} { // between characters of ASCII in UTF-8, UTF-16 and UTF-32
		spell := func(s string) []byte { return []byte(strings.Join(strings.Split(s, ""), gap)) }
		name, old := spell("revision"), spell(strconv.FormatInt(f.Revision, 10))
		for _, rest, found := bytes.Cut(data, name); found; _, rest, found = bytes.Cut(rest, name) {
			changed := slices.Concat(data[:len(data)-len(rest)], bytes.Replace(rest, old, spell(strconv.FormatInt(revision, 10)), 1))
			if g, err := Parse(changed); err == nil && g.Revision == revision && maps.Equal(f.Keys, g.Keys) {
				return changed, nil
			}
		}
	}
	return nil, errors.New("its revision is not a plain number")
}
