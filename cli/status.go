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
In a site's directory, it asks the first member that responds, through ssh if needed.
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
		ctx, out := cmd.Context(), cmd.OutOrStdout()
		query := statusQuery{cmd: cmd, out: out, user: *user, arguments: []string{fmt.Sprint("--json=", *asJSON)}}
		query.local = func(out io.Writer, address func() string) error { return node.PrintStatus(out, address(), *asJSON) }
		if *watch && *interval <= 0 {
			return usagef("--interval %s: must be more than 0", *interval)
		}
		s, err := findSite()
		if err == nil && *via != "" {
			query.tunnels, err = tunnelsTo(s, *via)
		}
		if err != nil {
			return err
		}
		var members []site.Member
		if s != nil {
			members = nearestFirst(s)
		}
		if *watch {
			members = query.respondingFirst(ctx, members)
			var stop context.CancelFunc
			ctx, stop = signal.NotifyContext(ctx, os.Interrupt, syscall.SIGTERM)
			defer stop()
			query.local = func(out io.Writer, address func() string) error {
				return watchStatus(ctx, out, address, *asJSON, *interval)
			}
			query.arguments = append(query.arguments, "--watch", "--interval", interval.String())
			query.redraws = !*asJSON && isTerminal(out)
		}
		if s != nil {
			return query.askSite(ctx, members)
		}
		address, err := monitor()
		if err != nil {
			return err
		}
		return query.local(out, func() string {
			latest, _ := monitor() // a restart during a watch may move the monitor
			return cmp.Or(latest, address)
		})
	}
	return cmd
}

// clearScreen moves a terminal's cursor to the top and erases what follows.
const clearScreen = "\x1b[H\x1b[J"

func watchStatus(ctx context.Context, out io.Writer, address func() string, asJSON bool, interval time.Duration) error {
	return repeatFrames(ctx, out, asJSON, interval, func() string {
		return frameOf(asJSON, func(w io.Writer) error { return node.PrintStatus(w, address(), asJSON) })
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
