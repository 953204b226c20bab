package config

import "fmt"

const (
	// quotaAuto is the value of --quota-backend-bytes that derives the quota from the volume.
	quotaAuto = "auto"
	// logAndHeadroomBytes is the space that a volume needs besides the state and the history: 1 GiB for the raft log,
	// and 1 GiB that stays free, because a member reports that space is short below that.
	logAndHeadroomBytes = 2 << 30
)

// quota binds a size or the word auto.
func quota(bytes *int64, auto *bool) value {
	fixed := size(bytes)
	return value{kind: fixed.kind, parse: func(text string) (string, error) {
		*auto = text == quotaAuto
		if *auto {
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

// QuotaForVolume returns the quota that "auto" means on a volume of the given size, both in bytes. It is half of the
// space that the history, the log and the headroom leave, because the state's files can take twice the quota. A small
// volume would leave nothing, so the quota is at least a quarter of the volume.
func (c *Config) QuotaForVolume(volume int64) int64 {
	left := volume - min(c.History.MaxBytes, volume) - logAndHeadroomBytes
	return max(left/2, volume/4, 1)
}
