package cli

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/spf13/cobra"

	"holdfast/cli/internal/deploy"
	"holdfast/cli/internal/site"
	"holdfast/internal/sites/fleet"
	"holdfast/internal/sites/hubtrust"
	"holdfast/internal/sites/sitereport"
)

// A site that lacks the hub's new authority loses its uplink at its first reconnect after the switch, and its tunnel with
// it. The files on the workstation do not prove what a site runs with, so these functions read the sites' last reports.

// findOutdatedSites returns the invited sites that may lack the hub's authorities. It asks the hub, unless all are excused.
func findOutdatedSites(cmd *cobra.Command, hub *site.Site, excused []string) (deploy.SiteReasons, error) {
	return judgeSites(cmd, hub, excused, func(s *fleet.Site) string {
		i := slices.IndexFunc(s.Problems, func(p fleet.Problem) bool { return p.Kind == fleet.OutdatedInvitation })
		if i < 0 {
			return ""
		}
		return s.Problems[i].Text
	})
}

// findCutOffSites returns the invited sites that may be unable to connect after a change of the hub.
func findCutOffSites(cmd *cobra.Command, hub *site.Site, change hubtrust.Change) (deploy.SiteReasons, error) {
	return judgeSites(cmd, hub, nil, func(s *fleet.Site) string { return s.CutOffBy(change) })
}

// judgeSites returns the objections to the last reports of the invited sites that are not excused. If the hub does not
// respond, the sites count as if they had never reported.
func judgeSites(cmd *cobra.Command, hub *site.Site, excused []string, objection func(*fleet.Site) string) (deploy.SiteReasons, error) {
	invited, err := hub.Invited()
	if err != nil {
		return nil, err
	}
	for _, name := range excused {
		if _, known := invited[name]; !known {
			return nil, usagef("--without %q: the hub has no [[site]] of that name", name)
		}
	}
	byAccount := map[string][]string{} // each account has its own stream of reports
	for name, account := range invited {
		if !slices.Contains(excused, name) {
			byAccount[account] = append(byAccount[account], name)
		}
	}
	outdated := deploy.SiteReasons{}
	for account, names := range byAccount {
		table := fleet.NewTable(0)
		unreadable := loadReports(cmd, hub, account, table)
		table.SetInvited(names) // the hub may not have all tables yet
		table.SetAuthorities(site.ReadAuthorities(hub.Dir))
		for _, s := range table.View(time.Now()).Sites {
			switch reason := objection(&s); {
			case reason == "" || !slices.Contains(names, s.Name):
			case unreadable != nil:
				outdated[s.Name] = fmt.Sprintf("cannot read the reports at the hub: %v", unreadable)
			case s.Health == fleet.Silent && !s.NeverReported:
				outdated[s.Name] = reason + " (it is offline now)"
			default:
				outdated[s.Name] = reason
			}
		}
	}
	return outdated, nil
}

func loadReports(cmd *cobra.Command, hub *site.Site, account string, table *fleet.Table) error {
	admin, err := hub.AdminLogin(account)
	if err != nil {
		return err
	}
	conn, err := connectWith(cmd, admin, nats.NoReconnect(), nats.Timeout(10*time.Second))
	if err != nil {
		return err
	}
	defer conn.Close()
	reports, err := fleet.NewHub(conn, sitereport.DefaultPrefix, table)
	if err != nil {
		return err
	}
	return reports.Load(cmd.Context())
}

// checkSites refuses a step of a replacement while an invited site may have an outdated invitation.
func checkSites(cmd *cobra.Command, hub *site.Site, excused []string) error {
	outdated, err := findOutdatedSites(cmd, hub, excused)
	if err != nil || len(outdated) == 0 {
		return err
	}
	all := slices.Concat(excused, slices.Sorted(maps.Keys(outdated)))
	return errors.New("nothing was changed, because these sites may have an outdated invitation:\n" + outdated.String() +
		"If a site is gone for good, delete its [[site]] table.\n" +
		"--without " + strings.Join(all, ",") + " goes on all the same; only direct ssh then reaches a site that lacks the new authority.")
}

// warnOfSites names the sites for which a hub's replacement of its authority waits. It does nothing for another directory.
func warnOfSites(cmd *cobra.Command, dir string) error {
	if !site.ReadAuthorities(dir).Changing() {
		return nil
	}
	hub, err := site.Open(dir)
	if err != nil {
		return err
	}
	outdated, err := findOutdatedSites(cmd, hub, nil)
	if len(outdated) > 0 {
		fmt.Fprintf(cmd.OutOrStdout(), "warning: these sites may have an outdated invitation:\n%s", outdated)
	}
	return err
}
