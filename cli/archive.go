package cli

import (
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"holdfast/internal/host/timetext"
	"holdfast/node/config"
	"holdfast/node/offline"
)

// archiveAccess returns the table [archive] of a configuration file, or nil. The path may be empty.
func archiveAccess(path string) (*config.Archive, error) {
	if path == "" {
		return nil, nil
	}
	cfg, err := config.Peek(path, "archive.*") // a misspelled endpoint must not lead to the default one
	if err != nil {
		return nil, err
	}
	return cfg.Archive, nil
}

// parseMoment reads the value of --time. It needs a zone, because the operator's and the site's may differ.
func parseMoment(text string) (time.Time, error) {
	moment, err := timetext.Parse(text)
	if err != nil || moment.Year() < 1970 {
		return time.Time{}, usagef("--time %q must be a time with a zone, such as 2027-01-05T14:03:00Z, \"2027-01-05 14:03 UTC\" or 2027-01-05T15:03:00+01:00", text)
	}
	return moment, nil
}

func pruneCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "prune",
		Short: "Remove old times from an archive",
		Long: `Remove the objects of an archive that no restore of a recent time needs. A cluster
does this by itself, unless its keys may only add objects. The command needs no
secret key of age. It counts back from the newest base of each cluster in the
archive, so it always leaves the newest state.`,
		Example: `  holdfast prune --archive s3://backups/edge-1 --keep 14d -c vault.toml`,
	}
	var archive offline.Archive
	cmd.Flags().StringVar(&archive.Place, "archive", "", "the archive, as a directory or an s3:// `URL`")
	keepText := cmd.Flags().String("keep", "", "how far back a restore must still go, as a `DURATION` such as 14d")
	configuration := configFlag(cmd, "a configuration `FILE` whose table [archive] says how the URL is reached")
	cmd.RunE = func(cmd *cobra.Command, _ []string) (err error) {
		useInstalledConfig(cmd)
		if archive.Place == "" || *keepText == "" {
			return usagef("--archive and --keep are needed")
		}
		keep, err := config.ParseDuration(*keepText)
		if err != nil || keep <= 0 {
			return usagef("--keep %q must be a duration such as 36h or 14d", *keepText)
		}
		if archive.Access, err = archiveAccess(configuration()); err != nil {
			return err
		}
		ctx, stop := untilSignal(cmd.Context())
		defer stop()
		if err := archive.Prune(ctx, cmd.ErrOrStderr(), keep); err != nil {
			return fmt.Errorf("%s: %w", archive.Place, err)
		}
		return nil
	}
	return cmd
}
