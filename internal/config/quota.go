package config

import "fmt"

const (
	// quotaAuto is the value of --quota-backend-bytes that derives the quota from the volume.
	quotaAuto = "auto"
	// logAndHeadroomBytes is what a volume needs beside the state and the history: 1 GiB for the raft log, and the 1 GiB below which
	// space is short.
	logAndHeadroomBytes = 2 << 30
)

// quota binds a size or the word auto.
func quota(bytes *int64, auto *bool) value {
	fixed := size(bytes)
	return value{kind: fixed.kind, parse: func(text string) (string, error) {
		if *auto = text == quotaAuto; *auto {
			*bytes = 0
			return text, nil
		}
		canonical, err := fixed.parse(text)
		if err != nil {
			return "", fmt.Errorf("%w; %s derives the quota from the volume", err, quotaAuto)
		}
		return canonical, nil
	}}
}

// QuotaForVolume returns the quota that "auto" means on a volume of the given size (bytes). The state's files can take twice the
// quota. On a small volume the history and the log give way.
func (c *Config) QuotaForVolume(volume int64) int64 {
	return max((volume-min(c.History.MaxBytes, volume)-logAndHeadroomBytes)/2, volume/4, 1)
}
