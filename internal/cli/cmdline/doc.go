// Package cmdline holds the code that all commands share: the connection to a server and its flags, the output formats,
// errors and exit codes.
//
// Error messages are written for operators at a terminal and say what to do next. Flags that etcdctl has too
// have the same names. Run escapes all output, because keys, values and names come from other users.
//
// # Goroutines and limits
//
// A command runs in the goroutine of Run and ends with its context. The --command-timeout flag bounds each request.
package cmdline
