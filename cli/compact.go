package cli

import (
	"github.com/spf13/cobra"

	"holdfast/node/offline"
)

func compactCommand() *cobra.Command {
	return onStore(&cobra.Command{
		Use:     "compact",
		Short:   "Shrink the file of a stopped node's store",
		Long:    `Shrink the file of a stopped node's store. The disk needs free space for a second copy.`,
		Example: `  holdfast compact -c /etc/holdfast/holdfast.toml`,
	}, offline.Access.Compact)
}
