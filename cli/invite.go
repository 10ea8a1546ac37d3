package cli

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"holdfast/cli/internal/site"
	"holdfast/internal/host/shell"
	"holdfast/internal/host/unit"
	"holdfast/internal/sites/sitelink"
	"holdfast/node"
	"holdfast/node/config"
)

// inviteFlags are the flags of `holdfast invite`.
type inviteFlags struct {
	collect, receive, buckets, objectStores []string
	account, dir, output, authority         string
	newPassword                             bool
	natsServers                             []string
	domain, dailyLimit                      string
}

func inviteCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "invite NAME",
		Short: "Invite a site to this hub, and write the file with which it joins",
		Long: `Append a [[site]] table to the hub's site.toml, and write the site's invitation:
one file with the hub's addresses, its authority, a new password and the site's
copies. The hub must declare the streams that the flags name at its end. The
command changes nothing if the result would be invalid.

If the hub has the table already, the command writes the invitation again from
that table, with the same password. To throw a site out, delete its table.

With --nats-server, the command edits no file of the hub. It prints the
configuration to paste.`,
		Example: `  holdfast invite north --collect 'READINGS:ALL:readings.north.>' --bucket settings
  holdfast invite north --new-password
  holdfast invite south --nats-server hub.example.com:7422 --authority ca.pem --receive COMMANDS`,
		Args:              cobra.ExactArgs(1),
		ValidArgsFunction: cobra.NoFileCompletions,
	}
	var f inviteFlags
	flags := cmd.Flags()
	flags.StringArrayVar(&f.collect, "collect", nil, "collect a stream of the site, as `STREAM:INTO[:SUBJECTS]`; repeat it for more")
	flags.StringArrayVar(&f.receive, "receive", nil, "let the site mirror a stream, as `STREAM[:SUBJECTS]`; repeat it for more")
	flags.StringSliceVar(&f.buckets, "bucket", nil, "comma-separated key-value `BUCKETS` that the site mirrors")
	flags.StringSliceVar(&f.objectStores, "object-store", nil, "object `STORES` that the site mirrors")
	flags.StringVar(&f.dailyLimit, "max-bytes-per-day", "", "the `SIZE` that the hub collects from the site in a day, such as 500MB (default no limit)")
	flags.StringVar(&f.account, "account", "", "the hub's `ACCOUNT`, if it is not the only one with JetStream")
	flags.StringVar(&f.dir, "dir", ".", "the hub's `DIR`")
	file := configFlag(cmd, "append to this one configuration `FILE` instead")
	flags.StringVar(&f.output, "output", "", "the invitation's `FILE` (default DIR/invitations/NAME.toml)")
	flags.StringVar(&f.authority, "authority", "", "the `FILE` with the authority of the hub's certificates (default DIR/ca.pem)")
	flags.BoolVar(&f.newPassword, "new-password", false, "give an invited site another password")
	flags.StringSliceVar(&f.natsServers, "nats-server", nil, "the hub is nats-server, with its leafnodes port at these `ADDRESSES`")
	flags.StringVar(&f.domain, "domain", sitelink.DefaultDomain, "the JetStream `DOMAIN` of that nats-server")
	cmd.MarkFlagsMutuallyExclusive("dir", "config")
	cmd.MarkFlagsMutuallyExclusive("nats-server", "config")
	cmd.MarkFlagsMutuallyExclusive("nats-server", "account")
	cmd.MarkFlagsMutuallyExclusive("nats-server", "max-bytes-per-day")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		table, err := f.table(args[0])
		if err != nil {
			return err
		}
		if file() != "" {
			f.dir = filepath.Dir(file())
		}
		f.output = cmp.Or(f.output, filepath.Join(f.dir, site.InvitationsDir, table.Name+".toml"))
		f.authority = cmp.Or(f.authority, filepath.Join(f.dir, site.AuthorityFile))
		switch {
		case len(f.natsServers) > 0:
			err = f.inviteToNATS(cmd.OutOrStdout(), table)
		case flags.Changed("domain"):
			return usagef("--domain needs --nats-server; a Holdfast hub takes its domain from nats.conf")
		default:
			err = f.invite(cmd.OutOrStdout(), table, file())
		}
		if err != nil || unit.Reads(file()) || !site.Within(f.dir, f.output) {
			return err
		}
		return site.Ignore(f.dir, f.output)
	}
	return cmd
}

// table returns the [[site]] table that the flags describe, without a password.
func (f *inviteFlags) table(name string) (config.Site, error) {
	table := config.Site{Name: name, Account: f.account}
	if err := config.CheckName(name); err != nil {
		return table, usagef("site name %q: %v", name, err)
	}
	subjects := func(list string) []string { return strings.FieldsFunc(list, func(r rune) bool { return r == ',' }) }
	for _, value := range f.collect {
		stream, rest, _ := strings.Cut(value, ":")
		into, filter, _ := strings.Cut(rest, ":")
		if stream == "" || into == "" {
			return table, usagef("--collect %q: name the site's stream and the hub's, as in READINGS:ALL or 'READINGS:ALL:readings.%s.>'", value, name)
		}
		table.Collect = append(table.Collect, config.Collected{Stream: stream, Into: into, Filter: subjects(filter)})
	}
	for _, value := range f.receive {
		stream, filter, _ := strings.Cut(value, ":")
		table.Receives = append(table.Receives, config.Received{Stream: stream, Filter: subjects(filter)})
	}
	for _, bucket := range f.buckets {
		table.Receives = append(table.Receives, config.Received{Bucket: bucket})
	}
	for _, store := range f.objectStores {
		table.Receives = append(table.Receives, config.Received{ObjectStore: store})
	}
	return table, nil
}

// invite works on one configuration file, or on the directory if that is "".
func (f *inviteFlags) invite(out io.Writer, table config.Site, file string) error {
	hub := site.Hub{Tables: []string{file}, Configs: []string{file}, AuthorityFile: f.authority, DailyLimit: f.dailyLimit}
	atSource, apply := func(_ string, err error) error { return err }, "Copy the change to the other members, and reload each node. The first site needs a restart."
	if file == "" {
		s, err := site.Open(f.dir)
		if err != nil {
			return err
		}
		members := slices.DeleteFunc(s.Complete(), func(m site.Member) bool { return m.Leaving })
		if len(members) == 0 || len(s.Complete()) < len(s.Members) {
			return errors.New("a member lacks some of its files; run `holdfast prepare` first")
		}
		hub.Tables, hub.Configs = s.UserFiles(), nil
		for _, m := range members {
			hub.Configs = append(hub.Configs, m.ConfigFile())
		}
		atSource = func(path string, err error) error {
			problems, _ := errors.AsType[config.Errors](err)
			for i := range problems {
				problems[i] = site.Member{Dir: filepath.Dir(path)}.AtSource(problems[i])
			}
			return err
		}
		apply = "To apply it at the hub, run:\n  holdfast deploy" + dirFlag(s.Dir)
	}
	hub.Load = func(path string) (site.HubMember, error) {
		cfg, err := config.Load(path, config.Overrides{OtherMachine: file == "" || awaitsItsMachine(file)}, node.Check)
		if err != nil {
			return site.HubMember{}, atSource(path, err)
		}
		port, err := node.SitePort(cfg)
		if err == nil && len(port.Chain) == 0 {
			fmt.Fprintf(out, "note: the certificate of member %s is not checked here; the site accepts it only if it covers the hub's address, and if its authority is in %s\n", cfg.Name, f.authority)
		}
		return site.HubMember{Config: cfg, Port: port}, err
	}
	added, err := hub.Invite(table, f.output, f.newPassword)
	if err != nil {
		return err
	}
	if added {
		fmt.Fprintf(out, "added site %s to %s\n", table.Name, strings.Join(hub.Tables, ", "))
	}
	for _, c := range table.Collect {
		if len(c.Filter) == 0 {
			fmt.Fprintf(out, "note: the site may write any subject into %s, and only the header Holdfast-Site tells its messages from others; a filter prevents that\n", c.Into)
		}
	}
	f.printInvitation(out, apply)
	return nil
}

func (f *inviteFlags) inviteToNATS(out io.Writer, table config.Site) error {
	hub := site.NATSHub{Domain: f.domain, Addresses: f.natsServers, AuthorityFile: f.authority}
	steps, err := hub.Invite(table, f.output, f.newPassword)
	if err == nil {
		f.printInvitation(out, strings.TrimSpace(steps))
	}
	return err
}

func (f *inviteFlags) printInvitation(out io.Writer, stepsAtHub string) {
	fmt.Fprintf(out, "wrote %s: it has the site's password; keep it safe\n\n%s\n\n", f.output, stepsAtHub)
	fmt.Fprintf(out, "Then make a new site from the file, or include it in an existing one:\n  holdfast init --hub %s --dir DIR NAME=ADDRESS...\n", shell.Path(f.output))
}
