package cli

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"holdfast/cli/internal/site"
	"holdfast/internal/forecast"
	"holdfast/internal/host/unit"
	"holdfast/node"
	"holdfast/node/config"
	"holdfast/wal"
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

While the node runs, the command also compares the files with it, as a reload does.
It fails if the next boot would not open the data, if messages would be hidden or
deleted, or if clients, members or sites could no longer connect. It also fails
for a file that root can read, and the node's account cannot.

It changes nothing. Without --config, it checks /etc/holdfast/holdfast.toml, or
every member in the directory of a secure site. A copy of a node's configuration
is checked as if it were installed. For a copy of another file, add --in-place-of.`,
		Example: `  sudo holdfast check
  sudo holdfast check -c edited.toml
  sudo holdfast check -c /tmp/new.conf --in-place-of /etc/holdfast/nats.conf`,
	}
	file := configFlag(cmd, "the configuration `FILE`")
	var overrides config.Overrides
	cmd.Flags().StringVar(&overrides.Store, "store", "", "check this store `DIR` instead of the configured one")
	cmd.Flags().StringVar(&overrides.StoreKeyFile, "key-file", "", "read the store's key from this `FILE` instead of store_key_file")
	cmd.Flags().StringVar(&overrides.Mosquitto, "mosquitto", "", "check this `FILE` of Mosquitto, as run --mosquitto reads it")
	original := cmd.Flags().String("in-place-of", "", "check --config as the new version of this installed `FILE`")
	allowLoss := cmd.Flags().Bool("allow-loss", false, "only warn of files that lose messages, or cut somebody off")
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		if cmd.Flags().NFlag() == 0 && inSiteDirectory() {
			return checkSite(cmd.OutOrStdout())
		}
		if *original != "" && file() == "" {
			return usagef("--in-place-of needs the new version in --config")
		}
		if overrides == (config.Overrides{}) && *original == "" && filepath.Base(file()) == site.ConfigFile && awaitsItsMachine(file()) {
			site.WarnOfSecrets(cmd.OutOrStdout(), file(), nil)
			return checkMembers(cmd.OutOrStdout(), []site.Member{{Dir: filepath.Dir(file())}})
		}
		if overrides.Mosquitto != "" {
			return checkMosquitto(cmd.OutOrStdout(), file(), overrides)
		}
		useInstalledConfig(cmd)
		if file() == "" {
			return fmt.Errorf("check: --config FILE is missing, and this account finds no %s", unit.ConfigFile)
		}
		hidden := hiddenCredentials()
		t := findTarget(file(), *original, overrides)
		if filepath.Ext(*original) == ".conf" && !readsItself(t.file, *original) {
			path, err := besideOriginal(file(), *original)
			if err != nil {
				return err
			}
			defer os.RemoveAll(filepath.Dir(path))
			t.overrides.Copy, t.overrides.Original = throughInclude(t.file, path, *original)
		}
		cfg, err := config.Load(t.file, t.overrides, node.Check, config.CheckHostNames, node.CheckStore, checkPlaces(t.file), t.checkCopyIsRead)
		if err != nil && hidden != "" && strings.Contains(err.Error(), hidden) {
			return checkWithoutCredentials(cmd.OutOrStdout(), t.file, t.overrides, hidden)
		}
		if err != nil {
			return errors.New(withNeededKey(err, t.file, t.overrides).Error()) // every problem exits with 1
		}
		if t.overrides.Copy != "" {
			fmt.Fprintf(cmd.OutOrStdout(), "note: checking %s in the place of %s\n", file(), cmp.Or(*original, t.file))
		}
		if err := compareWithNode(cmd.OutOrStdout(), t, cfg, *allowLoss); err != nil {
			return err
		}
		if t.overrides.Copy == "" && !unit.Reads(file()) { // a repository of /etc, as that of etckeeper, is meant to have secrets
			site.WarnOfSecrets(cmd.OutOrStdout(), file(), cfg)
		}
		fmt.Fprintln(cmd.OutOrStdout(), file(), "is valid")
		return nil
	}
	return cmd
}

// checkMosquitto needs no node, and reads a store only for an upgrade. The file of the configuration may be "".
func checkMosquitto(out io.Writer, file string, overrides config.Overrides) error {
	cfg, err := config.Load(file, overrides, node.Check, config.CheckHostNames)
	if err != nil {
		return errors.New(err.Error()) // every problem exits with 1
	}
	printNotes(out, cfg.Notes())
	if level, hasData := wal.StoreLevel(cfg.Store); hasData {
		printWarnings(out, cfg.RaiseWarnings(level))
	}
	printUpgradeNotes(out, "", cfg)
	fmt.Fprintln(out, overrides.Mosquitto, "is valid")
	return nil
}

// compareWithNode prints the notes of a valid configuration, and what it would do to the running node.
func compareWithNode(out io.Writer, t checkTarget, cfg *config.Config, allowLoss bool) error {
	refused, others, err := node.Compare(t.monitor, cfg)
	if t.monitor == "" && os.Getenv(stagedVariable) == "" { // deploy knows the installed files
		refused = append(refused, node.CompareWithStore(cfg)...)
	}
	harms := slices.Concat(others, refused)
	printNotes(out, slices.DeleteFunc(slices.Clone(cfg.Notes()), func(note config.Problem) bool {
		return slices.ContainsFunc(harms, func(h forecast.Harm) bool { return strings.HasPrefix(note.Text, h.Text) })
	}))
	if err := cmp.Or(t.unasked, err); err != nil {
		fmt.Fprintln(out, "warning: the files were not compared with the running node:", err)
	}
	if allowLoss {
		others, refused = harms, nil
	}
	var failures []error
	for _, h := range others {
		switch {
		case h.StopsStart && os.Getenv(stagedVariable) != "": // the files get their owners when deploy installs them
		case h.StopsStart && !allowLoss:
			failures = append(failures, errors.New(h.String()))
		default:
			fmt.Fprintln(out, "warning:", h)
		}
	}
	if t.monitor != "" {
		for _, h := range node.UpgradeHarms(t.monitor, cfg) { // no reload is the way past these
			if h.NeedsConsent() && !allowLoss {
				failures = append(failures, errors.New(h.String()))
			} else {
				fmt.Fprintln(out, "warning:", h)
			}
		}
	}
	printUpgradeNotes(out, t.monitor, cfg)
	return errors.Join(append(failures, t.refusal(refused))...)
}

func printUpgradeNotes(out io.Writer, monitor string, cfg *config.Config) {
	for _, note := range node.UpgradeNotes(monitor, cfg) {
		fmt.Fprintln(out, "note: upgrade to 2.0:", note)
	}
}

// refusal returns nil without harms. It advises a reload only if there is a node to reload.
func (t checkTarget) refusal(harms node.HarmError) error {
	if len(harms) == 0 {
		return nil
	}
	if t.monitor != "" {
		return harms
	}
	var lines []error
	for _, h := range harms {
		lines = append(lines, errors.New(h.String()))
	}
	return errors.Join(append(lines, errors.New("correct the files; or if you intend this, repeat this check with --allow-loss"))...)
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
