package cli

import (
	"github.com/spf13/cobra"

	"holdfast/node"
)

func definitionsCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "definitions",
		Short: "Print the cluster's streams, consumers and buckets as configuration",
		Long: `Print the streams, durable consumers, buckets and object stores of a running cluster
as the tables of a configuration file. Loading them changes nothing.

With --diff, print what a reload would change once a majority of the members have
the file. That is the file of --config, or else the node's own. If the node is
down, that file's store counts.
Only root and the node's account may use this command.`,
		Example: `  sudo holdfast definitions
  sudo holdfast definitions --diff
  sudo holdfast definitions --diff -c edited.toml`,
	}
	diff := cmd.Flags().Bool("diff", false, "print what a reload would change")
	file := configFlag(cmd, "take the monitor's address, and the definitions for --diff, from this configuration `FILE`")
	return onMonitor(cmd, func(address string) error {
		if *diff {
			return node.PrintDefinitionsDiff(cmd.OutOrStdout(), address, file())
		}
		return node.PrintDefinitions(cmd.OutOrStdout(), address)
	})
}
