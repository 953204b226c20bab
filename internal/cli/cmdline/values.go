package cmdline

import (
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/keelson-db/keelson/internal/base/units"
)

// parsedValue is the value of a flag that a function parses.
type parsedValue[T comparable] struct {
	field *T
	kind  string // shown in the help
	parse func(string) (T, error)
}

func (v parsedValue[T]) Type() string { return v.kind }

func (v parsedValue[T]) String() string {
	if *v.field == *new(T) {
		return "0" // pflag shows no default in the help for this text
	}
	return fmt.Sprint(*v.field)
}

func (v parsedValue[T]) Set(text string) error {
	value, err := v.parse(text)
	if err == nil {
		*v.field = value
	}
	return err
}

// DurationVar adds a flag for a duration such as 30s or 7d. The command checks whether it may be negative.
func DurationVar(f *pflag.FlagSet, field *time.Duration, name string, value time.Duration, usage string) {
	*field = value
	f.Var(parsedValue[time.Duration]{field, "duration", units.SignedDuration}, name, usage)
}

// SizeVar adds a flag for a size such as 4096 or 8MiB.
func SizeVar(f *pflag.FlagSet, field *int64, name string, value int64, usage string) {
	*field = value
	f.Var(parsedValue[int64]{field, "size", units.Size}, name, usage)
}

// RevisionVar adds a flag for a revision such as 3631 or 3,631. The command checks whether it may be 0 or less.
func RevisionVar(f *pflag.FlagSet, field *int64, name, usage string) {
	f.Var(parsedValue[int64]{field, "revision", func(text string) (int64, error) {
		if n, err := strconv.ParseInt(strings.TrimSpace(text), 0, 64); err == nil {
			return n, nil
		}
		return units.Revision(text)
	}}, name, usage)
}

// EchoTime prints on standard error how a time that the user wrote was understood. It prints nothing for a time in RFC
// 3339, which is unambiguous.
func EchoTime(c *cobra.Command, text string, at time.Time) {
	if _, err := time.Parse(time.RFC3339, text); err != nil {
		fmt.Fprintf(c.ErrOrStderr(), "%q is %s.\n", text, units.FormatTime(at))
	}
}
