package cmdline

import (
	"github.com/spf13/cobra"

	"github.com/keelson-db/keelson/internal/cli/terminal"
)

// Confirmation is a question before a change that is hard to take back.
type Confirmation struct {
	Question string
	Answer   string // what the operator must type to confirm
	Refused  string // what happens without a terminal, such as "nothing was changed"
	Action   string // what --yes would do, such as "restore these keys"
}

// Ask returns nil if the operator confirms at the terminal of c.
func (q Confirmation) Ask(c *cobra.Command) error {
	t := terminal.Terminal{In: c.InOrStdin(), Out: c.ErrOrStderr()}
	if !t.IsInteractive() {
		return UsageErrorf("%s: there is no terminal for the confirmation; add --yes to %s", q.Refused, q.Action)
	}
	return t.Confirm(c.Context(), q.Question, q.Answer)
}
