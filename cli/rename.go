package cli

import (
	"github.com/spf13/cobra"

	"holdfast/node/config"
	"holdfast/node/offline"
)

func renameCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "rename",
		Short: "Give a stopped node's store the names in its configuration",
		Long: `Change a stopped node's name or its cluster's name. Edit name and cluster.name in the
configuration first; the command gives the store these names, and keeps all data.
The disk needs free space for a second copy of the store.`,
		Example: `  holdfast rename -c /etc/holdfast/holdfast.toml`,
	}
	store, file := storeFlags(cmd), configFlag(cmd, "")
	access := accessFlags(cmd)
	cmd.Flags().Lookup("config").Usage = "the configuration `FILE` with the new names"
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		if !cmd.Flags().Changed("store") {
			useInstalledConfig(cmd)
		}
		if file() == "" {
			return usagef("--config FILE is missing")
		}
		cfg, err := config.PeekNames(file())
		if err != nil {
			return err
		}
		dir, err := store()
		if err != nil {
			return err
		}
		return access(func(a offline.Access) error { return a.Rename(cmd.OutOrStdout(), dir, cfg.Name, cfg.Cluster.Name) })
	}
	return cmd
}
