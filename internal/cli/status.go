package cli

import (
	"github.com/spf13/cobra"

	"holdfast/node"
)

func init() { register(groupRunning, statusCommand) }

func statusCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "status",
		Short: "Show a running node's view of its cluster",
		Example: `  holdfast status
  holdfast status --monitor http://10.0.0.2:8222 --json`,
	}
	monitor := monitorFlags(cmd)
	asJSON := cmd.Flags().Bool("json", false, "print JSON")
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		address, err := monitor()
		if err != nil {
			return err
		}
		return node.PrintStatus(cmd.OutOrStdout(), address, *asJSON)
	}
	return cmd
}
