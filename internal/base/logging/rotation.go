package logging

import (
	"bytes"
	"io"
	"os"

	"gopkg.in/natefinch/lumberjack.v2"
)

// maxRotationWrite is the maximum size in bytes of a write to a rotating file. It is below the smallest size of such a
// file, 1 MB, because lumberjack refuses a write that is larger than a file.
const maxRotationWrite = 256 << 10

const (
	// maxRotationSize is the maximum of Rotation.MaxSize. With much larger values, lumberjack's size in bytes would
	// overflow and every write would fail.
	maxRotationSize = 1 << 30
	// maxRotationAge is the maximum of Rotation.MaxAge, about 270 years. With larger values, lumberjack's duration
	// would overflow and every old file would be deleted.
	maxRotationAge = 100_000
)

// Rotation configures when a log file is replaced by a new one and how long old files are kept.
type Rotation struct {
	// MaxSize is the size in megabytes at which the file is replaced; 0 means 100.
	MaxSize int `json:"maxsize"`
	// MaxAge is how many days old files are kept; 0 means no limit.
	MaxAge int `json:"maxage"`
	// MaxBackups is how many old files are kept; 0 means all.
	MaxBackups int `json:"maxbackups"`
	// LocalTime uses local time instead of UTC in the names of old files.
	LocalTime bool `json:"localtime"`
	// Compress compresses old files with gzip.
	Compress bool `json:"compress"`
}

// rotatingFile is a log file that is rotated.
type rotatingFile struct{ *lumberjack.Logger }

// openRotating returns a rotating file. It opens the file once, so that an invalid path is an error at the start.
func openRotating(path string, r Rotation) (io.WriteCloser, error) {
	file, err := os.OpenFile(path, os.O_CREATE|os.O_APPEND|os.O_WRONLY, logFileMode)
	if err != nil {
		return nil, err
	}
	if err := file.Close(); err != nil {
		return nil, err
	}
	return rotatingFile{&lumberjack.Logger{
		Filename: path, MaxSize: min(r.MaxSize, maxRotationSize), MaxAge: min(r.MaxAge, maxRotationAge),
		MaxBackups: r.MaxBackups, LocalTime: r.LocalTime, Compress: r.Compress,
	}}, nil
}

// Write implements io.Writer. It splits long writes at line ends.
func (f rotatingFile) Write(lines []byte) (int, error) {
	written := 0
	for len(lines) > 0 {
		n := min(len(lines), maxRotationWrite)
		if end := bytes.LastIndexByte(lines[:n], '\n'); n < len(lines) && end >= 0 {
			n = end + 1
		}
		m, err := f.Logger.Write(lines[:n])
		written += m
		if err != nil {
			return written, err
		}
		lines = lines[n:]
	}
	return written, nil
}
