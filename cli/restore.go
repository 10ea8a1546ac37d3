package cli

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"runtime/debug"

	"github.com/spf13/cobra"

	"holdfast/internal/feature"
	"holdfast/internal/host/shell"
	"holdfast/internal/host/unit"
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
new store is encrypted if the configuration has a key.

With --dir, it takes the newest backup of a directory, or the one that --backup names.
If the directory has several chains, as after a restore, a drill or a loss of data,
it names the last backup of each, and you must choose.

With --archive, it takes the newest state of a continuous archive, or the state at
--time. The time since then does not count towards max_age. The table [archive] of
the configuration says how a URL is reached.`,
		Example: `  sudo holdfast restore --file holdfast.backup -c /etc/holdfast/holdfast.toml
  ssh vault cat holdfast.backup | sudo holdfast restore --file - -c /etc/holdfast/holdfast.toml
  holdfast restore --check --file holdfast.backup --identity backup.key
  sudo holdfast restore --dir /var/backups/holdfast --list
  sudo holdfast restore --dir /var/backups/holdfast -c /etc/holdfast/holdfast.toml
  sudo holdfast restore --archive s3://backups/edge-1 --time 2027-01-05T14:03:00Z`,
	}
	name := cmd.Flags().String("file", "", "the backup `FILE`; - is standard input")
	var dir offline.BackupDir
	cmd.Flags().StringVar(&dir.Path, "dir", "", "the directory `DIR` of incremental backups")
	cmd.Flags().StringVar(&dir.Backup, "backup", "", "with --dir, the `NAME` of the backup; the default is the newest")
	var archive offline.Archive
	cmd.Flags().StringVar(&archive.Place, "archive", "", "the continuous archive, as a directory or an s3:// `URL`")
	moment := cmd.Flags().String("time", "", "with --archive, the `TIME` to restore; the default is the newest")
	cmd.Flags().StringVar(&archive.Chain, "chain", "", "with --archive, the `ID` of a chain, if several clusters have written there or a time occurred twice")
	list := cmd.Flags().Bool("list", false, "with --dir or --archive, only list what can be restored")
	configuration := configFlag(cmd, "the configuration `FILE` of the new member (default: /etc/holdfast/holdfast.toml)")
	identity := cmd.Flags().String("identity", "", "the `FILE` of age-keygen with the secret key of an encrypted backup")
	readKeys := keyFlags(cmd)
	check := cmd.Flags().Bool("check", false, "only check every byte of the backup; this needs no configuration")
	cmd.RunE = func(cmd *cobra.Command, _ []string) (err error) {
		useInstalledConfig(cmd)
		// Manifests are bounded, but the garbage of several large ones would double the memory.
		const softLimitBytes = 384 << 20
		before := debug.SetMemoryLimit(-1)
		debug.SetMemoryLimit(min(before, softLimitBytes))
		defer debug.SetMemoryLimit(before)
		file := os.Stdin
		switch {
		case archive.Place != "" && (*name != "" || dir.Path != "" || dir.Backup != ""):
			return usagef("--archive cannot be combined with --file, --dir or --backup")
		case archive.Place != "":
			archive.IdentityFile = *identity
			return useArchive(cmd, archive, *moment, *list, *check, configuration(), readKeys)
		case cmd.Flags().Changed("time") || archive.Chain != "":
			return usagef("--time and --chain need --archive")
		case *name == "" && dir.Path == "":
			return usagef("--file FILE is missing; or use --dir DIR")
		case *name != "" && (dir.Path != "" || dir.Backup != "" || *list):
			return usagef("--file cannot be combined with --dir, --backup or --list")
		case cmd.Flags().Changed("backup") && dir.Backup == "":
			return usagef("--backup is empty")
		case *list && (*check || dir.Backup != ""):
			return usagef("--list cannot be combined with --check or --backup")
		case *list:
			return dir.List(cmd.Context(), cmd.ErrOrStderr(), cmd.OutOrStdout())
		case configuration() == "" && !*check:
			return usagef("--config FILE is missing")
		case *name == "-" && isTerminal(file):
			return usagef("standard input is a terminal; pipe a backup into the command, or name a file")
		case *name != "-" && *name != "":
			if file, err = os.Open(*name); err != nil {
				return err
			}
			defer file.Close()
		}
		ctx, stop := untilSignal(cmd.Context())
		defer stop()
		from, path := backupSource(backupFile{file, *identity}), file.Name()
		if dir.IdentityFile = *identity; dir.Path != "" {
			from, path = dir, dir.Path
		}
		if !*check {
			return restore(ctx, cmd.ErrOrStderr(), from, path, configuration(), readKeys)
		}
		if err := from.Check(ctx, cmd.ErrOrStderr()); err != nil {
			return fmt.Errorf("%s: %w", path, err)
		}
		cmd.PrintErrln("the backup is complete and intact")
		return nil
	}
	return cmd
}

// useArchive is the command with --archive.
func useArchive(cmd *cobra.Command, archive offline.Archive, moment string, list, check bool, configuration string, readKeys func() (wal.Keys, error)) (err error) {
	switch {
	case list && (check || cmd.Flags().Changed("time") || archive.Chain != ""):
		return usagef("--list cannot be combined with --check, --time or --chain")
	case configuration == "" && !list && !check:
		return usagef("--config FILE is missing")
	case cmd.Flags().Changed("time"):
		if archive.Time, err = parseMoment(moment); err != nil {
			return err
		}
	}
	if archive.Access, err = archiveAccess(configuration); err != nil {
		return err
	}
	if !list {
		if archive.Keys, err = readKeys(); err != nil {
			return err
		}
	}
	ctx, stop := untilSignal(cmd.Context())
	defer stop()
	switch {
	case list:
		err = archive.List(ctx, cmd.ErrOrStderr(), cmd.OutOrStdout())
	case check:
		err = archive.Check(ctx, cmd.ErrOrStderr())
	default:
		return restore(ctx, cmd.ErrOrStderr(), archive, archive.Place, configuration, readKeys)
	}
	if err != nil {
		return fmt.Errorf("%s: %w", archive.Place, err)
	}
	if check {
		cmd.PrintErrln("the archive is complete and intact")
	}
	return nil
}

// backupSource is a backup in a file or in a directory, or an archive.
type backupSource interface {
	Check(ctx context.Context, report io.Writer) error
	Restore(ctx context.Context, report io.Writer, to offline.Destination) error
}

type backupFile struct {
	file     *os.File
	identity string
}

func (b backupFile) Check(ctx context.Context, report io.Writer) error {
	return offline.CheckEncryptedBackup(ctx, report, b.file, b.identity)
}

func (b backupFile) Restore(ctx context.Context, report io.Writer, to offline.Destination) error {
	return offline.RestoreEncrypted(ctx, report, b.file, b.identity, to)
}

func restore(ctx context.Context, report io.Writer, from backupSource, name, configuration string, readKeys func() (wal.Keys, error)) error {
	cfg, err := config.PeekNames(configuration)
	_, wrongStore := config.Peek(configuration, "store", "store_limit_mb")
	if err = cmp.Or(err, wrongStore); err != nil {
		return err
	}
	keys, err := readKeys()
	if err != nil {
		return err
	}
	to := offline.Destination{Directory: cfg.Store, Cluster: cfg.Cluster.Name, Member: cfg.Name,
		MaxBytes: int64(cfg.StoreLimitMB) << 20, Key: keys.Current, Config: cfg}
	if err := from.Restore(ctx, report, to); err != nil {
		return fmt.Errorf("nothing was restored from %s: %w", name, err)
	}
	if err := offline.RecordRestore(ctx, cfg); err != nil {
		fmt.Fprintf(report, "warning: cannot note the restore in this member's record: %v; "+
			"if the store is lost before the cluster has started, the state from before the restore may return\n", err)
	}
	fmt.Fprintf(report, "%s is the store of member %s of cluster %s\n", cfg.Store, cfg.Name, cfg.Cluster.Name)
	warnOfRaise(report, cfg.Store, configuration)
	if usesWorkingDirectory(configuration) {
		fmt.Fprintf(report, "warning: %s does not set store, so a node finds this store only if it starts by hand in this directory; the service uses %s\n",
			configuration, unit.StateDirectory)
	}
	if err := giveToService(report, cfg.Store, configuration); err != nil {
		return fmt.Errorf("the store is complete, but its files still belong to root: %w; run `chown -R %s: %s`", err, serviceAccount, shell.Path(cfg.Store))
	}
	if _, isArchive := from.(offline.Archive); isArchive && len(cfg.Cluster.Members) > 1 {
		fmt.Fprintln(report, "start all members in any order; the others need empty store directories")
	} else if len(cfg.Cluster.Members) > 1 {
		fmt.Fprintln(report, "start all members in any order; the others need empty store directories, or a restore of the same backup")
	}
	return nil
}

// warnOfRaise names the hazards of the first start on a restored store of an old level.
func warnOfRaise(report io.Writer, store, configuration string) {
	level, _ := wal.StoreLevel(store)
	warnings := feature.RaiseWarnings(level, feature.AllParts)
	// A restore needs only the names in the file, so the rest may not be valid yet.
	if cfg, err := config.Load(configuration, config.Overrides{}); err == nil {
		warnings = cfg.RaiseWarnings(level)
	}
	printWarnings(report, warnings)
}

func printWarnings(out io.Writer, warnings []string) {
	for _, warning := range warnings {
		fmt.Fprintln(out, "warning:", warning)
	}
}

// usesWorkingDirectory reports whether a configuration leaves the place of its store to the working directory. A store that
// it sets is relative to the file, so that path is absolute if the file's path is.
func usesWorkingDirectory(configuration string) bool {
	path, _ := filepath.Abs(configuration) // it fails only without a working directory
	cfg, err := config.Peek(path, "store")
	return err == nil && cfg.Store == config.DefaultStore
}
