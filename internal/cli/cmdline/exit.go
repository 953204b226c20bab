package cmdline

import "fmt"

// Exit codes. Where etcdctl has a code for the case, it is the same.
const (
	ExitOK         = 0
	ExitError      = 1
	ExitConnection = 2   // no server could be reached
	ExitProblems   = 3   // doctor has found problems
	ExitCritical   = 4   // doctor has found a critical problem
	ExitArguments  = 128 // invalid command line
)

// exitCodeError is an error that determines the exit code.
type exitCodeError struct {
	err  error
	code int
}

// Error returns the message of the wrapped error.
func (e *exitCodeError) Error() string { return e.err.Error() }

// Unwrap returns the wrapped error.
func (e *exitCodeError) Unwrap() error { return e.err }

// UsageErrorf returns an error for an invalid command line.
func UsageErrorf(format string, args ...any) error {
	return &exitCodeError{fmt.Errorf(format, args...), ExitArguments}
}

// ExplainedError returns an error whose message already has advice for the user, so that Explain adds none.
func ExplainedError(format string, args ...any) error {
	return &exitCodeError{fmt.Errorf(format, args...), ExitError}
}

// WithExitCode returns an error that ends the command with code.
func WithExitCode(err error, code int) error { return &exitCodeError{err, code} }
