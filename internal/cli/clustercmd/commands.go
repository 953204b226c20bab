package clustercmd

import (
	"github.com/spf13/cobra"

	"github.com/keelson-db/keelson/internal/cli/quotacmd"
)

// Commands returns the commands that administer a cluster.
func Commands() []*cobra.Command {
	return []*cobra.Command{StatusCommand(), doctorCommand(), topCommand(), quotacmd.Command(), memberCommand(),
		moveLeaderCommand(), joinTokenCommand(), contextCommand()}
}
