package main

import (
	"errors"
	"fmt"
	"os"
	"strconv"

	"golang.org/x/sys/unix"
)

// giveOwnProcessor moves a server to one processor, and other servers, this process and those that it starts to the remaining ones.
// A server that shares a busy processor sleeps and wakes less often, so its CPU time per call would fall when others work more.
func giveOwnProcessor(s *server, others []*server) (restore func(), err error) {
	var all, one unix.CPUSet
	if err := unix.SchedGetaffinity(0, &all); err != nil {
		return nil, fmt.Errorf("read the processors of this process: %w", err)
	}
	if all.Count() < 2 {
		return nil, errors.New("this row needs two processors")
	}
	rest := all
	for i := 0; one.Count() == 0; i++ {
		if all.IsSet(i) {
			one.Set(i)
			rest.Clear(i)
		}
	}
	move := func(pid int, to *unix.CPUSet) error {
		return eachThread(pid, func(thread int) error { return unix.SchedSetaffinity(thread, to) })
	}
	err = errors.Join(move(s.pid(), &one), move(os.Getpid(), &rest))
	for _, other := range others {
		err = errors.Join(err, move(other.pid(), &rest))
	}
	return func() { _ = move(os.Getpid(), &all) }, err
}

// yieldProcessors gives a server the lowest priority, so that it takes as little from the others as if it had its own machine.
func yieldProcessors(s *server) error {
	const lowest = 19
	return eachThread(s.pid(), func(thread int) error { return unix.Setpriority(unix.PRIO_PROCESS, thread, lowest) })
}

// eachThread changes the threads of a process. Later threads inherit the change.
func eachThread(pid int, change func(thread int) error) error {
	threads, err := os.ReadDir(fmt.Sprintf("/proc/%d/task", pid))
	if err != nil {
		return fmt.Errorf("list the threads of a process: %w", err)
	}
	for _, entry := range threads {
		thread, err := strconv.Atoi(entry.Name())
		if err == nil {
			err = change(thread)
		}
		if err != nil && !errors.Is(err, unix.ESRCH) {
			return fmt.Errorf("change thread %s: %w", entry.Name(), err)
		}
	}
	return nil
}
