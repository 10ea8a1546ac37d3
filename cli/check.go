package cli

import (
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"

	"holdfast/cli/internal/site"
	"holdfast/internal/host/unit"
	"holdfast/node"
	"holdfast/node/config"
)

func checkCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "check",
		Short: "Validate a configuration and the files that it names",
		Long: `Report every problem in a configuration and in the files that it names, each with
its line. That includes a store directory that cannot be written, or that belongs
to another member, cluster or program. The command warns of a port that is open to
the network without authentication, of a certificate that does not cover the address
that clients are given, and of a store, an archive or backups that the system may
erase, or whose disk is not mounted. It also warns of stored streams that no
client could reach or whose max_bytes does not fit, and of definitions that the
cluster would not apply or that remove messages.
On a workstation, it warns of a key or a password that git does not ignore.
It lists the included NATS settings that have no effect.
It changes nothing, and works while the node runs. Without --config, it checks
/etc/holdfast/holdfast.toml, or every member in the directory of init --secure.`,
		Example: `  sudo holdfast check
  holdfast check -c edited.toml`,
	}
	file := configFlag(cmd, "the configuration `FILE`")
	var overrides config.Overrides
	cmd.Flags().StringVar(&overrides.Store, "store", "", "check this store `DIR` instead of the configured one")
	cmd.Flags().StringVar(&overrides.StoreKeyFile, "key-file", "", "read the store's key from this `FILE` instead of store_key_file")
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		if cmd.Flags().NFlag() == 0 && inSiteDirectory() {
			return checkSite(cmd.OutOrStdout())
		}
		if overrides == (config.Overrides{}) && filepath.Base(file()) == site.ConfigFile && awaitsItsMachine(file()) {
			site.WarnOfSecrets(cmd.OutOrStdout(), file())
			return checkMembers(cmd.OutOrStdout(), []site.Member{{Dir: filepath.Dir(file())}})
		}
		useInstalledConfig(cmd)
		if file() == "" {
			return fmt.Errorf("check: --config FILE is missing, and this account finds no %s", unit.ConfigFile)
		}
		hidden := hiddenCredentials()
		cfg, err := config.Load(file(), overrides, node.Check, node.CheckStore, checkPlaces(file()))
		if err != nil && hidden != "" && strings.Contains(err.Error(), hidden) {
			return checkWithoutCredentials(cmd.OutOrStdout(), file(), overrides, hidden)
		}
		if err != nil {
			return errors.New(withNeededKey(err, file(), overrides).Error()) // every problem exits with 1
		}
		printNotes(cmd.OutOrStdout(), cfg.Notes())
		if !unit.Reads(file()) { // a repository of /etc, as that of etckeeper, is meant to have secrets
			site.WarnOfSecrets(cmd.OutOrStdout(), file())
		}
		fmt.Fprintln(cmd.OutOrStdout(), file(), "is valid")
		return nil
	}
	return cmd
}

func printNotes(out io.Writer, notes []config.Problem) {
	for _, note := range notes {
		label := "note:"
		if note.Warning {
			label = "warning:"
		}
		fmt.Fprintln(out, label, note)
	}
}
