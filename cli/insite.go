package cli

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"syscall"

	"github.com/nats-io/nats.go"
	"github.com/spf13/cobra"

	"holdfast/cli/internal/deploy"
	"holdfast/cli/internal/deploy/remote"
	"holdfast/cli/internal/site"
	"holdfast/internal/host/shell"
)

// siteFlag adds --dir to a command that takes its addresses from a site's directory, unless one of some other flags
// is given. The function that it returns gives nil if the command should use those flags or their defaults.
func siteFlag(cmd *cobra.Command, others ...string) func() (*site.Site, error) {
	dir := cmd.Flags().String("dir", "", "the site's `DIR` (default: the current directory, if it is one)")
	_ = cmd.MarkFlagDirname("dir") // fails only for an unknown flag
	for _, other := range others {
		cmd.MarkFlagsMutuallyExclusive("dir", other)
	}
	return func() (*site.Site, error) {
		switch {
		case *dir != "":
			return site.Open(*dir)
		case slices.ContainsFunc(others, cmd.Flags().Changed):
			return nil, nil
		}
		return site.Find(".")
	}
}

// adviseInSite says how to reach a member, if a command has found no node at its default address in a site's directory.
// Such a directory is usually on a workstation.
func adviseInSite(cmd *cobra.Command, err error) error {
	flags := cmd.Flags()
	needsMonitor := flags.Lookup("monitor") != nil && errors.Is(err, syscall.ECONNREFUSED)
	needsServer := flags.Lookup("server") != nil && errors.Is(err, nats.ErrNoServers) && os.Getenv("NATS_URL") == ""
	namesNode := slices.ContainsFunc([]string{"monitor", "server", "config", "via"}, flags.Changed)
	if namesNode || (!needsMonitor && !needsServer) {
		return err
	}
	s, _ := site.Find(".") // the command has not needed the directory, so its mistakes are for others to report
	if s == nil || len(s.Members) == 0 {
		return err
	}
	const inSite = "%w\nthis is a site's directory, and the command looks for a node only on this machine; "
	m := nearestFirst(s)[0]
	switch {
	case needsServer && cmd.Name() == "fleet": // it has tried the members
		return err
	case needsServer && s.Secure:
		return fmt.Errorf(inSite+"add --tlsca %s, and --server with the address and the login of a context in %s", err, site.AuthorityFile, site.ClientsDir)
	case needsServer:
		return fmt.Errorf(inSite+"name a member such as %s with --server", err, m.Host)
	case m.IsHere():
		return fmt.Errorf(inSite+"start member %s, and name it with --config %s", err, m.Name, shell.Path(m.ConfigFile()))
	}
	return fmt.Errorf(inSite+"log in at a member with `ssh %s`, and run `sudo %s` there", err, shell.Path(m.Destination()), cmd.CommandPath())
}

// tunnelsTo returns the ways to the members of a site through the hub that has the directory via.
func tunnelsTo(s *site.Site, via string) (map[string]*remote.Tunnel, error) {
	if s == nil {
		return nil, usagef("--via needs the site's directory; run the command there, or name it with --dir")
	}
	if _, err := site.Open(via); err != nil {
		return nil, fmt.Errorf("--via: %w", err)
	}
	tunnels := map[string]*remote.Tunnel{}
	for _, m := range s.Members {
		tunnel, err := deploy.Tunnel(via, s, m)
		if err != nil {
			return nil, err
		}
		tunnels[m.Name] = &tunnel
	}
	return tunnels, nil
}

// nearestFirst returns the members of a site, with those on this machine first.
func nearestFirst(s *site.Site) []site.Member {
	here := slices.DeleteFunc(slices.Clone(s.Members), func(m site.Member) bool { return !m.IsHere() })
	return append(here, slices.DeleteFunc(slices.Clone(s.Members), site.Member.IsHere)...)
}
