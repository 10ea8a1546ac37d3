package cli

import (
	"github.com/spf13/cobra"

	"holdfast/node"
)

func lossesCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "losses",
		Short: "List the messages that are lost or were not copied, or clear their alarm",
		Long: `List the messages that the cluster has given up, because no member had a good copy,
and those that a source or mirror could not copy. Their alarm or warning stays until you
clear it with --clear. So does the warning that the cluster has lost all data.

Also list the messages that each consumer has lost before their acknowledgement, by cause,
the lost schedules, the refused messages of which nobody was told, and the losses and
refusals of MQTT clients. These stay until you clear them, or until a day has passed
without another loss. A sample of the MQTT topics that nobody has taken follows.

While a member that may have a good copy is absent, nothing is given up, and readers
wait. --give-up ends that wait. Both flags describe the effect and ask before they act.
Only root and the node's account may use this command.`,
		Example: `  sudo holdfast losses
  sudo holdfast losses --clear
  sudo holdfast losses --give-up n3`,
	}
	clears := cmd.Flags().Bool("clear", false, "end the alarm on all members, and forget the list")
	without := cmd.Flags().String("give-up", "", "declare the waiting messages lost without the absent members with these comma-separated `NAMES`")
	cmd.MarkFlagsMutuallyExclusive("clear", "give-up")
	confirm := confirmFlag(cmd)
	onMonitor(cmd, func(address string) error {
		switch {
		case *clears:
			return node.RequestClearLosses(cmd.OutOrStdout(), address, confirm)
		case cmd.Flags().Changed("give-up"):
			return node.RequestGiveUp(cmd.OutOrStdout(), address, *without, confirm)
		}
		return node.PrintLosses(cmd.OutOrStdout(), address)
	})
	return alsoInSite(cmd, always)
}
