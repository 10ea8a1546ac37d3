package cli

import (
	"github.com/spf13/cobra"

	"holdfast/node"
)

func upgradeCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "upgrade",
		Short: "Show the cluster's level, or finalize an upgrade",
		Long: `Show the cluster's level, each member's release, and what finalizing would turn on.
Until an upgrade is finalized, every node can go back to the previous release.

With --finalize, raise the level while the cluster serves. All members must be
connected and run the new release. There is no way back, so the command asks before
it acts. Only root and the node's account may use --finalize.`,
		Example: `  holdfast upgrade
  sudo holdfast upgrade --finalize -c /etc/holdfast/holdfast.toml`,
	}
	finalize := cmd.Flags().Bool("finalize", false, "raise the cluster to the highest level of this release")
	confirm := confirmFlag(cmd)
	return onMonitor(cmd, func(address string) error {
		if *finalize {
			return node.RequestFinalize(cmd.OutOrStdout(), address, confirm)
		}
		return node.PrintUpgrade(cmd.OutOrStdout(), address)
	})
}
