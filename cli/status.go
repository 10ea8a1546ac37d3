package cli

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"os/signal"
	"slices"
	"syscall"
	"time"

	"github.com/spf13/cobra"
	"golang.org/x/sys/unix"

	"holdfast/cli/internal/site"
	"holdfast/node"
)

func statusCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "status",
		Short: "Show a running node's view of its cluster",
		Long: `Show a running node's view of its cluster: a verdict, the alarms and findings
with their remedies, the ports, clients, messages, last backup and free space,
and each member's state, version and lag.
The lag is the number of committed log entries that the member has not stored.
In a site's directory, it shows the first listed member that is up, through ssh if needed.
With --via, ssh goes through the tunnel of an invited site, as for deploy.

With --watch, the command repeats until you interrupt it, also while the node is
down. With --json as well, it prints one object per line.`,
		Example: `  holdfast status
  holdfast status --watch
  holdfast status --via hub --dir sites/north
  holdfast status --monitor http://10.0.0.2:8222 --json`,
	}
	asJSON := cmd.Flags().Bool("json", false, "print JSON")
	watch := cmd.Flags().BoolP("watch", "w", false, "show the status again and again")
	interval := cmd.Flags().Duration("interval", time.Second, "the `DURATION` between two updates of --watch")
	user := cmd.Flags().String("user", "", "in a site's directory, log in with ssh as this `ACCOUNT`")
	via := cmd.Flags().String("via", "", "reach the members through the uplink to the hub that has this `DIR`")
	_ = cmd.MarkFlagDirname("via") // fails only for an unknown flag
	monitor := monitorFlags(cmd)
	cmd.MarkFlagsMutuallyExclusive("via", "monitor")
	cmd.MarkFlagsMutuallyExclusive("via", "config")
	findSite := siteFlag(cmd, "monitor", "config")
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		if *watch && *interval <= 0 {
			return usagef("--interval %s: must be more than 0", *interval)
		}
		out, search := cmd.OutOrStdout(), memberSearch{user: *user, asJSON: *asJSON}
		s, err := findSite()
		if err == nil && *via != "" {
			search.tunnels, err = tunnelsTo(s, *via)
		}
		switch {
		case err != nil:
			return err
		case s != nil && *watch:
			return watchSite(cmd, search, nearestFirst(s), *interval)
		case s != nil:
			found, err := search.find(cmd, s.Members)
			if err == nil {
				_, err = out.Write(found.text)
			}
			return err
		case *watch:
			return watchStatus(cmd, monitor, *asJSON, *interval)
		}
		address, err := monitor()
		if err != nil {
			return err
		}
		return node.PrintStatus(out, address, *asJSON)
	}
	return cmd
}

// clearScreen moves a terminal's cursor to the top and erases what follows.
const clearScreen = "\x1b[H\x1b[J"

// watchSite watches the first member that responds, or else the nearest. After a failure of ssh, it goes on with the next member.
func watchSite(cmd *cobra.Command, search memberSearch, members []site.Member, interval time.Duration) error {
	ctx, stop := signal.NotifyContext(cmd.Context(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	if found, _ := search.first(ctx, members); found != nil {
		i := slices.IndexFunc(members, func(m site.Member) bool { return m.Name == found.member.Name })
		members = slices.Concat(members[i:], members[:i])
	}
	for _, m := range members {
		address, err := search.monitorOf(m)
		if search.isHere(m) {
			err = watchStatus(cmd, func() (string, error) { return search.monitorOf(m) }, search.asJSON, interval)
		} else if err == nil {
			command := search.command(m, cmd.OutOrStdout())
			command.OnTerminal = !search.asJSON && isTerminal(command.Out)
			err = command.Run(ctx, "status", "--monitor", address, fmt.Sprint("--json=", search.asJSON), "--watch", "--interval", interval.String())
		}
		if err == nil || ctx.Err() != nil {
			return nil
		}
		cmd.PrintErrf("%s (%s): %v\n", m.Name, m.Host, err)
	}
	return errNoMember
}

func watchStatus(cmd *cobra.Command, monitor func() (string, error), asJSON bool, interval time.Duration) error {
	address, err := monitor()
	if err != nil {
		return err
	}
	ctx, stop := signal.NotifyContext(cmd.Context(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	return repeatFrames(ctx, cmd.OutOrStdout(), asJSON, interval, func() string {
		latest, _ := monitor() // a restart during a watch may move the monitor
		return frameOf(asJSON, func(w io.Writer) error { return node.PrintStatus(w, cmp.Or(latest, address), asJSON) })
	})
}

// repeatFrames prints the updates of --watch until ctx ends.
func repeatFrames(ctx context.Context, out io.Writer, asJSON bool, interval time.Duration, next func() string) error {
	before, after := "", ""
	switch {
	case asJSON:
	case isTerminal(out):
		before = clearScreen
	default:
		after = "\n"
	}
	frames := make(chan string, 1)
	for {
		go func() { frames <- next() }() // a node that hangs must not delay Ctrl-C
		select {
		case <-ctx.Done():
			return nil
		case frame := <-frames:
			if _, err := io.WriteString(out, before+frame+after); err != nil {
				return err
			}
		}
		select {
		case <-ctx.Done():
			return nil
		case <-time.After(interval):
		}
	}
}

// frameOf returns one update of --watch: the output of show, or the reason why there is none.
func frameOf(asJSON bool, show func(io.Writer) error) string {
	var output, line bytes.Buffer
	err := show(&output)
	if !asJSON {
		if err != nil {
			fmt.Fprintln(&output, err)
		}
		return time.Now().UTC().Format(time.DateTime) + " UTC\n" + output.String()
	}
	if err == nil {
		err = json.Compact(&line, output.Bytes())
	}
	if err != nil {
		text, _ := json.Marshal(map[string]string{"error": err.Error()}) // strings always encode
		return string(text) + "\n"
	}
	return line.String() + "\n"
}

func isTerminal(w io.Writer) bool {
	file, ok := w.(*os.File)
	if !ok {
		return false
	}
	_, err := unix.IoctlGetWinsize(int(file.Fd()), unix.TIOCGWINSZ)
	return err == nil
}
