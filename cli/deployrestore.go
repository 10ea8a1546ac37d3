package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"

	"holdfast/cli/internal/deploy"
	"holdfast/cli/internal/site"
	"holdfast/internal/host/shell"
	"holdfast/internal/host/sitepath"
	"holdfast/node/offline"
)

// siteRestore has the flags of deploy --restore, and finds their source on the workstation.
type siteRestore struct {
	wanted                           bool
	moment, chain, backup            string
	identity, keyFile, siteDirectory string

	place     string
	listFlags string // with which `holdfast restore` finds the source; "" for a file
	archive   offline.Archive
	prepared  *offline.Prepared // nil until the source is read
}

func siteRestoreFlags(cmd *cobra.Command) *siteRestore {
	var r siteRestore
	flags := cmd.Flags()
	flags.BoolVar(&r.wanted, "restore", false, "start empty machines with the data of archive.url, or of --from")
	flags.StringVar(&r.moment, "time", "", "with --restore: the `TIME` in an archive; the default is the newest")
	flags.StringVar(&r.chain, "chain", "", "with --restore: the `ID` of a chain, if several clusters have written to the archive")
	flags.StringVar(&r.backup, "backup", "", "with --restore: the `NAME` of a backup in a directory; the default is the newest")
	flags.StringVar(&r.identity, "identity", "", "with --restore: the `FILE` of age-keygen that opens the source (default: "+site.IdentityFile+")")
	flags.StringVar(&r.keyFile, "key-file", "", "with --restore: the `FILE` with the store's key, for a member's own archive")
	cmd.MarkFlagsMutuallyExclusive("fetch", "restore")
	return &r
}

// apply checks the flags, and sets options.Restore. The caller closes r.
func (r *siteRestore) apply(cmd *cobra.Command, options *deploy.Options) (err error) {
	for _, name := range []string{"time", "chain", "backup", "identity", "key-file"} {
		if cmd.Flags().Changed(name) && !r.wanted {
			return usagef("--%s needs --restore", name)
		}
	}
	if !r.wanted {
		return nil
	}
	if options.Via != "" {
		return usagef("--restore stops all nodes, which would end the uplink that --via needs; restore over direct ssh")
	}
	if cmd.Flags().Changed("from") && options.From == "" {
		return usagef("--from is empty")
	}
	if cmd.Flags().Changed("time") {
		r.archive.Time, err = parseMoment(r.moment)
		if err != nil {
			return err
		}
	}
	r.place, r.siteDirectory = options.From, options.Directory
	if own := filepath.Join(r.siteDirectory, site.IdentityFile); r.identity == "" && sitepath.IsFile(own) {
		r.identity = own
	}
	prepare, err := r.locate()
	if err != nil {
		return err
	}
	options.From, options.Restore = "", func(ctx context.Context, report io.Writer) (*deploy.Data, error) {
		fmt.Fprintf(report, "checking %s on this machine\n", r.place)
		p, err := prepare(ctx, report)
		if err != nil {
			return nil, fmt.Errorf("%s: %w%s", r.place, err, r.listAdvice())
		}
		r.prepared = p
		data := &deploy.Data{Write: func(ctx context.Context, w io.Writer) error { return p.Write(ctx, report, w) }}
		data.Source, data.Cluster, data.Time, data.Bytes = r.place, p.Cluster, p.Time, p.Bytes
		data.Level = p.Level
		return data, nil
	}
	return nil
}

// listAdvice names the command that has --list, which the errors of a source advise.
func (r *siteRestore) listAdvice() string {
	if r.listFlags == "" {
		return ""
	}
	return fmt.Sprintf("\ndeploy has no --list; to see what this source holds, run `holdfast restore %s --list`", r.listFlags)
}

func (r *siteRestore) close() {
	if r.prepared != nil {
		_ = r.prepared.Close() // the files that it may leave are unreadable
	}
}

// locate tells the kinds of sources apart, and returns the function that reads this one.
func (r *siteRestore) locate() (func(context.Context, io.Writer) (*offline.Prepared, error), error) {
	isBackup, isBackups := false, false
	if r.place != "" && !strings.Contains(r.place, "://") {
		info, err := os.Stat(r.place)
		if err != nil {
			return nil, fmt.Errorf("--from: %w; copy the archive or the backup to this machine", err)
		}
		if !info.IsDir() && !info.Mode().IsRegular() {
			return nil, usagef("--from %s is read twice, so it must be a file or a directory", r.place)
		}
		_, noManifests := os.Stat(filepath.Join(r.place, "manifests"))
		isBackup, isBackups = !info.IsDir(), noManifests == nil
	}
	switch {
	case r.backup != "" && !isBackups:
		return nil, usagef("--backup needs --from with a directory of incremental backups")
	case (isBackup || isBackups) && r.moment+r.chain+r.keyFile != "":
		return nil, usagef("--time, --chain and --key-file are for an archive, and %s is a backup", r.place)
	case isBackup:
		return func(ctx context.Context, _ io.Writer) (*offline.Prepared, error) {
			return offline.PrepareBackup(ctx, r.place, r.identity)
		}, nil
	case isBackups:
		r.listFlags = "--dir " + shell.Path(r.place)
		return offline.BackupDir{Path: r.place, Backup: r.backup, IdentityFile: r.identity}.Prepare, nil
	}
	if err := r.describeArchive(); err != nil {
		return nil, err
	}
	return r.archive.Prepare, nil
}

// describeArchive completes r.archive from the flags and the site's table [archive].
func (r *siteRestore) describeArchive() error {
	s, err := site.Open(r.siteDirectory)
	if err != nil {
		return err
	}
	file := s.Members[0].ConfigFile()
	if !sitepath.IsFile(file) { // the plan writes the directory of a new member
		file = filepath.Join(s.Dir, site.SharedFile)
	}
	access, err := archiveAccess(file)
	if err != nil {
		return err
	}
	if r.place == "" && access != nil {
		r.place = access.URL
	}
	if r.place == "" {
		return errors.New("the site has no archive.url; name an archive or a backup on this machine with --from")
	}
	r.archive.Place, r.archive.Chain, r.archive.Access, r.archive.IdentityFile = r.place, r.chain, access, r.identity
	r.listFlags = "--archive " + shell.Path(r.place)
	if access != nil {
		r.listFlags += " --config " + shell.Path(file)
	}
	r.archive.Keys, err = keysIn(r.keyFile)
	return err
}
