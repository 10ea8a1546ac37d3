package cli

import (
	"github.com/spf13/cobra"

	"holdfast/node"
	"holdfast/node/config"
	"holdfast/node/offline"
)

func foundCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "found",
		Short: "Continue after a majority has lost its data",
		Long: `Found a new lineage after a majority of the members has lost its data, or without
members that are permanently gone. The command describes the effect and the risk,
and asks before it acts. Only root and the node's account may use it.

Members that have served before wait if their data may be on a missing disk, or under
another path. --empty ends that wait for all of them. Run it on any one member.

A single node does not start with an older copy of its store while the newer one may be
elsewhere. --older accepts that copy.`,
		Example: `  holdfast found
  holdfast found --without n2,n3
  holdfast found --empty`,
	}
	without := cmd.Flags().String("without", "", "comma-separated `NAMES` of the members that are permanently gone")
	empty := cmd.Flags().Bool("empty", false, "start without the data for which the members wait")
	older := cmd.Flags().Bool("older", false, "let a single node start with an older copy of its store")
	cmd.MarkFlagsMutuallyExclusive("empty", "older", "without")
	confirm := confirmFlag(cmd)
	monitor := monitorFlags(cmd)
	cmd.MarkFlagsMutuallyExclusive("older", "monitor")
	cmd.RunE = func(*cobra.Command, []string) error {
		if *older {
			return acceptOlderStore(cmd, confirm)
		}
		address, err := monitor()
		if err != nil {
			return err
		}
		if *empty {
			return node.RequestFoundEmpty(cmd.OutOrStdout(), address, confirm)
		}
		return node.RequestFound(cmd.OutOrStdout(), address, *without, confirm)
	}
	return cmd
}

func acceptOlderStore(cmd *cobra.Command, confirm func(risk string) bool) error {
	useInstalledConfig(cmd)
	file := cmd.Flag("config").Value.String()
	if file == "" {
		return usagef("--config FILE is missing")
	}
	cfg, err := config.Peek(file, "record_dir")
	if err != nil {
		return err
	}
	return offline.AcceptOlderStore(cmd.OutOrStdout(), cfg, confirm)
}
