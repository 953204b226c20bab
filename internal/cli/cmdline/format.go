package cmdline

import (
	"fmt"
	"strconv"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/keelson-db/keelson/internal/base/units"
	"github.com/keelson-db/keelson/internal/cli/terminal"
	"github.com/keelson-db/keelson/internal/state/membership"
)

// Cell escapes a user's text for a table, so that it cannot break out of its line or its column.
func Cell(text string) string { return strings.ReplaceAll(terminal.Escape(text), "\t", `\t`) }

// Printable returns a key as it is, or in Go's quotes if it has characters that need escaping.
func Printable(key []byte) string {
	quoted := fmt.Sprintf("%q", key)
	if text := string(key); quoted == `"`+text+`"` {
		return text
	}
	return quoted
}

// Table returns a writer that aligns columns separated by tabs.
func Table(b *strings.Builder) *tabwriter.Writer { return tabwriter.NewWriter(b, 0, 0, 2, ' ', 0) }

// MemberKind names the kind of a member.
func MemberKind(learner, replica bool) string {
	switch {
	case replica:
		return "replica"
	case learner:
		return "learner"
	}
	return "voter"
}

// JSONMember is a member of a cluster in JSON output.
type JSONMember struct {
	ID         string   `json:"id"`
	Name       string   `json:"name,omitempty"`
	Learner    bool     `json:"learner,omitempty"`
	Replica    bool     `json:"read_replica,omitempty"`
	Version    string   `json:"keelson_version,omitempty"`
	PeerURLs   []string `json:"peer_urls,omitempty"`
	ClientURLs []string `json:"client_urls,omitempty"`
}

// Hex returns an ID for JSON output, where many parsers would not preserve a 64-bit number. 0 is empty.
func Hex(id uint64) string {
	if id == 0 {
		return ""
	}
	return strconv.FormatUint(id, 16)
}

// FormatTime returns a time for machines; the zero time is empty.
func FormatTime(at time.Time) string {
	if at.IsZero() {
		return ""
	}
	return at.UTC().Format(time.RFC3339Nano)
}

// WrittenAt returns the clause ", written at TIME," in local time, or "" for the zero time.
func WrittenAt(at time.Time) string {
	if at.IsZero() {
		return ""
	}
	return ", written at " + at.Local().Format("2006-01-02 15:04:05.000") + ","
}

// HumanBytes returns a size as tables show it.
func HumanBytes(n int64) string { return units.FormatSize(n) }

// MembershipToJSON converts members that were read from files.
func MembershipToJSON(list []membership.Member) (out []JSONMember) {
	for _, m := range list {
		out = append(out, JSONMember{
			ID:         Hex(uint64(m.ID)),
			Name:       m.Name,
			Learner:    m.Learner,
			Replica:    m.Replica,
			PeerURLs:   m.PeerURLs,
			ClientURLs: m.ClientURLs,
		})
	}
	return out
}
