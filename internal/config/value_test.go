package config

import (
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"
)

// TestUnits checks that a value with a unit means the same as etcd's spelling, as a flag, as a variable and in a file.
func TestUnits(t *testing.T) {
	for _, c := range []struct{ name, written, plain string }{
		{"quota-backend-bytes", "8GB", "8000000000"},
		{"history-max-bytes", "2GiB", "2147483648"},
		{"max-request-bytes", "2 MiB", "0x200000"},
		{"snapshot-rate", "50MB", "50000000"},
		{"election-timeout", "2s", "2000"},
		{"heartbeat-interval", "0.05s", "50"},
		{"auth-token-ttl", "10m", "600"},
		{"auto-compaction-retention", "7d", "168"},
		{"corrupt-check-time", "1d", "24h"},
		{"history-retention", "2w", "14d"},
	} {
		file := filepath.Join(t.TempDir(), "config.yaml")
		parse := func(value string) (all []*Config) {
			if err := os.WriteFile(file, []byte(c.name+": "+value+"\n"), 0o600); err != nil {
				t.Fatal(err)
			}
			variable := "ETCD_" + strings.ToUpper(strings.ReplaceAll(c.name, "-", "_")) + "=" + value
			for _, source := range [][2][]string{{{"--" + c.name + "=" + value}, nil}, {nil, {variable}}, {{"--config-file=" + file}, nil}} {
				parsed, err := Parse(source[0], source[1], "keelson")
				if err != nil {
					t.Fatalf("%v: %v", source, err)
				}
				one := &Config{
					QuotaBackendBytes: parsed.QuotaBackendBytes, History: parsed.History, MaxRequestBytes: parsed.MaxRequestBytes,
					ElectionTimeout: parsed.ElectionTimeout, HeartbeatInterval: parsed.HeartbeatInterval,
					AuthTokenTTL: parsed.AuthTokenTTL, AutoCompactionRetention: parsed.AutoCompactionRetention, CorruptCheckTime: parsed.CorruptCheckTime,
				}
				one.SnapshotRate = parsed.SnapshotRate
				all = append(all, one)
			}
			return all
		}
		if !reflect.DeepEqual(parse(c.written), parse(c.plain)) {
			t.Errorf("%s: %s is not %s", c.name, c.written, c.plain)
		}
	}
}

func TestAmbiguousUnits(t *testing.T) {
	for line, cause := range map[string]string{
		"--quota-backend-bytes=8G": "8GB for powers of 1000",
		"--election-timeout=1.5ms": "multiple of 1ms",
		"--compare-interval=30":    "unit is missing",
		"--auto-compaction-mode=revision --auto-compaction-retention=7d": "number of revisions",
	} {
		if _, err := Parse(strings.Fields(line), nil, "keelson"); err == nil || !strings.Contains(err.Error(), cause) {
			t.Errorf("%s: %v", line, err)
		}
	}
}
