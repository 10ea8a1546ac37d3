package cli

import (
	"cmp"
	"time"

	"github.com/spf13/cobra"

	"holdfast/internal/host/timetext"
	"holdfast/node"
	"holdfast/node/config"
)

func eventsCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "events",
		Short: "Show what has happened to the site in the last 30 days",
		Long: `Show the starts, stops, leaders, reloads, backups and problems of all members that respond,
the oldest first. Each line has the time in your zone, and the members that saw the event.`,
		Example: `  holdfast events --since 12h
  holdfast events --since now --follow`,
	}
	typed := cmd.Flags().String("since", "", "only lasting problems, and events since this `TIME`: 12h, 3d, now, or 2027-01-04 02:00")
	asJSON := cmd.Flags().Bool("json", false, "print JSON; with --follow, one event per line")
	follow := cmd.Flags().BoolP("follow", "f", false, "go on with each new event, also after a restart of the node")
	monitor := monitorFlags(cmd)
	cmd.RunE = func(*cobra.Command, []string) error {
		since, isValid := parseSince(*typed, time.Now())
		if !isValid {
			return usagef("--since %q: must be an age such as 12h or 3d, the word now, or a date such as 2027-01-04 02:00", *typed)
		}
		address, err := monitor()
		if err != nil {
			return err
		}
		if !*follow {
			return node.PrintEvents(cmd.OutOrStdout(), address, since, *asJSON)
		}
		ctx, stop := untilCtrlC(cmd.Context())
		defer stop()
		current := func() string {
			latest, _ := monitor()
			return cmp.Or(latest, address)
		}
		return node.FollowEvents(ctx, cmd.OutOrStdout(), cmd.ErrOrStderr(), current, since, *asJSON)
	}
	return alsoInSite(cmd, func() bool { return false })
}

// parseSince reads an age or a date. A date without a zone is in the zone of now, like the lines that the command prints.
func parseSince(text string, now time.Time) (since time.Time, isValid bool) {
	switch text {
	case "":
		return time.Time{}, true
	case "now":
		return now, true
	}
	if age, err := config.ParseDuration(text); err == nil {
		return now.Add(-age), age >= 0
	}
	for _, layout := range []string{time.DateOnly, "2006-01-02 15:04", time.DateTime} {
		if date, err := time.ParseInLocation(layout, text, now.Location()); err == nil {
			return date, true
		}
	}
	date, err := timetext.Parse(text)
	return date, err == nil
}
