package units

import (
	"cmp"
	"fmt"
	"regexp"
	"strings"
	"time"
)

var (
	// timePattern captures the date, hours and minutes, seconds, their fraction, and a zone offset or name. A name that
	// follows an offset is ignored.
	timePattern = regexp.MustCompile(`^(\d{4}-\d\d-\d\d)(?:[T ](\d\d?:\d\d)(:\d\d)?([.,]\d+)?)? ?` +
		`(?:([+-]\d\d(?::?\d\d)?)(?: [A-Z]+| [+-]\d+)?|([A-Z]+))?$`)
	datePattern = regexp.MustCompile(`^\d\d?[/.]\d\d?[/.]\d{2,4}\b`)
)

// Time parses a time such as 2026-12-25, '2026-12-25 18:00', 2026-12-25T18:41:29Z or '2026-12-25 18:41:29 UTC', or a
// duration before now such as 10m or '1w ago'. A time without a zone is in the location of now.
func Time(text string, now time.Time) (time.Time, error) {
	at, _, err := parseTime(text, now)
	return at, err
}

// TimeThrough is like Time, but a time given in whole seconds means the end of that second. A user who pastes the
// printed time of a change thus gets the state after that change.
func TimeThrough(text string, now time.Time) (time.Time, error) {
	at, wholeSecond, err := parseTime(text, now)
	if err == nil && wholeSecond {
		at = at.Add(time.Second - time.Nanosecond)
	}
	return at, err
}

// IsRelative reports whether a text that Time accepts is a duration before now.
func IsRelative(text string) bool {
	return !timePattern.MatchString(strings.ToUpper(strings.TrimSpace(text)))
}

// FormatTime returns a time with its zone, in a form that Time parses.
func FormatTime(at time.Time) string { return at.Format("2006-01-02 15:04:05 -0700 MST") }

func parseTime(text string, now time.Time) (at time.Time, wholeSecond bool, err error) {
	trimmed := strings.TrimSpace(text)
	m := timePattern.FindStringSubmatch(strings.ToUpper(trimmed))
	if m == nil {
		at, err = timeBefore(trimmed, now)
		return at, false, err
	}
	wall, err := time.Parse(time.DateTime, m[1]+" "+cmp.Or(m[2], "00:00")+cmp.Or(m[3], ":00")+m[4])
	if err != nil || m[3] == "" && m[4] != "" {
		return at, false, fmt.Errorf("%q is not a time: the calendar or the clock has no such value", text)
	}
	switch offset, name := strings.Replace(m[5], ":", "", 1), m[6]; {
	case offset != "":
		const layout = "2006-01-02 15:04:05.999999999"
		at, err = time.Parse(layout+"-0700", wall.Format(layout)+(offset + "00")[:5])
	case name == "Z", name == "UTC", name == "GMT":
		at = wall
	default:
		at, err = localTime(wall, name, now.Location())
	}
	if err != nil {
		return time.Time{}, false, fmt.Errorf("%q is not a definite time: %w; "+
			"end it with UTC or an offset such as +01:00", text, err)
	}
	return at, m[3] != "" && m[4] == "", nil
}

// timeBefore parses a duration before now.
func timeBefore(text string, now time.Time) (time.Time, error) {
	age, err := Duration(strings.TrimSuffix(text, " ago"), 0)
	switch {
	case err == nil && text != "0":
		return now.Add(-age), nil
	case datePattern.MatchString(text):
		return time.Time{}, fmt.Errorf("%q is ambiguous, because the order of day and month differs "+
			"between countries: write YEAR-MONTH-DAY", text)
	case err != nil && termPattern.FindString(text) == text && strings.Trim(text, "0123456789.") != "":
		return time.Time{}, err // a number with a wrong unit
	}
	return time.Time{}, fmt.Errorf("%q is not a time: write it as '2026-12-17 03:12:05', "+
		"with a time zone as 2026-12-17T03:12:05Z, or before now as 10m or 7d", text)
}

// localTime returns the instant at which the clocks of a location show wall. If name is not empty, it must be the
// zone's abbreviation at that instant. A time that a change of the clocks skips or repeats is an error.
func localTime(wall time.Time, name string, in *time.Location) (found time.Time, err error) {
	for _, near := range []time.Duration{-Day, Day} { // the offsets before and after a change of the clocks
		_, offset := wall.Add(near).In(in).Zone()
		at := wall.Add(-time.Duration(offset) * time.Second).In(in)
		if zone, actual := at.Zone(); actual != offset || name != "" && name != zone {
			continue
		}
		if !found.IsZero() && !found.Equal(at) {
			return found, fmt.Errorf("the clocks show it twice, at %s and at %s", FormatTime(found), FormatTime(at))
		}
		found = at
	}
	switch {
	case !found.IsZero():
		return found, nil
	case name != "":
		return found, fmt.Errorf("%s is not this machine's zone at that time, and zones share their abbreviations",
			name)
	}
	return found, fmt.Errorf("the clocks skip it in the zone %s", in)
}
