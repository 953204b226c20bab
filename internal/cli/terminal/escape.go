package terminal

import (
	"fmt"
	"io"
	"strings"
	"sync"
	"unicode"
	"unicode/utf8"
)

// Escape returns a text as one line that a terminal displays without interpreting it. Control characters, characters
// that change the direction of text, and invalid UTF-8 become escape sequences. Tabs are kept.
func Escape(text string) string { return escape(text, false) }

// escape uses JSON's escape sequences for characters, so that escaped JSON is still valid and means the same.
func escape(text string, keepLineBreaks bool) string {
	var b strings.Builder
	for len(text) > 0 {
		r, size := utf8.DecodeRuneInString(text)
		switch {
		case r == utf8.RuneError && size == 1:
			fmt.Fprintf(&b, `\x%02x`, text[0])
		case r >= ' ' && r <= '~', r == '\t', r == '\n' && keepLineBreaks:
			b.WriteByte(text[0])
		case r == '\n':
			b.WriteString(`\n`)
		case r == '\r':
			b.WriteString(`\r`)
		case unicode.In(r, unicode.Cc, unicode.Bidi_Control, unicode.Zl, unicode.Zp):
			fmt.Fprintf(&b, `\u%04x`, r)
		default:
			b.WriteString(text[:size])
		}
		text = text[size:]
	}
	return b.String()
}

// escaper is the writer of Escaping.
type escaper struct {
	w       io.Writer
	mu      sync.Mutex // guards pending
	pending string     // the beginning of a character that the next write completes
}

// Escaping returns a writer that escapes like Escape, but keeps line breaks. It is safe for concurrent use.
func Escaping(w io.Writer) io.Writer { return &escaper{w: Raw(w)} }

// Write implements io.Writer.
func (e *escaper) Write(p []byte) (int, error) {
	e.mu.Lock()
	defer e.mu.Unlock()
	text := e.pending + string(p)
	e.pending = ""
	for i := len(text) - 1; i >= max(0, len(text)-utf8.UTFMax); i-- {
		if utf8.RuneStart(text[i]) {
			if !utf8.FullRuneInString(text[i:]) {
				text, e.pending = text[:i], text[i:]
			}
			break
		}
	}
	if _, err := io.WriteString(e.w, escape(text, true)); err != nil {
		return 0, err
	}
	return len(p), nil
}

// Raw undoes Escaping, so that a command can write its own control sequences or binary output. It returns any other
// writer unchanged.
func Raw(w io.Writer) io.Writer {
	if e, ok := w.(*escaper); ok {
		return e.w
	}
	return w
}
