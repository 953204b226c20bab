package config

import (
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/keelson-db/keelson/internal/base/units"
)

// kind says how a config file writes a value.
type kind int

const (
	kindText     kind = iota
	kindBool          // on the command line, also without a value
	kindOther         // numbers and words from a fixed set
	kindDuration      // Go duration; whole nanoseconds in a file
	kindList          // comma-separated texts; in a file also a YAML list
	kindURLs          // such a list of URLs with ports
	kindOrigins       // such a list of web origins
	kindGates         // A=true,B=false
	kindClusterState
)

// value binds a flag to the field that receives it.
type value struct {
	kind kind
	// parse stores a text in the field. It returns a normalized spelling, which is the same for equal values.
	parse func(text string) (canonical string, err error)
	// given, if it is not nil, receives whether the flag was set.
	given *bool
}

// noting returns a value that also records whether its flag was set.
func (v value) noting(given *bool) value {
	v.given = given
	return v
}

// textual binds a value whose texts are compared as they are written.
func textual[T any](k kind, field *T, parse func(string) (T, error)) value {
	return value{kind: k, parse: func(text string) (_ string, err error) {
		*field, err = parse(text)
		return strings.TrimSpace(text), err
	}}
}

// scalar binds a value that has several spellings, such as 1 and true. Its errors have the wording of Go's flag
// package, as etcd's do.
func scalar[T any](k kind, field *T, parse func(string) (T, error)) value {
	return value{kind: k, parse: func(text string) (_ string, err error) {
		*field, err = parse(text)
		switch {
		case errors.Is(err, strconv.ErrRange):
			return "", errors.New("value out of range")
		case err != nil:
			return "", errors.New("parse error")
		}
		return fmt.Sprint(*field), nil
	}}
}

func boolean(field *bool) value           { return scalar(kindBool, field, strconv.ParseBool) }
func duration(field *time.Duration) value { return measured(kindDuration, field, units.SignedDuration) }
func text(field *string) value            { return textual(kindText, field, verbatim) }
func gates(field *map[string]bool) value  { return textual(kindGates, field, parseGates) }
func origins(field *[]string) value       { return textual(kindOrigins, field, parseOrigins) }
func urls(field *[]url.URL) value         { return textual(kindURLs, field, parseURLs) }

// unsplit binds a list and leaves the splitting for later, because validation must see its empty elements.
func unsplit(field *string) value { return textual(kindList, field, verbatim) }

func verbatim(text string) (string, error) { return text, nil }

func list(field *[]string) value {
	return textual(kindList, field, func(text string) ([]string, error) { return splitList(text), nil })
}

func urlsOrNone(field *[]url.URL) value {
	return textual(kindURLs, field, func(text string) ([]url.URL, error) {
		if text == "" {
			return nil, nil
		}
		return parseURLs(text)
	})
}

func unsigned[T uint | uint32 | uint64](field *T) value {
	return scalar(kindOther, field, func(text string) (T, error) { return narrow[T](strconv.ParseUint(text, 0, 64)) })
}

func integer[T int | int64](field *T) value {
	return scalar(kindOther, field, func(text string) (T, error) { return narrow[T](strconv.ParseInt(text, 0, 64)) })
}

// size binds a number of bytes, which may have a unit.
func size[T uint | uint64 | int64](field *T) value { return quantity(field, units.Size) }

// count binds a number of the given units of time, which may also be written as a duration.
func count(field *uint, unit time.Duration) value {
	return quantity(field, func(text string) (int64, error) { return units.Count(text, unit) })
}

// quantity binds a number with or without a unit. A bare number is read as etcd reads it, and anything else goes to
// withUnit. The tests of T(n) against 0 keep a number out if converting it to T changes its sign.
func quantity[T uint | uint64 | int64](field *T, withUnit func(string) (int64, error)) value {
	return measured(kindOther, field, func(text string) (T, error) {
		if n, err := strconv.ParseUint(text, 0, 64); err == nil && T(n) >= 0 {
			return narrow[T](n, nil)
		}
		if n, err := strconv.ParseInt(text, 0, 64); err == nil && T(n) < 0 {
			return T(n), nil
		}
		return narrow[T](withUnit(text))
	})
}

// measured is like scalar, but keeps the parser's error, which tells the user how to write the unit.
func measured[T any](k kind, field *T, parse func(string) (T, error)) value {
	return value{kind: k, parse: func(text string) (_ string, err error) {
		*field, err = parse(text)
		if err != nil {
			return "", fmt.Errorf("parse error: %w", err)
		}
		return fmt.Sprint(*field), nil
	}}
}

// narrow converts a parsed number to a type that may be too small for it.
func narrow[T int | int64 | uint | uint32 | uint64, Wide int64 | uint64](n Wide, err error) (T, error) {
	if Wide(T(n)) != n {
		err = strconv.ErrRange
	}
	return T(n), err
}

func oneOf(field *string, allowed ...string) value {
	return textual(kindOther, field, func(text string) (string, error) {
		if !slices.Contains(allowed, text) {
			return "", errors.New("invalid value")
		}
		return text, nil
	})
}

func clusterState(field *string) value {
	v := oneOf(field, stateNew, stateExisting)
	v.kind = kindClusterState
	return v
}

// splitList splits a comma-separated value. It drops empty and duplicate elements.
func splitList(value string) []string {
	var out []string
	seen := map[string]bool{}
	for _, word := range strings.Split(value, ",") {
		word = strings.TrimSpace(word)
		if word == "" || seen[word] {
			continue
		}
		seen[word] = true
		out = append(out, word)
	}
	return out
}
