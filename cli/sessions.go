package cli

import (
	"time"

	"github.com/spf13/cobra"

	"holdfast/node"
	"holdfast/node/config"
)

const (
	accountOfSession = "the session's `ACCOUNT`, if several have that client ID"
	emptyClientID    = "the client ID is empty; `holdfast sessions` lists the sessions"
)

func sessionsCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "sessions",
		Short: "List, show or delete the sessions of MQTT clients",
		Long: `List the MQTT sessions of the cluster, with their subscriptions, queues and losses.
A client has a session here if it outlasts its connection, or has a will or a shared
subscription. holdfast clients shows the other clients too.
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
	onMonitor(cmd, func(address string) error {
		return node.PrintSessions(cmd.OutOrStdout(), address, *account, "", *asJSON)
	})
	return alsoInSite(cmd, always)
}

func sessionsShowCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:     "show ID",
		Short:   "Show the session of a client ID in detail",
		Example: `  sudo holdfast sessions show laptop`,
		Args:    cobra.ExactArgs(1), ValidArgsFunction: cobra.NoFileCompletions,
	}
	asJSON := cmd.Flags().Bool("json", false, "print the session as JSON")
	account := cmd.Flags().String("account", "", accountOfSession)
	return onMonitor(cmd, func(address string) error {
		clientID := cmd.Flags().Arg(0)
		if clientID == "" {
			return usagef(emptyClientID)
		}
		return node.PrintSessions(cmd.OutOrStdout(), address, *account, clientID, *asJSON)
	})
}

func sessionsDeleteCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "delete [ID]",
		Short: "Delete the session of a client ID, or many absent ones",
		Long: `Delete an MQTT session with its subscriptions, its queued messages, its will and the
count of its losses. A connected client is disconnected. The command describes the
session, and asks before it acts. Run it on any one node.

Instead of an ID, --match and --absent select sessions without a connection, in all
accounts or in that of --account. The command lists them, and asks. It leaves a session
alone whose client has connected since that list.`,
		Example: `  sudo holdfast sessions delete laptop
  sudo holdfast sessions delete --match 'mqttjs_*' --absent 168h`,
		Args: cobra.MaximumNArgs(1), ValidArgsFunction: cobra.NoFileCompletions,
	}
	confirm, flags := confirmFlag(cmd), cmd.Flags()
	account := flags.String("account", "", accountOfSession)
	pattern := flags.String("match", "*", "delete the absent sessions whose client IDs match this `PATTERN` with * and ?")
	absenceText := flags.String("absent", "", "delete the sessions that have been absent for at least this `DURATION`")
	return onMonitor(cmd, func(address string) error {
		absence, badAbsence := time.Duration(0), error(nil)
		if flags.Changed("absent") {
			absence, badAbsence = config.ParseDuration(*absenceText)
		}
		switch selects := flags.Changed("match") || flags.Changed("absent"); {
		case selects == (flags.NArg() == 1):
			return usagef("give either a client ID, or --match or --absent")
		case badAbsence != nil:
			return usagef("--absent %v", badAbsence)
		case absence < 0:
			return usagef("--absent must not be negative")
		case selects:
			return node.RequestDeleteAbsentSessions(cmd.OutOrStdout(), address, *account, *pattern, absence, confirm)
		case flags.Arg(0) == "":
			return usagef(emptyClientID)
		}
		return node.RequestDeleteSession(cmd.OutOrStdout(), address, *account, flags.Arg(0), confirm)
	})
}
