package units

import "fmt"

// FormatSize returns a size with one decimal. Scripts read it in tables, and go-humanize drops the decimal from 10 on.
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
