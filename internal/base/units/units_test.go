package units

import (
	"fmt"
	"strings"
	"testing"
	"time"
	_ "time/tzdata"
)

// check compares results with the wanted texts. One that begins with "!" is a part of the error.
func check[T any](t *testing.T, parse func(string) (T, error), cases map[string]string) {
	t.Helper()
	for text, want := range cases {
		got, err := parse(text)
		if cause, refused := strings.CutPrefix(want, "!"); refused != (err != nil) ||
			refused && !strings.Contains(err.Error(), cause) || !refused && fmt.Sprint(got) != want {
			t.Errorf("%q: got %v, %v; want %s", text, got, err, want)
		}
	}
}

func TestSize(t *testing.T) {
	check(t, Size, map[string]string{
		"0": "0", "4096": "4096", "010KB": "10000", "12B": "12", "8GB": "8000000000", "8gb": "8000000000", "1GiB": "1073741824",
		"1.5 MiB": "1572864", "512Mi": "536870912", "9223372036854775807": "9223372036854775807",
		"8G": "!8GB for powers of 1000, or 8GiB", "1,5GB": "!not a size", "1.5": "!whole", "": "!not a size", "-1GB": "!not a size", "9000PiB": "!too large",
	})
}

func TestDuration(t *testing.T) {
	check(t, func(s string) (time.Duration, error) { return Duration(s, 0) }, map[string]string{
		"0": "0s", "1h30m": "1h30m0s", "7d": "168h0m0s", "1w": "168h0m0s", "1d 12h": "36h0m0s", "1.5d": "36h0m0s", ".5s": "500ms", "3µs": "3µs",
		"30": "!unit is missing", "1h30": "!unit is missing", "1M": "!minutes or months", "1y": "!differ in length", "-1s": "!negative",
		"": "!not a duration", "3x": "!none of the units", "99999w": "!too long",
	})
	check(t, func(s string) (int64, error) { return Count(s, time.Second) }, map[string]string{
		"30": "30", "30s": "30", "1d": "86400", "1500ms": "!multiple of 1s", "1m30": "!unit is missing",
	})
}

func TestRevisions(t *testing.T) {
	check(t, func(s string) ([2]int64, error) {
		first, last, err := Revisions(s)
		return [2]int64{first, last}, err
	}, map[string]string{
		"7": "[7 7]", "3,631": "[3631 3631]", "3.631": "[3631 3631]", "3\u202f631": "[3631 3631]", "999–1,002": "[999 1002]", "7-9": "[7 9]",
		"9-7": "!first", "7,9": "!not a revision", "0": "!not a revision", "-1": "!not a revision", "99999999999999999999": "!not a revision",
	})
}

func TestTime(t *testing.T) {
	berlin, err := time.LoadLocation("Europe/Berlin")
	if err != nil {
		t.Fatal(err)
	}
	now := time.Date(2026, 12, 26, 1, 0, 0, 0, berlin)
	inUTC := func(parse func(string, time.Time) (time.Time, error)) func(string) (string, error) {
		return func(s string) (string, error) {
			at, err := parse(s, now)
			return at.UTC().Format("01-02 15:04:05.999"), err
		}
	}
	check(t, inUTC(Time), map[string]string{
		"2026-12-25": "12-24 23:00:00", "2026-12-25 18:00": "12-25 17:00:00", "2026-12-25T18:41:29": "12-25 17:41:29",
		"2026-12-25 18:41:29 UTC": "12-25 18:41:29", "2026-12-25T18:41:29.5Z": "12-25 18:41:29.5", "2026-12-25T18:41:29-05:30": "12-26 00:11:29",
		"2026-12-25 18:00 +02": "12-25 16:00:00", "2026-10-25 02:30 CEST": "10-25 00:30:00", FormatTime(now): "12-26 00:00:00",
		"1w": "12-19 00:00:00", "10m ago": "12-25 23:50:00",
		"2026-10-25 02:30": "!twice", "2026-03-29 02:30": "!skip", "2026-12-25 18:00 CST": "!abbreviations", "01/02/2026": "!day and month",
		"2026-02-30": "!calendar", "1M": "!minutes or months", "1200": "!not a time", "0": "!not a time", "": "!not a time",
	})
	check(t, inUTC(TimeThrough), map[string]string{
		"2026-12-25T18:41:29Z": "12-25 18:41:29.999", "2026-12-25T18:41:29.0Z": "12-25 18:41:29", "2026-12-25 18:41Z": "12-25 18:41:00",
	})
}
