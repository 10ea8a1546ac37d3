package cli

import (
	"fmt"
	"os"

	"github.com/spf13/cobra"

	"holdfast/internal/mqtt/bridge"
	"holdfast/internal/mqtt/mqttlog"
	"holdfast/node"
)

func bridgesCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "bridges",
		Short: "Show the bridges to other MQTT brokers, and their dead letters",
		Long: `Show whether each bridge is connected, its backlog, and its problems. Run it on any node.
Only root and the node's account may use the subcommands.`,
		Example: `  holdfast bridges
  sudo holdfast bridges letters cloud`,
	}
	cmd.AddCommand(
		bridgeCommand(0, "List the messages that the far side does not take"),
		bridgeCommand(mqttlog.ResendLetters, "Send the dead letters of a bridge again"),
		bridgeCommand(mqttlog.DiscardLetters, "Delete the dead letters of a bridge"),
		bridgeCommand(mqttlog.ResumeBridge, "Let a bridge connect after a restore"),
		bridgeCommand(mqttlog.DefineBridge, "Give a bridge the topics and the client ID that this node has loaded"))
	asJSON := cmd.Flags().Bool("json", false, "print the bridges as JSON")
	return onMonitor(cmd, func(address string) error {
		return node.RequestBridges(cmd.OutOrStdout(), address, bridge.Request{AsJSON: *asJSON})
	})
}

// bridgeCommand returns the subcommand for an action, or for 0 that which lists the dead letters.
func bridgeCommand(action mqttlog.BridgeAction, short string) *cobra.Command {
	cmd := &cobra.Command{Short: short, Args: cobra.ExactArgs(1), ValidArgsFunction: cobra.NoFileCompletions}
	request, word := bridge.Request{Action: action}, bridge.Orders[action].Word
	var allRefused bool
	switch action {
	case 0:
		word = "letters"
		cmd.Flags().BoolVar(&request.AsJSON, "json", false, "print a line of JSON for each, with its whole payload in base64")
	case mqttlog.ResumeBridge:
		cmd.Long = `Let a bridge connect after a restore. Its old backlog can replace newer retained
values at the far side. If it has one, the command warns, and asks on a terminal.`
		request.Confirm = confirmUnlessScripted(cmd)
	case mqttlog.DiscardLetters:
		request.Confirm = confirmFlag(cmd)
		cmd.Flags().BoolVar(&allRefused, "refused", false, "also delete the messages of refused topics and of removed filters")
	}
	cmd.Use = word + " NAME"
	cmd.Example = "  sudo holdfast bridges " + word + " cloud"
	onMonitor(cmd, func(address string) error {
		request.Name = cmd.Flags().Arg(0)
		if request.Name == "" {
			return usagef("the name is empty; `holdfast bridges` lists the bridges")
		}
		if allRefused {
			request.Action = mqttlog.DiscardRefused
		}
		return node.RequestBridges(cmd.OutOrStdout(), address, request)
	})
	prepare(cmd)
	return cmd
}

// confirmUnlessScripted is confirmFlag for a command that scripts run without --yes. They get only the warning.
func confirmUnlessScripted(cmd *cobra.Command) func(risk string) bool {
	confirm := confirmFlag(cmd)
	return func(risk string) bool {
		if in, isFile := cmd.InOrStdin().(*os.File); isFile && isTerminal(in) && isTerminal(cmd.OutOrStdout()) {
			return confirm(risk)
		}
		fmt.Fprintln(cmd.OutOrStdout(), risk)
		return true
	}
}
