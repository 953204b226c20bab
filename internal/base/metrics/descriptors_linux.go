package metrics

import (
	"os"
	"syscall"
)

// openDescriptors returns the number of open file descriptors of this process, or 0 if /proc is not mounted.
func openDescriptors() float64 {
	names, err := os.ReadDir("/proc/self/fd")
	if err != nil || len(names) == 0 {
		return 0
	}
	return float64(len(names) - 1) // without the descriptor of the directory itself
}

// DescriptorLimit returns how many file descriptors this process may open, or 0 if that is unknown.
func DescriptorLimit() uint64 {
	var limit syscall.Rlimit
	if err := syscall.Getrlimit(syscall.RLIMIT_NOFILE, &limit); err != nil {
		return 0
	}
	return limit.Cur
}
