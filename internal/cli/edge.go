package cli

import (
	"github.com/spf13/cobra"

	"github.com/keepmq/keepmq/internal/edge/command"
)

// edgeCommand runs the agent on a device.
func edgeCommand(*env) *cobra.Command {
	cmd := command.Agent()
	cmd.Args = args(0, 0)
	return cmd
}
