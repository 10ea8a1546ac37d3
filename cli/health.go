package cli

import (
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"holdfast/node"
)

// healthInterval is the time between two requests of health --wait.
const healthInterval = 200 * time.Millisecond

func healthCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "health",
		Short: "Exit with 0 if a node serves clients, and with 1 if it does not",
		Long: `Print "ok" and exit with 0 if a node serves clients. Otherwise print the reason and
exit with 1, also if the node does not respond.`,
		Example: `  holdfast health
  holdfast health -c /etc/holdfast/holdfast.toml --wait 1m`,
	}
	wait := cmd.Flags().Duration("wait", 0, "wait up to this `DURATION` for the node to serve")
	monitor := monitorFlags(cmd)
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		for deadline := time.Now().Add(*wait); ; time.Sleep(healthInterval) {
			address, err := monitor() // a node that starts meanwhile may have another address
			if err != nil {
				return err
			}
			if err = node.CheckHealth(address); err == nil {
				fmt.Fprintln(cmd.OutOrStdout(), "ok")
				return nil
			}
			if !time.Now().Before(deadline) {
				return err
			}
		}
	}
	return cmd
}
