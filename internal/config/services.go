package config

import (
	"errors"
	"fmt"
	"math"
	"strconv"
	"strings"
	"time"

	"github.com/keelson-db/keelson/internal/base/units"
	"github.com/keelson-db/keelson/internal/service/authn"
	"github.com/keelson-db/keelson/internal/service/maintenance"
)

// Modes of automatic compaction.
const (
	CompactionPeriodic = maintenance.ModePeriodic
	CompactionRevision = maintenance.ModeRevision
)

// Limits of the settings for authentication and tracing.
const (
	// minBcryptCost and maxBcryptCost are bcrypt's own bounds.
	minBcryptCost     = 4
	maxBcryptCost     = 31
	defaultBcryptCost = 10
	// defaultTokenTTL is the value of --auth-token-ttl=0, in seconds.
	defaultTokenTTL = 300
	// maxTokenTTL is the maximum of --auth-token-ttl in seconds, about 68 years.
	maxTokenTTL = 1<<31 - 1
	// maxSamplingRate is the sampling rate at which all requests are traced.
	maxSamplingRate = 1_000_000
)

// readCompaction fills the settings of automatic compaction.
func (c *Config) readCompaction(retention string) error {
	mode := c.AutoCompactionMode
	switch mode {
	case CompactionPeriodic, CompactionRevision:
	case "":
		return errors.New("undefined auto-compaction-mode")
	default:
		return fmt.Errorf("unknown auto-compaction-mode %q", mode)
	}
	kept, err := parseRetention(mode, retention)
	if err != nil {
		return err
	}
	if mode == CompactionPeriodic {
		c.AutoCompactionRetention = time.Duration(kept)
	} else {
		c.AutoCompactionRevisions = kept
	}
	return nil
}

// parseRetention parses a number of hours or revisions, or a duration. Like etcd, it accepts a duration in either mode;
// in the mode revision its nanoseconds are the number of revisions.
func parseRetention(mode, value string) (int64, error) {
	if value == "" {
		return 0, nil
	}
	if n, err := strconv.Atoi(value); err == nil && n >= 0 {
		if mode == CompactionRevision {
			return int64(n), nil
		}
		if int64(n) > math.MaxInt64/int64(time.Hour) {
			return 0, fmt.Errorf("error parsing CompactionRetention: %s hours are too many", value)
		}
		return int64(n) * int64(time.Hour), nil
	}
	if n, err := units.Revision(value); err == nil && mode == CompactionRevision {
		return n, nil
	}
	d, err := units.SignedDuration(value)
	if err != nil {
		return 0, fmt.Errorf("error parsing CompactionRetention: %w", err)
	}
	if mode == CompactionRevision && strings.ContainsAny(value, "dw") {
		return 0, fmt.Errorf("error parsing CompactionRetention: %s is not a number of revisions: "+
			"use --auto-compaction-mode=periodic for a time", value)
	}
	if d < 0 {
		return 0, fmt.Errorf("error parsing CompactionRetention: %s is negative", value)
	}
	return int64(d), nil
}

// validateTracing checks the sampling rate if tracing is enabled.
func (c *Config) validateTracing() error {
	rate := c.DistributedTracingSamplingRate
	c.DistributedTracingSamplingRate = min(max(rate, 0), maxSamplingRate)
	switch {
	case !c.EnableDistributedTracing:
	case rate < 0:
		return errors.New("distributed tracing configurition is not valid: (tracing sampling rate must be positive)")
	case rate > maxSamplingRate:
		return fmt.Errorf("distributed tracing configurition is not valid: (tracing sampling rate must be less than %d)", maxSamplingRate)
	}
	return nil
}

// readAccess fills the settings for passwords and tokens.
func (c *Config) readAccess(in *input) error {
	if err := authn.CheckSpec(c.AuthToken); err != nil {
		return err
	}
	c.BcryptCost = int(min(in.raw.bcryptCost, maxBcryptCost+1))
	if c.BcryptCost < minBcryptCost || c.BcryptCost > maxBcryptCost {
		c.BcryptCost = defaultBcryptCost
		c.warnf("--bcrypt-cost=%s is not between %d and %d; it is set to %d.",
			in.byName["bcrypt-cost"], minBcryptCost, maxBcryptCost, defaultBcryptCost)
	}
	ttl := min(in.raw.tokenTTLSeconds, maxTokenTTL)
	if ttl == 0 {
		ttl = defaultTokenTTL
	}
	c.AuthTokenTTL = time.Duration(ttl) * time.Second
	return nil
}
