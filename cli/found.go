package cli

import (
	"github.com/spf13/cobra"

	"holdfast/node"
)

func foundCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "found",
		Short: "Continue after a majority has lost its data",
		Long: `Found a new lineage after a majority of the members has lost its data, or without
members that are permanently gone. The command describes the effect and the risk,
and asks before it acts. Only root and the node's account may use it.

Members that have served before wait if their data may be on a missing disk, or under
another path. --empty ends that wait for all of them. Run it on any one member.`,
		Example: `  holdfast found
  holdfast found --without n2,n3
  holdfast found --empty`,
	}
	without := cmd.Flags().String("without", "", "comma-separated `NAMES` of the members that are permanently gone")
	empty := cmd.Flags().Bool("empty", false, "start without the data for which the members wait")
	cmd.MarkFlagsMutuallyExclusive("empty", "without")
	confirm := confirmFlag(cmd)
	return onMonitor(cmd, func(address string) error {
		if *empty {
			return node.RequestFoundEmpty(cmd.OutOrStdout(), address, confirm)
		}
		return node.RequestFound(cmd.OutOrStdout(), address, *without, confirm)
	})
}
