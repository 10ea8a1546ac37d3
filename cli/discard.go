package cli

import (
	"errors"

	"github.com/spf13/cobra"

	"holdfast/node"
)

func discardCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "discard STORE",
		Short: "Delete a quarantined store, or give up a store that an alarm names",
		Long: `Delete a quarantined store, or give up a store that an alarm names. STORE is the
ID that "holdfast status" shows. The command describes the effect and the risk,
and asks before it acts. Only root and the node's account may use it.`,
		Example:           `  holdfast discard 58e4a37a58d5bd9c`,
		Args:              cobra.MaximumNArgs(1),
		ValidArgsFunction: cobra.NoFileCompletions,
	}
	monitor, confirm := monitorFlags(cmd), confirmFlag(cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if len(args) == 0 || args[0] == "" {
			return errors.New("discard: the STORE argument is missing; `holdfast status` lists the stores")
		}
		address, err := monitor()
		if err != nil {
			return err
		}
		return node.RequestDiscard(cmd.OutOrStdout(), address, args[0], confirm)
	}
	return cmd
}
