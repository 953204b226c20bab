package config

import (
	"fmt"
	"strconv"
)

// legacyFlags returns the flags of very old etcd releases. As in etcd they are accepted and ignored, so that old
// scripts keep working.
func legacyFlags() []string {
	return []string{
		"cluster-active-size", "cluster-remove-delay", "cluster-sync-interval", "config", "force",
		"max-result-buffer", "max-retry-attempts", "peer-heartbeat-interval", "peer-election-timeout",
		"retry-interval", "snapshot", "v", "vv", "test.coverprofile", "test.outputdir",
	}
}

// legacyFlag is the flag.Value of a legacy flag. It records only that the flag was set.
type legacyFlag struct{ given bool }

// String returns an empty string.
func (*legacyFlag) String() string { return "" }

// Set accepts any value.
func (l *legacyFlag) Set(string) error {
	l.given = true
	return nil
}

// IsBoolFlag makes the value optional, as in etcd.
func (*legacyFlag) IsBoolFlag() bool { return true }

// alias is a flag --experimental-... of etcd 3.5 and 3.6 that etcd 3.7 has removed. It is accepted, so that manifests
// for these releases keep working.
type alias struct {
	old string
	// name is the option that replaces the flag. If a feature gate replaces it, gate is set instead.
	name, gate string
}

func aliases() []alias {
	var all []alias
	for _, name := range []string{
		"compact-hash-check-time", "corrupt-check-time", "compaction-batch-limit", "compaction-sleep-interval",
		"watch-progress-notify-interval", "warning-apply-duration", "warning-unary-request-duration",
		"bootstrap-defrag-threshold-megabytes", "memory-mlock", "snapshot-catchup-entries", "downgrade-check-time",
		"peer-skip-client-san-verification", "enable-distributed-tracing", "distributed-tracing-address",
		"distributed-tracing-service-name", "distributed-tracing-instance-id", "distributed-tracing-sampling-rate",
		"max-learners", "backend-bbolt-freelist-type",
	} {
		all = append(all, alias{old: experimental + name, name: name})
	}
	return append(all,
		alias{old: experimental + "snapshot-catch-up-entries", name: "snapshot-catchup-entries"},
		alias{old: experimental + "initial-corrupt-check", gate: "InitialCorruptCheck"},
		alias{old: experimental + "compact-hash-check-enabled", gate: "CompactHashCheck"},
		alias{old: experimental + "txn-mode-write-with-shared-buffer", gate: "TxnModeWriteWithSharedBuffer"},
		alias{old: experimental + "enable-lease-checkpoint", gate: "LeaseCheckpoint"},
		alias{old: experimental + "enable-lease-checkpoint-persist", gate: "LeaseCheckpointPersist"},
		alias{old: experimental + "stop-grpc-service-on-defrag", gate: "StopGRPCServiceOnDefrag"},
	)
}

const experimental = "experimental-"

// valueIn returns the value that parses the alias.
func (a alias) valueIn(in *input) value {
	if a.gate != "" {
		return boolean(new(bool))
	}
	return in.byName[a.name].value
}

// apply sets the option or feature gate that replaces the alias. It is an error if that is set too, because one of the
// two values would be ignored.
func (a alias) apply(in *input, text string) error {
	if a.gate != "" {
		if _, twice := in.raw.gates[a.gate]; twice {
			return fmt.Errorf("both --%s and the feature gate %s are set: keep only --feature-gates=%s=%s",
				a.old, a.gate, a.gate, text)
		}
		in.raw.gates[a.gate], _ = strconv.ParseBool(text)
		in.warnf("--%s was removed in etcd 3.7; it is used as --feature-gates=%s=%s.", a.old, a.gate, text)
		return nil
	}
	target := in.byName[a.name]
	if target.given {
		return fmt.Errorf("both --%s and --%s are set: keep only --%s", a.old, a.name, a.name)
	}
	if err := target.Set(text); err != nil {
		return invalidValueError(text, "--"+a.old, err)
	}
	in.warnf("--%s was removed in etcd 3.7; it is used as --%s.", a.old, a.name)
	return nil
}
