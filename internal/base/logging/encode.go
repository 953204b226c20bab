package logging

import (
	"encoding/json"
	"fmt"
	"log/slog"
	"runtime"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"go.uber.org/zap"
	"go.uber.org/zap/buffer"
	"go.uber.org/zap/zapcore"
)

const (
	// jsonTime and consoleTime are the formats of timestamps.
	jsonTime    = "2006-01-02T15:04:05.000000Z0700"
	consoleTime = "15:04:05.000"
	// consoleMessageWidth is the width to which messages are padded in console lines, so that the attributes are
	// aligned.
	consoleMessageWidth = 44
)

// jsonEncoder writes etcd's keys in etcd's order, which slog's own handler cannot: level, ts, caller, msg, then the
// attributes.
var jsonEncoder = zapcore.NewJSONEncoder(zapcore.EncoderConfig{
	LevelKey: "level", TimeKey: "ts", CallerKey: "caller", MessageKey: "msg",
	EncodeLevel: zapcore.LowercaseLevelEncoder, EncodeTime: zapcore.TimeEncoderOfLayout(jsonTime),
	EncodeCaller: zapcore.ShortCallerEncoder, EncodeDuration: zapcore.StringDurationEncoder,
})

var consoleBuffers = buffer.NewPool()

// encode returns a line with its newline, which the caller must free. attrs replace the attributes of the record.
func encode(format string, r slog.Record, attrs []slog.Attr) (*buffer.Buffer, error) {
	if format == FormatConsole {
		return consoleLine(r, attrs), nil
	}
	entry := zapcore.Entry{Level: zapLevel(r.Level), Time: r.Time, Message: r.Message}
	if r.PC != 0 {
		frame, _ := runtime.CallersFrames([]uintptr{r.PC}).Next()
		entry.Caller = zapcore.NewEntryCaller(r.PC, frame.File, frame.Line, true)
	}
	fields := make([]zap.Field, len(attrs))
	for i, a := range attrs {
		fields[i] = zapField(a)
	}
	return jsonEncoder.EncodeEntry(entry, fields)
}

func zapLevel(level slog.Level) zapcore.Level {
	switch {
	case level < slog.LevelInfo:
		return zapcore.DebugLevel
	case level < slog.LevelWarn:
		return zapcore.InfoLevel
	case level < slog.LevelError:
		return zapcore.WarnLevel
	}
	return zapcore.ErrorLevel
}

func zapField(a slog.Attr) zap.Field {
	switch v := a.Value; v.Kind() {
	case slog.KindString:
		return zap.String(a.Key, v.String())
	case slog.KindInt64:
		return zap.Int64(a.Key, v.Int64())
	case slog.KindDuration:
		return zap.Duration(a.Key, v.Duration())
	}
	value := a.Value.Any()
	if _, list := value.([]string); list || a.Value.Kind() != slog.KindAny {
		return zap.Any(a.Key, value)
	}
	text, isJSON := describe(value)
	if isJSON {
		return zap.Reflect(a.Key, json.RawMessage(text))
	}
	return zap.String(a.Key, text)
}

// describe converts any value to a text, or to JSON if it has neither an Error nor a String method. If a method of the
// value panics, the text describes the panic, so that logging cannot stop the server.
func describe(value any) (text string, isJSON bool) {
	defer func() {
		if p := recover(); p != nil {
			text, isJSON = fmt.Sprintf("!PANIC: %v", p), false
		}
	}()
	switch v := value.(type) {
	case error:
		return v.Error(), false
	case fmt.Stringer:
		return v.String(), false
	}
	encoded, err := json.Marshal(value)
	if err != nil {
		return fmt.Sprintf("%+v", value), false
	}
	return string(encoded), true
}

// consoleLine returns a line with time, level, message and attributes, without the caller.
func consoleLine(r slog.Record, attrs []slog.Attr) *buffer.Buffer {
	line, message := consoleBuffers.Get(), plain(r.Message)
	if !r.Time.IsZero() {
		line.AppendTime(r.Time, consoleTime+" ")
	}
	if len(attrs) > 0 {
		message = fmt.Sprintf("%-*s", consoleMessageWidth, message)
	}
	line.AppendString(fmt.Sprintf("%-5s %s", zapLevel(r.Level).CapitalString(), message))
	for _, a := range attrs {
		line.AppendString(" " + plain(a.Key) + "=" + consoleValue(a.Value))
	}
	line.AppendByte('\n')
	return line
}

// plain escapes control characters, so that a key from a client cannot forge lines or move the cursor.
func plain(s string) string {
	var b strings.Builder
	for _, r := range s {
		if r < ' ' || r == 0x7f || r == utf8.RuneError {
			b.WriteString(strings.Trim(strconv.QuoteRune(r), "'"))
		} else {
			b.WriteRune(r)
		}
	}
	return b.String()
}

func consoleValue(v slog.Value) string {
	var text string
	switch v.Kind() {
	case slog.KindTime:
		return v.Time().Format(time.RFC3339Nano)
	case slog.KindAny:
		text, _ = describe(v.Any())
	default:
		text = v.String()
	}
	if text == "" || strings.ContainsAny(text, " =\"") || strings.ContainsFunc(text, isUnprintable) {
		return strconv.Quote(text)
	}
	return text
}

func isUnprintable(r rune) bool { return !strconv.IsPrint(r) }
