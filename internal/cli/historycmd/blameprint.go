package historycmd

import (
	"fmt"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/keelson-db/keelson/internal/cli/cmdline"
	"github.com/keelson-db/keelson/internal/pb/keelsonpb"
)

func printBlamedKeys(p *cmdline.Printer, list []blamedKey) error {
	if p.IsJSON() {
		return printBlamedKeysJSON(p, list)
	}
	return printBlameTable(p, "KEY", len(list), func(i int) blamedLine {
		text := cmdline.Printable(list[i].key)
		if list[i].change.Deleted {
			text += " (deleted)"
		}
		return blamedLine{text: text, change: list[i].change}
	})
}

func printBlamedLines(p *cmdline.Printer, list []blamedLine) error {
	if p.IsJSON() {
		return printBlamedLinesJSON(p, list)
	}
	return printBlameTable(p, "LINE", len(list), func(i int) blamedLine {
		return blamedLine{withoutControls(list[i].text), list[i].change, list[i].manager}
	})
}

// printBlameTable prints a table of n changes. line returns a change and the text of its last column.
func printBlameTable(p *cmdline.Printer, last string, n int, line func(int) blamedLine) error {
	var b strings.Builder
	if n == 0 {
		b.WriteString("There are no such keys.\n")
		return p.Text(b.String())
	}
	t := cmdline.Table(&b)
	fmt.Fprintf(t, "REVISION\tTIME\tAUTHOR\t%s\n", last)
	for i := range n {
		l := line(i)
		cells := []string{fmt.Sprint(l.change.Kv.ModRevision), timeOf(l.change), authorFor(l.change, l.manager)}
		row(t, cells, []string{l.text})
	}
	_ = t.Flush() // writing to memory does not fail
	return p.Text(b.String())
}

// withoutControls escapes the characters of a line that would move the cursor of a terminal.
func withoutControls(line string) string {
	var b strings.Builder
	for _, r := range line {
		if r == '\t' || strconv.IsPrint(r) {
			b.WriteRune(r)
		} else {
			quoted := strconv.QuoteRune(r)
			b.WriteString(quoted[1 : len(quoted)-1])
		}
	}
	return b.String()
}

// jsonBlame is a change of a key, or of a line of its value.
type jsonBlame struct {
	Key      string  `json:"key,omitempty"`
	KeyBytes []byte  `json:"key_base64,omitempty"` // instead of Key if that is not valid UTF-8
	Line     int     `json:"line,omitempty"`
	Text     *string `json:"text,omitempty"`
	Revision int64   `json:"revision"`
	Deleted  bool    `json:"deleted,omitempty"`
	Expired  bool    `json:"expired,omitempty"` // deleted because its lease had expired
	Time     string  `json:"time,omitempty"`
	Author   string  `json:"author,omitempty"`
	Address  string  `json:"address,omitempty"`
}

func newJSONBlame(v *keelsonpb.Version) jsonBlame {
	out := jsonBlame{Revision: v.Kv.ModRevision, Deleted: v.Deleted, Expired: v.Expired, Author: v.Author, Address: v.Address}
	if utf8.Valid(v.Kv.Key) {
		out.Key = string(v.Kv.Key)
	} else {
		out.KeyBytes = v.Kv.Key
	}
	if v.TimeMs != 0 {
		out.Time = time.UnixMilli(v.TimeMs).UTC().Format(time.RFC3339Nano)
	}
	return out
}

func printBlamedKeysJSON(p *cmdline.Printer, list []blamedKey) error {
	for _, one := range list {
		if err := p.JSON(newJSONBlame(one.change)); err != nil {
			return err
		}
	}
	return nil
}

func printBlamedLinesJSON(p *cmdline.Printer, list []blamedLine) error {
	for i, one := range list {
		out := newJSONBlame(one.change)
		out.Line, out.Text = i+1, &one.text
		if err := p.JSON(out); err != nil {
			return err
		}
	}
	return nil
}
