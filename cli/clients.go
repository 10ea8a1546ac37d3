package cli

import (
	"cmp"
	"io"
	"net/netip"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"holdfast/node"
)

// watchedClients is the number of rows that --watch shows without --limit, so that the busiest stay on the screen.
const watchedClients = 20

func clientsCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "clients",
		Short: "List or disconnect the NATS and MQTT clients of all members",
		Long: `List the NATS and MQTT clients of all members, the busiest sender first.
IN counts the messages and bytes from a client, and OUT those to it. The rates are those of
the last second. Only MQTT clients have a LAST MESSAGE.
MISSED counts the messages with QoS 0 that were dropped for a slow MQTT subscriber.
NATS connections with the same name, user and IP address are one client.
Only root and the node's account may use this command.`,
		Example: `  sudo holdfast clients --watch
  sudo holdfast clients --all --match 'pump-*'`,
	}
	flags := cmd.Flags()
	filter, check := clientFilterFlags(cmd)
	flags.StringVar(&filter.Member, "member", "", "only the clients at the member with this `NAME`")
	flags.BoolVar(&filter.WithLeft, "all", false, "also list the clients that have left")
	flags.IntVar(&filter.Limit, "limit", 0, "list at most this `NUMBER`, or all with 0; the table of --watch has 20")
	asJSON := flags.Bool("json", false, "print JSON; with --watch, one object per line")
	watch := flags.BoolP("watch", "w", false, "show the list again and again")
	interval := flags.Duration("interval", 2*time.Second, "the `DURATION` for which --watch pauses")
	disconnect := clientsDisconnectCommand()
	prepare(disconnect)
	cmd.AddCommand(disconnect)
	monitor := monitorFlags(cmd)
	cmd.RunE = func(*cobra.Command, []string) error {
		switch err := check(); {
		case err != nil:
			return err
		case filter.Limit < 0:
			return usagef("--limit must not be negative")
		case *interval <= 0:
			return usagef("--interval %s: must be more than 0", *interval)
		}
		address, err := monitor()
		if err != nil {
			return err
		}
		if !*watch {
			return node.PrintClients(cmd.OutOrStdout(), address, *filter, *asJSON)
		}
		if !*asJSON && !flags.Changed("limit") {
			filter.Limit = watchedClients
		}
		ctx, stop := untilCtrlC(cmd.Context())
		defer stop()
		return repeatFrames(ctx, cmd.OutOrStdout(), *asJSON, *interval, func() string {
			latest, _ := monitor() // a restart during a watch may move the monitor
			return frameOf(*asJSON, func(w io.Writer) error { return node.PrintClients(w, cmp.Or(latest, address), *filter, *asJSON) })
		})
	}
	return alsoInSite(cmd, always)
}

// clientFilterFlags adds the filters that both commands have. The caller calls check before it uses the filter.
func clientFilterFlags(cmd *cobra.Command) (filter *node.ClientFilter, check func() error) {
	filter, flags := &node.ClientFilter{}, cmd.Flags()
	flags.StringVar(&filter.Match, "match", "", "only the names and client IDs that match this `PATTERN` with * and ?")
	flags.StringVar(&filter.User, "user", "", "only the clients of the user with this `NAME`")
	flags.StringVar(&filter.Account, "account", "", "only the clients of this `ACCOUNT`")
	flags.StringVar(&filter.Protocol, "protocol", "", "only the clients of this `PROTOCOL`: nats or mqtt")
	flags.StringVar(&filter.IP, "ip", "", "only the clients with this IP `ADDRESS`")
	return filter, func() error {
		// An unset variable of a script must not select everybody.
		for _, name := range []string{"match", "user", "account", "protocol", "ip"} {
			if flag := flags.Lookup(name); flag.Changed && flag.Value.String() == "" {
				return usagef("--%s is empty; give it a value, or leave it out", name)
			}
		}
		if !slices.Contains([]string{"", "nats", "mqtt"}, filter.Protocol) {
			return usagef("--protocol %q: must be nats or mqtt", filter.Protocol)
		}
		if filter.IP != "" {
			ip, err := netip.ParseAddr(filter.IP)
			if err != nil {
				return usagef("--ip %q: must be an IP address without a port", filter.IP)
			}
			filter.IP = ip.Unmap().String()
		}
		return nil
	}
}

func clientsDisconnectCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "disconnect [NAME]",
		Short: "Close the connections of a client, or of many",
		Long: `Close the connections of the clients with a name or client ID, at all members. Filters
narrow or replace the name. The command lists the clients, and asks before it acts.`,
		Example: `  sudo holdfast clients disconnect pump-7
  sudo holdfast clients disconnect --user app --ip 10.0.0.9`,
		Args: cobra.MaximumNArgs(1), ValidArgsFunction: cobra.NoFileCompletions,
	}
	confirm := confirmFlag(cmd)
	filter, check := clientFilterFlags(cmd)
	return onMonitor(cmd, func(address string) error {
		filter.Name = cmd.Flags().Arg(0)
		switch err := check(); {
		case err != nil:
			return err
		case cmd.Flags().NArg() == 1 && (filter.Name == "" || filter.Name == "-"): // the list shows no name as a dash
			return usagef("the name is empty; select a client without a name by --user or --ip")
		case *filter == node.ClientFilter{}:
			return usagef("give a name or a filter; `holdfast clients` lists the clients")
		}
		return node.RequestDisconnectClients(cmd.OutOrStdout(), address, *filter, confirm)
	})
}
