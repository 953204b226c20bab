// Package units parses the sizes, durations, times and revisions that people write in flags, files, commands and URLs.
//
// A text that has two plausible meanings is refused. Every error quotes the text and says how to write it.
package units

import (
	"errors"
	"fmt"
	"math/big"
	"regexp"
	"strconv"
	"strings"
	"time"
)

// Day is always 24 hours, regardless of daylight saving time.
const Day = 24 * time.Hour

const decimal = `(\d+\.?\d*|\.\d+)`

var (
	sizePattern     = regexp.MustCompile(`^` + decimal + ` ?(?:b|([kmgtp])(ib|i|b|))?$`)
	termPattern     = regexp.MustCompile(`^` + decimal + ` ?([a-zA-Zµμ]*) ?`)
	revisionPattern = regexp.MustCompile(`^(\+?\d+|[1-9]\d{0,2}([,.'’ \x{a0}\x{202f}]\d{3})+)$`)
)

// Size parses a number of bytes, such as 4096, 8GB (powers of 1000), or 1.5GiB and 512Mi (powers of 1024).
func Size(text string) (int64, error) {
	m := sizePattern.FindStringSubmatch(strings.ToLower(strings.TrimSpace(text)))
	if m == nil {
		return 0, fmt.Errorf("%q is not a size: write bytes, or a number and a unit such as 500MB or 1.5GiB", text)
	}
	number, prefix, suffix := m[1], m[2], m[3]
	base, unit := int64(1024), int64(1)
	if suffix == "b" {
		base = 1000
	}
	if prefix != "" {
		if suffix == "" {
			return 0, fmt.Errorf("%q is ambiguous: write %s%sB for powers of 1000, or %[2]s%[3]siB for powers of 1024",
				text, number, strings.ToUpper(prefix))
		}
		for range strings.Index("kmgtp", prefix) + 1 {
			unit *= base
		}
	} else if strings.Contains(number, ".") {
		return 0, fmt.Errorf("%q is not a whole number of bytes: add a unit, such as MiB", text)
	}
	n := scale(number, unit)
	if !n.IsInt64() {
		return 0, fmt.Errorf("%q is too large for a size", text)
	}
	return n.Int64(), nil
}

// scale returns a decimal number times a unit, rounded down.
func scale(number string, unit int64) *big.Int {
	r, _ := new(big.Rat).SetString(number) // it has matched decimal
	r.Mul(r, big.NewRat(unit, 1))
	return new(big.Int).Quo(r.Num(), r.Denom())
}

// Duration parses Go's durations, and also days and weeks: 90s, 1h30m, 7d, 1w. The result is never negative. bare is
// the unit of a number that has none; if bare is 0, every number except 0 needs a unit.
func Duration(text string, bare time.Duration) (time.Duration, error) {
	rest, sum := strings.TrimPrefix(strings.TrimSpace(text), "+"), new(big.Int)
	if strings.HasPrefix(rest, "-") {
		return 0, fmt.Errorf("%q is negative: write a duration such as 30s, 10m, 24h or 7d", text)
	}
	for first := true; first || rest != ""; first = false {
		m := termPattern.FindStringSubmatch(rest)
		if m == nil {
			return 0, fmt.Errorf("%q is not a duration such as 30s, 10m, 24h or 7d", text)
		}
		rest = rest[len(m[0]):]
		unit, err := durationUnit(m[2])
		if alone := first && rest == "" && m[2] == ""; alone && (bare != 0 || m[1] == "0") {
			unit, err = bare, nil
		}
		if err != nil {
			return 0, fmt.Errorf("%q is not a duration: %w", text, err)
		}
		sum.Add(sum, scale(m[1], int64(unit)))
	}
	if !sum.IsInt64() {
		return 0, fmt.Errorf("%q is too long: a duration is at most 292 years", text)
	}
	return time.Duration(sum.Int64()), nil
}

// SignedDuration is Duration for flags, in which Go's and etcd's programs accept a minus sign.
func SignedDuration(text string) (time.Duration, error) {
	if rest, negative := strings.CutPrefix(text, "-"); negative {
		d, err := Duration(rest, 0)
		return -d, err
	}
	return Duration(text, 0)
}

func durationUnit(name string) (time.Duration, error) {
	switch name {
	case "":
		return 0, errors.New("a unit is missing, as in 30s, 10m, 24h or 7d")
	case "d":
		return Day, nil
	case "w":
		return 7 * Day, nil
	case "M":
		return 0, errors.New("the unit M may be minutes or months; write m for minutes, or days such as 30d")
	case "mo", "y":
		return 0, errors.New("months and years differ in length; write days, such as 30d or 365d")
	}
	unit, err := time.ParseDuration("1" + name)
	if err != nil {
		return 0, fmt.Errorf("%q is none of the units ns, us, ms, s, m, h, d and w", name)
	}
	return unit, nil
}

// Count parses a duration for a setting that counts whole units, such as the seconds of a lease. A bare number is that
// count.
func Count(text string, unit time.Duration) (int64, error) {
	d, err := Duration(text, unit)
	if err == nil && d%unit != 0 {
		return 0, fmt.Errorf("%q is not a multiple of %v", text, unit)
	}
	return int64(d / unit), err
}

// Revision parses a revision, whose digits may be in groups of three as the console prints them: 3631, 3,631 or 3.631.
func Revision(text string) (int64, error) {
	if trimmed := strings.TrimSpace(text); revisionPattern.MatchString(trimmed) {
		digits := strings.FieldsFunc(trimmed, func(r rune) bool { return r < '0' || r > '9' })
		if n, err := strconv.ParseInt(strings.Join(digits, ""), 10, 64); err == nil && n > 0 {
			return n, nil
		}
	}
	return 0, fmt.Errorf("%q is not a revision, which is a positive number", text)
}

// Revisions parses one revision, or the first and the last of several, such as 7-9.
func Revisions(text string) (first, last int64, err error) {
	from, to, several := strings.Cut(strings.Replace(text, "–", "-", 1), "-")
	first, err = Revision(from)
	if err != nil || !several {
		return first, first, err
	}
	last, err = Revision(to)
	if err == nil && last < first {
		err = fmt.Errorf("%q does not begin with the first revision", text)
	}
	return first, last, err
}
