package quotacmd

import (
	"fmt"
	"math"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/keelson-db/keelson/internal/cli/cmdline"
	"github.com/keelson-db/keelson/internal/pb/keelsonpb"
)

// forecastHours is how far ahead the list forecasts when a prefix will be full.
const forecastHours = 48

// jsonQuota is a quota in JSON output. A limit that is not set is absent.
type jsonQuota struct {
	Prefix       string  `json:"prefix,omitempty"`
	PrefixBase64 []byte  `json:"prefix_base64,omitempty"` // instead of a prefix that is not valid UTF-8
	User         string  `json:"user,omitempty"`
	MaxBytes     int64   `json:"max_bytes,omitempty"`
	MaxKeys      int64   `json:"max_keys,omitempty"`
	MaxReads     int64   `json:"max_reads,omitempty"`
	MaxWrites    int64   `json:"max_writes,omitempty"`
	ReportOnly   bool    `json:"report_only"`
	Bytes        int64   `json:"bytes"`
	Keys         int64   `json:"keys"`
	Counting     bool    `json:"counting"`
	BytesPerHour float64 `json:"bytes_per_hour"`
	KeysPerHour  float64 `json:"keys_per_hour"`
}

func toJSON(q *keelsonpb.Quota) jsonQuota {
	j := jsonQuota{
		string(q.Prefix), nil, q.User, q.MaxBytes, q.MaxKeys, q.MaxReads, q.MaxWrites, q.ReportOnly,
		q.Bytes, q.Keys, q.Counting, q.BytesPerHour, q.KeysPerHour,
	}
	if !utf8.Valid(q.Prefix) {
		j.Prefix, j.PrefixBase64 = "", q.Prefix
	}
	return j
}

// table returns quotas as a table for people.
func table(quotas []*keelsonpb.Quota) string {
	var b strings.Builder
	w := cmdline.Table(&b)
	fmt.Fprintln(w, "QUOTA\tBYTES\tKEYS\tTREND\tREADS/s\tWRITES/s\tSTATE")
	for _, q := range quotas {
		name, bytes, keys, trend := "user "+cmdline.Cell(q.User), "-", "-", "-"
		if q.User == "" {
			name = cmdline.Printable(q.Prefix)
			bytes = use(q.Bytes, q.MaxBytes, cmdline.HumanBytes)
			keys = use(q.Keys, q.MaxKeys, number)
			trend = growth(q)
		}
		fmt.Fprintf(w, "%s\t%s\t%s\t%s\t%s\t%s\t%s\n",
			name, bytes, keys, trend, rate(q.MaxReads), rate(q.MaxWrites), condition(q))
	}
	_ = w.Flush() // a strings.Builder takes everything
	return b.String()
}

func number(n int64) string { return strconv.FormatInt(n, 10) }

func rate(limit int64) string {
	if limit == 0 {
		return "-"
	}
	return number(limit)
}

func use(used, limit int64, format func(int64) string) string {
	if limit == 0 {
		return format(used)
	}
	return fmt.Sprintf("%s of %s (%.0f%%)", format(used), format(limit), math.Floor(100*float64(used)/float64(limit)))
}

func growth(q *keelsonpb.Quota) string {
	sign := "+"
	switch {
	case q.Counting:
		return "-"
	case q.BytesPerHour == 0 && q.KeysPerHour == 0:
		return "steady"
	case q.BytesPerHour < 0:
		sign = "-"
	}
	return fmt.Sprintf("%s%s/h, %+.0f keys/h", sign, cmdline.HumanBytes(int64(math.Abs(q.BytesPerHour))), q.KeysPerHour)
}

// hoursLeft returns the hours until a limit is reached at the present growth: 0 if it has been, +Inf if it never will.
func hoursLeft(used, limit int64, perHour float64) float64 {
	switch {
	case limit > 0 && used >= limit:
		return 0
	case limit > 0 && perHour > 0:
		return float64(limit-used) / perHour
	}
	return math.Inf(1)
}

func condition(q *keelsonpb.Quota) string {
	text := "enforced"
	if q.ReportOnly {
		text = "only reported"
	}
	hours := min(hoursLeft(q.Bytes, q.MaxBytes, q.BytesPerHour), hoursLeft(q.Keys, q.MaxKeys, q.KeysPerHour))
	switch {
	case hours == 0:
		return text + ", full"
	case q.Counting:
		return text + ", still counting"
	case hours < 2:
		return fmt.Sprintf("%s, full in about %.0f min", text, math.Ceil(60*hours))
	case hours < forecastHours:
		return fmt.Sprintf("%s, full in about %.0f h", text, hours)
	}
	return text
}
