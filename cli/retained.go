package cli

import (
	"github.com/spf13/cobra"

	"holdfast/node"
)

func retainedCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:     "retained",
		Short:   "Clear retained MQTT messages",
		Example: `  sudo holdfast retained clear 'plant/door-7/#'`,
		RunE:    func(*cobra.Command, []string) error { return usagef("name a subcommand: clear") },
	}
	sub := retainedClearCommand()
	prepare(sub)
	cmd.AddCommand(sub)
	return cmd
}

func retainedClearCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "clear FILTER",
		Short: "Clear the retained messages of a topic filter",
		Long: `Clear the retained messages that an MQTT filter with + and # matches. The command shows
their number, and asks. It leaves a topic alone that was written since that count.
No subscriber is notified. Run it on any one node, as root or as the node's account.`,
		Example: `  sudo holdfast retained clear 'plant/door-7/#'`,
		Args:    cobra.ExactArgs(1), ValidArgsFunction: cobra.NoFileCompletions,
	}
	confirm := confirmFlag(cmd)
	account := cmd.Flags().String("account", "", "the `ACCOUNT` of the messages, if several have such topics")
	return onMonitor(cmd, func(address string) error {
		return node.RequestClearRetained(cmd.OutOrStdout(), address, *account, cmd.Flags().Arg(0), confirm)
	})
}
