package main

import (
	"fmt"
	"os"
	"strconv"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// clockTick is the unit of the times in /proc/stat. It is 10 ms on every Linux architecture that Go supports.
const clockTick = 10 * time.Millisecond

// processClock is the kind of a clock that counts the processor time of a process in nanoseconds (CPUCLOCK_SCHED).
const processClock = 2

// cpuTime returns the processor time of a process with all its threads, including those that have ended. The kernel
// derives the clock's ID from the process ID, as clock_getcpuclockid(3) does.
func cpuTime(pid int) (time.Duration, error) {
	var spent unix.Timespec
	if err := unix.ClockGettime(int32(^pid<<3|processClock), &spent); err != nil {
		return 0, fmt.Errorf("read the processor time of process %d: %w", pid, err)
	}
	return time.Duration(spent.Nano()), nil
}

// ownCPUTime returns the processor time of the client: of the benchmark itself and of the programs that it has waited
// for.
func ownCPUTime() time.Duration {
	var sum time.Duration
	for _, whose := range []int{syscall.RUSAGE_SELF, syscall.RUSAGE_CHILDREN} {
		var usage syscall.Rusage
		if err := syscall.Getrusage(whose, &usage); err != nil {
			return 0 // cannot fail for these two
		}
		sum += time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
	}
	return sum
}

// bytesWritten returns the kernel's count of the bytes that a process has written, which includes dirty pages.
func bytesWritten(pid int) (int64, error) {
	return procNumber(fmt.Sprintf("/proc/%d/io", pid), "write_bytes:")
}

// memory is the resident memory of a process in bytes. Resident is the sum of Anon, File and shared memory.
type memory struct {
	Resident, Anon, File int64
}

// residentMemory reads the resident memory of a process.
func residentMemory(pid int) (memory, error) {
	path := fmt.Sprintf("/proc/%d/status", pid)
	resident, errResident := procNumber(path, "VmRSS:")
	anon, errAnon := procNumber(path, "RssAnon:")
	file, errFile := procNumber(path, "RssFile:")
	for _, err := range []error{errResident, errAnon, errFile} {
		if err != nil {
			return memory{}, err
		}
	}
	return memory{Resident: resident << 10, Anon: anon << 10, File: file << 10}, nil
}

// peakMebibytes returns the peak of a process's resident memory.
func peakMebibytes(pid int) (float64, error) {
	peak, err := procNumber(fmt.Sprintf("/proc/%d/status", pid), "VmHWM:")
	return mebibytes(peak << 10), err
}

// procNumber returns the number in the line with the given label of a /proc file.
func procNumber(path, label string) (int64, error) {
	data, err := os.ReadFile(path)
	if err != nil {
		return 0, fmt.Errorf("read process statistics: %w", err)
	}
	for line := range strings.Lines(string(data)) {
		rest, found := strings.CutPrefix(line, label)
		if !found {
			continue
		}
		if fields := strings.Fields(rest); len(fields) > 0 {
			return strconv.ParseInt(fields[0], 10, 64)
		}
	}
	return 0, fmt.Errorf("read process statistics: %s has no %s", path, label)
}

// machineTime is the time of all processors since the machine has started.
type machineTime struct {
	busy, stolen, all time.Duration
}

// readMachineTime reads the first line of /proc/stat: user nice system idle iowait irq softirq steal.
func readMachineTime() (machineTime, error) {
	data, err := os.ReadFile("/proc/stat")
	if err != nil {
		return machineTime{}, fmt.Errorf("read machine time: %w", err)
	}
	line, _, _ := strings.Cut(string(data), "\n")
	fields := strings.Fields(line)
	if len(fields) < 9 || fields[0] != "cpu" {
		return machineTime{}, fmt.Errorf("read machine time: unknown form %q", line)
	}
	var t machineTime
	for i, field := range fields[1:9] {
		n, err := strconv.ParseInt(field, 10, 64)
		if err != nil {
			return machineTime{}, fmt.Errorf("read machine time: %w", err)
		}
		spent := time.Duration(n) * clockTick
		t.all += spent
		switch i {
		case 3, 4: // idle, iowait
		case 7:
			t.stolen += spent
		default:
			t.busy += spent
		}
	}
	return t, nil
}
