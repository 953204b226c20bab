package units

import "fmt"

// FormatSize returns a size with one decimal place. Scripts read it from tables, so it cannot use go-humanize, which
// drops the decimal place for numbers of 10 and more.
func FormatSize(n int64) string {
	if n < 1024 {
		return fmt.Sprintf("%d B", n)
	}
	v, unit := float64(n)/1024, 0
	names := [...]string{"KiB", "MiB", "GiB", "TiB"}
	for v >= 1024 && unit < len(names)-1 {
		v, unit = v/1024, unit+1
	}
	return fmt.Sprintf("%.1f %s", v, names[unit])
}
