package config

import (
	"errors"
	"fmt"
	"slices"

	"github.com/keelson-db/keelson/internal/api/audit"
)

// readAuditPolicy parses AuditPolicy and checks the output of the audit log.
func (c *Config) readAuditPolicy(in *input) (err error) {
	c.AuditPolicy, err = audit.ParsePolicy(in.raw.auditPolicy)
	if err != nil {
		return fmt.Errorf("--audit-log-policy: %w", err)
	}
	if c.AuditLog == "" && in.byName["audit-log-policy"].changed() {
		c.warnf("--audit-log-policy has no effect: add --audit-log, which says where to write the audit log.")
	}
	if isLogFile(c.AuditLog) && slices.Contains(c.LogOutputs, c.AuditLog) {
		return errors.New("--audit-log and --log-outputs name the same file: both would rotate it; use two files")
	}
	return nil
}

// isLogFile reports whether an output of the log is a file.
func isLogFile(output string) bool {
	return !slices.Contains([]string{"", "default", "stderr", "stdout", "systemd/journal"}, output)
}
