package logging

import (
	"context"
	"log/slog"
	"slices"
)

// handler is the slog.Handler. It encodes records and passes the lines to the Writer. The attributes of groups get
// dotted names in both formats, so that grep and log stores find them.
type handler struct {
	writer *Writer
	level  slog.Level
	// attrs holds the attributes of WithAttrs, without groups.
	attrs []slog.Attr
	// group is the prefix of names, such as "a.b.", or empty.
	group string
}

// Enabled reports whether lines of the level are written.
func (h *handler) Enabled(_ context.Context, level slog.Level) bool { return level >= h.level }

// Handle writes one line.
func (h *handler) Handle(_ context.Context, r slog.Record) error {
	attrs := append(make([]slog.Attr, 0, usualAttrs), h.attrs...)
	for a := range r.Attrs {
		attrs = appendFlat(attrs, h.group, a)
	}
	line, err := encode(h.writer.format, r, attrs)
	if err != nil {
		return err
	}
	defer line.Free()
	h.writer.write(line.Bytes())
	return nil
}

// usualAttrs is the number of attributes up to which a line needs no allocation for them.
const usualAttrs = 16

// WithAttrs returns a handler that adds the attributes to every line.
func (h *handler) WithAttrs(attrs []slog.Attr) slog.Handler {
	with := *h
	with.attrs = appendFlat(slices.Clip(h.attrs), h.group, attrs...)
	return &with
}

// WithGroup returns a handler that adds the group to the names of further attributes.
func (h *handler) WithGroup(name string) slog.Handler {
	with := *h
	with.group = nested(h.group, name)
	return &with
}

// appendFlat appends attributes with their values resolved and their groups dissolved. It leaves out empty ones, as
// slog.Handler requires.
func appendFlat(flat []slog.Attr, group string, attrs ...slog.Attr) []slog.Attr {
	for _, a := range attrs {
		a.Value = a.Value.Resolve()
		switch {
		case a.Value.Kind() == slog.KindGroup:
			flat = appendFlat(flat, nested(group, a.Key), a.Value.Group()...)
		case !a.Equal(slog.Attr{}):
			flat = append(flat, slog.Attr{Key: group + a.Key, Value: a.Value})
		}
	}
	return flat
}

func nested(group, name string) string {
	if name == "" {
		return group
	}
	return group + name + "."
}
