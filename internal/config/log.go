package config

import (
	"encoding/json"
	"errors"
	"fmt"

	"github.com/keelson-db/keelson/internal/base/logging"
)

// ErrLogRotationInvalidLogOutput is returned if --log-outputs does not have exactly one file to rotate.
var ErrLogRotationInvalidLogOutput = errors.New(
	"--log-outputs requires a single file path when --log-rotate-config-json is defined")

// LogRotation is the value of --log-rotation-config-json.
type LogRotation logging.Rotation

// readRotation fills LogRotation if rotation is enabled.
func (c *Config) readRotation(raw *rawFlags) error {
	if !raw.rotateLog {
		return nil
	}
	files := 0
	for _, output := range c.LogOutputs {
		if isLogFile(output) {
			files++
		}
	}
	// Rotation needs exactly one log file. Having none is fine if there is an audit log file to rotate.
	if files != 1 && (files > 0 || !isLogFile(c.AuditLog)) {
		return ErrLogRotationInvalidLogOutput
	}
	r := new(LogRotation)
	if err := json.Unmarshal([]byte(raw.logRotation), r); err != nil {
		_, malformed := errors.AsType[*json.SyntaxError](err)
		_, mistyped := errors.AsType[*json.UnmarshalTypeError](err)
		switch {
		case malformed:
			return fmt.Errorf("improperly formatted log rotation config: %w", err)
		case mistyped:
			return fmt.Errorf("invalid log rotation config: %w", err)
		}
		return fmt.Errorf("fail to unmarshal log rotation config: %w", err)
	}
	if r.MaxSize < 0 || r.MaxAge < 0 || r.MaxBackups < 0 {
		return errors.New("invalid log rotation config: sizes, ages and counts cannot be negative")
	}
	c.LogRotation = r
	return nil
}

// LogOptions returns the options with which package logging opens the server's log.
func (c *Config) LogOptions() logging.Options {
	return logging.Options{
		Level:    c.LogLevel,
		Format:   c.LogFormat,
		Outputs:  c.LogOutputs,
		Rotation: (*logging.Rotation)(c.LogRotation),
	}
}
