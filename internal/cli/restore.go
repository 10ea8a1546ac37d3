package cli

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"os"

	"github.com/spf13/cobra"

	"holdfast/internal/shell"
	"holdfast/node/config"
	"holdfast/node/offline"
	"holdfast/wal"
)

func restoreCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "restore",
		Short: "Make a backup the store of a new cluster",
		Long: `Make a file of "holdfast backup" the store of the member that the configuration
describes. The new cluster may have any size and names. Restore on one member, leave
the store directories of the others empty, and start all members in any order.
The command refuses a truncated or corrupt file, and never overwrites a store. The
new store is encrypted if the configuration has a key.`,
		Example: `  sudo holdfast restore --file holdfast.backup -c /etc/holdfast/holdfast.toml
  ssh vault cat holdfast.backup | sudo holdfast restore --file - -c /etc/holdfast/holdfast.toml
  holdfast restore --check --file holdfast.backup --identity backup.key`,
	}
	name := cmd.Flags().String("file", "", "the backup `FILE`; - is standard input")
	configuration := configFlag(cmd, "the configuration `FILE` of the new member")
	identity := cmd.Flags().String("identity", "", "the `FILE` of age-keygen with the secret key of an encrypted backup")
	readKeys := keyFlags(cmd)
	check := cmd.Flags().Bool("check", false, "only check every byte of the backup; this needs no configuration")
	cmd.RunE = func(cmd *cobra.Command, _ []string) (err error) {
		file := os.Stdin
		switch {
		case *name == "":
			return usagef("--file FILE is missing")
		case configuration() == "" && !*check:
			return usagef("--config FILE is missing")
		case *name == "-" && isTerminal(file):
			return usagef("standard input is a terminal; pipe a backup into the command, or name a file")
		case *name != "-":
			if file, err = os.Open(*name); err != nil {
				return err
			}
			defer file.Close()
		}
		ctx, stop := untilSignal(cmd.Context())
		defer stop()
		if !*check {
			return restore(ctx, cmd.ErrOrStderr(), file, *identity, configuration(), readKeys)
		}
		if err := offline.CheckEncryptedBackup(ctx, cmd.ErrOrStderr(), file, *identity); err != nil {
			return fmt.Errorf("%s: %w", file.Name(), err)
		}
		cmd.PrintErrln("the backup is complete and intact")
		return nil
	}
	return cmd
}

func restore(ctx context.Context, report io.Writer, file *os.File, identity, configuration string, readKeys func() (wal.Keys, error)) error {
	cfg, err := config.PeekNames(configuration)
	_, wrongStore := config.Peek(configuration, "store", "store_limit_mb")
	if err = cmp.Or(err, wrongStore); err != nil {
		return err
	}
	keys, err := readKeys()
	if err != nil {
		return err
	}
	to := offline.Destination{Directory: cfg.Store, Cluster: cfg.Cluster.Name, Member: cfg.Name, MaxBytes: int64(cfg.StoreLimitMB) << 20, Key: keys.Current}
	if err := offline.RestoreEncrypted(ctx, report, file, identity, to); err != nil {
		return fmt.Errorf("nothing was restored from %s: %w", file.Name(), err)
	}
	fmt.Fprintf(report, "%s is the store of member %s of cluster %s\n", cfg.Store, cfg.Name, cfg.Cluster.Name)
	if err := giveToService(report, cfg.Store, configuration); err != nil {
		return fmt.Errorf("the store is complete, but its files still belong to root: %w; run `chown -R %s: %s`", err, serviceAccount, shell.Path(cfg.Store))
	}
	if len(cfg.Cluster.Members) > 1 {
		fmt.Fprintln(report, "start all members in any order; the others need empty store directories, or a restore of the same backup")
	}
	return nil
}
