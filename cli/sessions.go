package cli

import (
	"github.com/spf13/cobra"

	"holdfast/node"
)

func sessionsCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "sessions",
		Short: "List, show or delete the sessions of MQTT clients",
		Long: `List the MQTT sessions of the cluster, with their subscriptions, queues and losses.
A client has a session here if it outlasts its connection, or has a will or a shared
subscription. The console shows the other clients too.
Only root and the node's account may use this command.`,
		Example: `  sudo holdfast sessions
  sudo holdfast sessions show laptop
  sudo holdfast sessions delete laptop`,
	}
	account := cmd.Flags().String("account", "", "list only the sessions of this `ACCOUNT`")
	asJSON := cmd.Flags().Bool("json", false, "print the sessions as JSON")
	for _, sub := range []*cobra.Command{sessionsShowCommand(), sessionsDeleteCommand()} {
		prepare(sub)
		cmd.AddCommand(sub)
	}
	return onMonitor(cmd, func(address string) error {
		return node.PrintSessions(cmd.OutOrStdout(), address, *account, "", *asJSON)
	})
}

func sessionsShowCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:     "show ID",
		Short:   "Show the session of a client ID in detail",
		Example: `  sudo holdfast sessions show laptop`,
	}
	asJSON := cmd.Flags().Bool("json", false, "print the session as JSON")
	return onSession(cmd, func(address, account, clientID string) error {
		return node.PrintSessions(cmd.OutOrStdout(), address, account, clientID, *asJSON)
	})
}

func sessionsDeleteCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "delete ID",
		Short: "Delete the session of a client ID",
		Long: `Delete an MQTT session with its subscriptions, its queued messages, its will and the
count of its losses. A connected client is disconnected. The command describes the
session, and asks before it acts. Run it on any one node.`,
		Example: `  sudo holdfast sessions delete laptop`,
	}
	confirm := confirmFlag(cmd)
	return onSession(cmd, func(address, account, clientID string) error {
		return node.RequestDeleteSession(cmd.OutOrStdout(), address, account, clientID, confirm)
	})
}

// onSession completes a command whose operand is a client ID.
func onSession(cmd *cobra.Command, do func(address, account, clientID string) error) *cobra.Command {
	account := cmd.Flags().String("account", "", "the session's `ACCOUNT`, if several have that client ID")
	cmd.Args, cmd.ValidArgsFunction = cobra.ExactArgs(1), cobra.NoFileCompletions
	return onMonitor(cmd, func(address string) error {
		clientID := cmd.Flags().Arg(0)
		if clientID == "" {
			return usagef("the client ID is empty; `holdfast sessions` lists the sessions")
		}
		return do(address, *account, clientID)
	})
}
