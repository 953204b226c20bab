package runaway

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"time"
)

// orderEnv has the order for a process that is a runaway.
const orderEnv = "KEELSON_TEST_RUNAWAY"

// order is what the process of a runaway does.
type order struct {
	Kind   string
	Server Server
	Times  int
	End    time.Time
}

// All returns every kind.
func All() []Kind { return slices.Concat(OverGRPC(), OverHTTP(), Rare()) }

// Run runs a multiple of the callers until the end, and returns how many calls have succeeded. They get a process of their own,
// because thousands of goroutines would delay the other clients in this one. The program must call Main.
func (k Kind) Run(ctx context.Context, s Server, times int, end time.Time) (succeeded int64, err error) {
	self, err := os.Executable()
	if err != nil {
		return 0, err
	}
	encoded, err := json.Marshal(order{k.Name, s, times, end})
	if err != nil {
		return 0, err
	}
	child := exec.CommandContext(ctx, self)
	child.Env = append(os.Environ(), orderEnv+"="+string(encoded))
	out, err := child.CombinedOutput()
	if err != nil {
		return 0, fmt.Errorf("runaway %s: %w: %s", k.Name, err, out)
	}
	return strconv.ParseInt(strings.TrimSpace(string(out)), 10, 64)
}

// Main carries out the order and exits if Run has started this process. Otherwise it does nothing.
func Main() {
	encoded := os.Getenv(orderEnv)
	if encoded == "" {
		return
	}
	succeeded, err := carryOut(encoded)
	if err != nil {
		_, _ = fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	_, _ = fmt.Fprintln(os.Stdout, succeeded)
	os.Exit(0)
}

func carryOut(encoded string) (succeeded int64, err error) {
	var o order
	if err := json.Unmarshal([]byte(encoded), &o); err != nil {
		return 0, err
	}
	ctx, cancel := context.WithDeadline(context.Background(), o.End)
	defer cancel()
	for _, k := range All() {
		if k.Name == o.Kind {
			return k.callUntilDone(ctx, o.Server, o.Times)
		}
	}
	return 0, fmt.Errorf("there is no runaway %q", o.Kind)
}
