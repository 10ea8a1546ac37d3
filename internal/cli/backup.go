package cli

import (
	"context"
	"os"
	"os/signal"
	"syscall"

	"github.com/spf13/cobra"

	"holdfast/node"
)

func init() { register(groupRunning, backupCommand) }

func backupCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "backup",
		Short: "Write all data of a running cluster to one file",
		Long: `Write all accounts, streams and consumers to one compressed, checksummed file, as
of one log index. The file has everything that was acknowledged before the command
began. Run it on the machine of any member, as root or as the node's account.
The file appears, or replaces an older one, only when it is complete.`,
		Example: `  sudo holdfast backup --file /var/backups/holdfast.backup
  sudo holdfast backup -c /etc/holdfast/holdfast.toml --file - | ssh vault 'cat > holdfast.backup'`,
	}
	monitor := monitorFlags(cmd)
	file := cmd.Flags().String("file", "", "the `FILE` to write; - is standard output")
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		switch {
		case *file == "":
			return usagef("--file FILE is missing")
		case *file == "-" && isTerminal(cmd.OutOrStdout()):
			return usagef("standard output is a terminal, and a backup is binary; redirect the output, or name a file")
		}
		address, err := monitor()
		if err != nil {
			return err
		}
		if *file == "-" {
			return node.BackupTo(cmd.Context(), cmd.ErrOrStderr(), address, cmd.OutOrStdout())
		}
		ctx, stop := untilSignal(cmd.Context())
		defer stop()
		return node.Backup(ctx, cmd.ErrOrStderr(), address, *file)
	}
	return cmd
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
