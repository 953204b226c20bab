package config

import (
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/keelson-db/keelson/internal/backup"
	"github.com/keelson-db/keelson/internal/base/units"
)

// ParseRetention parses which moments of a continuous backup are kept: rules such as 7d, for every moment of the last seven days,
// or 30d:1d, for one moment a day of the last thirty days, separated by commas. 0 keeps everything.
func ParseRetention(text string) (r backup.Retention, err error) {
	if text == "0" {
		return nil, nil
	}
	for _, one := range strings.Split(text, ",") {
		age, step, stepped := strings.Cut(one, ":")
		var rule backup.KeepRule
		if rule.Age, err = positiveDays(age); err == nil && stepped {
			rule.Step, err = positiveDays(step)
		}
		if err != nil {
			return nil, fmt.Errorf("%q is not a rule: use 7d for every moment of a week, 7d,30d:1d to keep one moment a day for a month besides, or 0 to keep everything", one)
		}
		r = append(r, rule)
	}
	return r, nil
}

func positiveDays(text string) (time.Duration, error) {
	d, err := units.Duration(text, 0)
	if err == nil && d == 0 {
		err = errors.New("it must be positive")
	}
	return d, err
}
