package cli

import (
	"github.com/spf13/cobra"

	"holdfast/node/demo"
)

func demoCommand() *cobra.Command {
	return &cobra.Command{
		Use:     "demo",
		Short:   "Run three nodes in one process: publish, kill, wipe, recover, verify",
		Example: `  holdfast demo`,
		// The released command ignores its arguments.
		Args:               cobra.ArbitraryArgs,
		FParseErrWhitelist: cobra.FParseErrWhitelist{UnknownFlags: true},
		RunE:               func(cmd *cobra.Command, _ []string) error { return demo.Run(cmd.OutOrStdout()) },
	}
}
