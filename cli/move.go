package cli

import (
	"github.com/spf13/cobra"

	"holdfast/node"
)

func moveCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "move --from ACCOUNT --to ACCOUNT",
		Short: "Move streams with their consumers to another account",
		Long: `Move the streams of an account that the configuration no longer serves to another
account. Messages, sequences, consumers and their positions stay as they are. The
account of a node without accounts is named $G.

A stream replaces an empty stream of the same name. Either all streams move or none.
The command lists them, and asks before it acts. Run it on any one node.
Only root and the node's account may use this command.`,
		Example: `  sudo holdfast move --from '$G' --to APP
  sudo holdfast move --from '$G' --to SHOP --stream ORDERS --stream KV_carts`,
	}
	from := cmd.Flags().String("from", "", "the `ACCOUNT` that has the streams")
	to := cmd.Flags().String("to", "", "the `ACCOUNT` that gets them")
	streams := cmd.Flags().StringArray("stream", nil, "move only the stream with this `NAME`; may be repeated")
	confirm := confirmFlag(cmd)
	return onMonitor(cmd, func(address string) error {
		if *from == "" || *to == "" {
			return usagef("--from and --to must each name an account; write '$G' in single quotes, or the shell removes it")
		}
		return node.RequestMove(cmd.OutOrStdout(), address, *from, *to, *streams, confirm)
	})
}
