package harness

import (
	"bytes"
	"debug/elf"
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"strings"
	"syscall"
	"testing"
	"time"
)

// ShiftClock makes the real-time clock of the node's process wrong by whole seconds, until the process ends. Go reads
// the clock with a function that the kernel maps into each process; ShiftClock replaces that function in this process
// with one that adds the seconds.
func (n *Node) ShiftClock(t testing.TB, by time.Duration) {
	t.Helper()
	if err := n.proc.Signal(syscall.SIGSTOP); err != nil {
		t.Fatal(err)
	}
	defer func() {
		if err := n.proc.Signal(syscall.SIGCONT); err != nil {
			t.Error(err)
		}
	}()
	if err := shiftClock(n.proc.Pid(), int64(by/time.Second)); errors.Is(err, fs.ErrPermission) {
		t.Skipf("NOT TESTED HERE: this machine lets only root change the clock of a process: %v", err)
	} else if err != nil {
		t.Fatalf("shift the clock of %s: %v", n.Name, err)
	}
}

func shiftClock(pid int, seconds int64) error {
	maps, err := os.ReadFile(fmt.Sprintf("/proc/%d/maps", pid))
	if err != nil {
		return err
	}
	var begin, end int64
	for line := range strings.Lines(string(maps)) {
		if strings.Contains(line, "[vdso]") {
			if _, err := fmt.Sscanf(line, "%x-%x", &begin, &end); err != nil {
				return fmt.Errorf("read the mapping %q: %w", line, err)
			}
		}
	}
	memory, err := os.OpenFile(fmt.Sprintf("/proc/%d/mem", pid), os.O_RDWR, 0)
	if err != nil {
		return err
	}
	defer memory.Close()
	image := make([]byte, end-begin)
	if _, err := memory.ReadAt(image, begin); err != nil {
		return fmt.Errorf("read the kernel's functions: %w", err)
	}
	library, err := elf.NewFile(bytes.NewReader(image))
	if err != nil {
		return fmt.Errorf("parse the kernel's functions: %w", err)
	}
	symbols, err := library.DynamicSymbols()
	if err != nil {
		return fmt.Errorf("list the kernel's functions: %w", err)
	}
	code := shiftedClock(seconds)
	for _, s := range symbols {
		if s.Name == "__vdso_clock_gettime" && s.Size >= uint64(len(code)) {
			_, err := memory.WriteAt(code, begin+int64(s.Value))
			return err
		}
	}
	return fmt.Errorf("the kernel has no function clock_gettime of at least %d bytes", len(code))
}

// shiftedClock returns the machine code of clock_gettime(clock, time) with seconds added to the real-time clock.
func shiftedClock(seconds int64) []byte {
	code := []byte{
		0xb8, 0xe4, 0, 0, 0, // mov eax, SYS_clock_gettime
		0x0f, 0x05, // syscall; its arguments are already in place
		0x85, 0xff, // test edi, edi: CLOCK_REALTIME is 0
		0x75, 13, // jne to ret
		0x48, 0xb9, // mov rcx, seconds
	}
	code = binary.LittleEndian.AppendUint64(code, uint64(seconds))
	return append(code,
		0x48, 0x01, 0x0e, // add [rsi], rcx
		0xc3) // ret
}
