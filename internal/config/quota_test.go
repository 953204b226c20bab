package config

import (
	"strings"
	"testing"
)

func TestAutomaticQuota(t *testing.T) {
	for _, c := range []*Config{parseArgs(t, "--quota-backend-bytes=auto"), parseFile(t, "quota-backend-bytes: auto\n")} {
		if !c.QuotaAuto {
			t.Error("auto was not recognized")
		}
		for volume, want := range map[int64]int64{1 << 30: 256 << 20, 6 << 30: 3 << 29, 7 << 30: 2 << 30, 67 << 30: 32 << 30} {
			if got := c.QuotaForVolume(volume); got != want {
				t.Errorf("a volume of %d bytes gets a quota of %d, want %d", volume, got, want)
			}
		}
	}
	if got := parseArgs(t, "--history-max-bytes=18GiB").QuotaForVolume(100 << 30); got != 40<<30 {
		t.Errorf("beside a large history the quota is %d", got)
	}
	if c := parseArgs(t, "--quota-backend-bytes=auto", "--quota-backend-bytes=5"); c.QuotaAuto || c.QuotaBackendBytes != 5 {
		t.Errorf("the last flag does not count: %t, %d", c.QuotaAuto, c.QuotaBackendBytes)
	}
	if _, err := Parse([]string{"--quota-backend-bytes=automatic"}, nil, "keelson"); err == nil || !strings.Contains(err.Error(), "auto derives") {
		t.Errorf("another word: %v", err)
	}
}
