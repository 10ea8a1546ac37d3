package cli

import (
	"context"
	"fmt"
	"os"
	"os/signal"
	"syscall"

	"github.com/spf13/cobra"
	"golang.org/x/sys/unix"

	"holdfast/internal/host/unit"
	"holdfast/node"
	"holdfast/node/config"
)

func backupCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "backup",
		Short: "Write all data of a running cluster to a file or a directory",
		Long: `Write all accounts, streams and consumers to one compressed, checksummed file, as
of one log index. The file has everything that was acknowledged before the command
began. Run it on the machine of any member, as root or as the node's account.
The file appears, or replaces an older one, only when it is complete.

With --dir, the command adds a backup to a directory, and writes only what the
directory lacks. Its files never change, so rsync carries little. With --keep, it
deletes old backups early if the new one or the node's store needs their space.

With a recipient, the backup is encrypted with age for that public key. A node with
an encrypted store needs a recipient or --plain. The default recipients are those of
the configuration, which is /etc/holdfast/holdfast.toml unless you name another.`,
		Example: `  sudo holdfast backup --dir /var/backups/holdfast --keep 14
  sudo holdfast backup --file /var/backups/holdfast.backup
  sudo holdfast backup --recipients-file backup.recipients --file holdfast.backup
  sudo holdfast backup --file - | ssh vault 'cat > holdfast.backup'`,
	}
	configuration := configFlag(cmd, "take the monitor's address and the recipients from this configuration `FILE`")
	monitor := monitorFlags(cmd)
	file := cmd.Flags().String("file", "", "the `FILE` to write; - is standard output")
	dir := cmd.Flags().String("dir", "", "add an incremental backup to the directory `DIR`")
	keep := cmd.Flags().Int("keep", 0, "with --dir, keep only the newest `N` backups, and the last one of each earlier chain")
	var options node.BackupOptions
	cmd.Flags().BoolVar(&options.AcceptWiped, "accept-wiped", false, "with --dir, start a new chain if the cluster began anew with empty stores")
	cmd.Flags().BoolVar(&options.KeepChains, "keep-chains", false, "with --file, keep the directory's last backup from before each restore or loss of data")
	cmd.Flags().StringArrayVar(&options.Recipients, "recipient", nil, "encrypt the backup for this public `KEY` of age; repeat the flag for several")
	cmd.Flags().StringVar(&options.RecipientsFile, "recipients-file", "", "encrypt the backup for the public keys in `FILE`; the default is backup_recipients_file of the configuration")
	cmd.Flags().BoolVar(&options.Plain, "plain", false, "do not encrypt the backup, even if the store is encrypted")
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		named := cmd.Flags().Changed("recipient") || cmd.Flags().Changed("recipients-file")
		switch {
		case named && options.Plain:
			return usagef("--plain and a recipient are mutually exclusive")
		case named && len(options.Recipients) == 0 && options.RecipientsFile == "":
			return usagef("--recipients-file is empty")
		case *file == "" && *dir == "":
			return usagef("--file FILE is missing; or use --dir DIR")
		case *file != "" && *dir != "":
			return usagef("--file and --dir are mutually exclusive")
		case cmd.Flags().Changed("keep") && (*dir == "" || *keep < 1):
			return usagef("--keep needs --dir, and a number of at least 1")
		case options.AcceptWiped && *dir == "":
			return usagef("--accept-wiped needs --dir")
		case options.KeepChains && (*file == "" || *file == "-"):
			return usagef("--keep-chains needs --file with the name of a file")
		case *file == "-" && isTerminal(cmd.OutOrStdout()):
			return usagef("standard output is a terminal, and a backup is binary; redirect the output, or name a file")
		}
		address, err := monitor()
		if err != nil {
			return err
		}
		if !named && !options.Plain {
			if options.RecipientsFile, err = configuredRecipients(cmd, configuration); err != nil {
				return fmt.Errorf("%w\nthe configuration says whether backups are encrypted, so correct it, or add --recipient or --plain", err)
			}
		}
		if *file == "-" {
			return options.BackupTo(cmd.Context(), cmd.ErrOrStderr(), address, cmd.OutOrStdout())
		}
		ctx, stop := untilSignal(cmd.Context())
		defer stop()
		if *dir != "" {
			return options.BackupToDir(ctx, cmd.ErrOrStderr(), address, *dir, *keep)
		}
		return options.Backup(ctx, cmd.ErrOrStderr(), address, *file)
	}
	return cmd
}

// configuredRecipients returns backup_recipients_file of the given or the installed configuration.
func configuredRecipients(cmd *cobra.Command, configuration func() string) (string, error) {
	// Root and the service's account can read the installed file. Anybody else gets a backup only from a node of their own.
	if unix.Access(unit.ConfigFile, unix.R_OK) == nil {
		useInstalledConfig(cmd)
	}
	if configuration() == "" {
		return "", nil
	}
	cfg, err := config.Peek(configuration(), "backup_recipients_file")
	if err != nil {
		return "", err
	}
	return cfg.BackupRecipientsFile, nil
}

// untilSignal returns a context that the first signal ends, so that the command can remove its
// unfinished files. A second signal ends the process at once.
func untilSignal(parent context.Context) (context.Context, context.CancelFunc) {
	signals := []os.Signal{os.Interrupt, syscall.SIGTERM}
	if !signal.Ignored(syscall.SIGHUP) { // as under nohup
		signals = append(signals, syscall.SIGHUP)
	}
	ctx, stop := signal.NotifyContext(parent, signals...)
	context.AfterFunc(ctx, stop)
	return ctx, stop
}
