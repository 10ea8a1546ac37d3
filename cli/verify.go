package cli

import (
	"github.com/spf13/cobra"

	"holdfast/node/offline"
)

func verifyCommand() *cobra.Command {
	return onStore(&cobra.Command{
		Use:   "verify",
		Short: "Check every byte of a stopped node's store",
		Long: `Check every byte of a stopped node's store, and name any corruption. Say whether the
next start will repair it or quarantine the store. Corrupt bytes that no message
needs are counted, and do not make the command fail.`,
		Example: `  holdfast verify --store /var/lib/holdfast
  holdfast verify -c /etc/holdfast/holdfast.toml`,
	}, offline.Access.Verify)
}
