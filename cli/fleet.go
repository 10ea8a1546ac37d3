package cli

import (
	"context"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/signal"
	"strings"
	"syscall"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/spf13/cobra"
	"golang.org/x/term"

	"holdfast/cli/internal/deploy"
	"holdfast/cli/internal/site"
	"holdfast/internal/sites/fleet"
	"holdfast/internal/sites/sitereport"
)

// waitMargin is how late a report may be while the command listens for all sites.
const waitMargin = 5 * time.Second

// fleetFlags are the flags of `holdfast fleet`, apart from those of the connection.
type fleetFlags struct {
	subject, listen, forget      string
	asJSON, watch, createStream  bool
	interval, wait, maxBackupAge time.Duration

	comparer *deploy.Comparer // has the directories of the operands, if any
	hubDir   string           // "" if the flags name the hub
	table    *fleet.Table
}

func fleetCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:               "fleet [DIR...]",
		Args:              cobra.ArbitraryArgs,
		ValidArgsFunction: completeDirectories,
		Short:             "List the sites that report to a hub, worst first",
		Long: `List the sites that report to a hub, worst first, with their problems. A site
reports if its configuration has a [fleet] table. It counts as silent after 90 s
without a report, or after 3 minutes if it is invited.

In the hub's directory, the command finds the address and an administrator's login.
It then also names the sites whose invitations lack a new authority of the hub.
With the directories of sites, it also says which sites are behind them.

A hub with invited sites keeps the last report of each site, so the list appears at
once and has the sites that are silent. Other hubs need one run with --create-stream.
Without that stream, the command listens for reports as long as --wait says.`,
		Example: `  holdfast fleet
  holdfast fleet --dir hub sites/*
  holdfast fleet --server nats://hub:4222 --create-stream
  holdfast fleet --server tls://hub:4222 --creds office.creds --listen 127.0.0.1:8223`,
	}
	var f fleetFlags
	connect, flags := f.hubFlags(cmd), cmd.Flags()
	flags.StringVar(&f.subject, "subject", sitereport.DefaultPrefix, "the `SUBJECT` in the sites' fleet.subject")
	flags.BoolVar(&f.asJSON, "json", false, "print JSON; with --watch, one object per line")
	flags.BoolVarP(&f.watch, "watch", "w", false, "show the list again and again")
	flags.DurationVar(&f.interval, "interval", 2*time.Second, "the `DURATION` between two updates of --watch")
	flags.StringVar(&f.listen, "listen", "", "serve a page and Prometheus metrics at `HOST:PORT`, without authentication")
	flags.DurationVar(&f.wait, "wait", sitereport.Interval+waitMargin, "the `DURATION` to listen if no stream keeps the reports")
	flags.DurationVar(&f.maxBackupAge, "max-backup-age", fleet.DefaultMaxBackupAge, "warn of a last backup that is older than this `DURATION`; 0 never warns")
	flags.BoolVar(&f.createStream, "create-stream", false, "create the stream that keeps the last reports, and exit")
	flags.StringVar(&f.forget, "forget", "", "remove the `SITE` from the list until it reports again, and exit")
	cmd.MarkFlagsMutuallyExclusive("watch", "listen", "create-stream", "forget")
	cmd.MarkFlagsMutuallyExclusive("json", "listen", "create-stream", "forget")
	cmd.RunE = func(cmd *cobra.Command, directories []string) (err error) {
		if err := f.check(cmd, directories); err != nil {
			return err
		}
		f.comparer, err = deploy.NewComparer(directories, cmd.Root().Version)
		if err != nil {
			return err
		}
		conn, err := connect(nats.MaxReconnects(-1), nats.IgnoreAuthErrorAbort(), nats.PingInterval(10*time.Second), nats.ReconnectBufSize(-1),
			nats.ErrorHandler(func(*nats.Conn, *nats.Subscription, error) {})) // the call that fails reports the cause
		if err != nil {
			return fmt.Errorf("connect to the hub (%s): %w", flagsToCheck(err), err)
		}
		defer conn.Close()
		f.table = fleet.NewTable(f.maxBackupAge)
		hub, err := fleet.NewHub(conn, f.subject, f.table)
		if err != nil {
			return err
		}
		ctx, stop := signal.NotifyContext(cmd.Context(), os.Interrupt, syscall.SIGTERM)
		defer stop()
		return f.run(ctx, cmd, hub)
	}
	return cmd
}

// hubFlags is serverFlags for a command that also finds the hub by its directory. $NATS_URL goes before the current directory.
func (f *fleetFlags) hubFlags(cmd *cobra.Command) func(...nats.Option) (*nats.Conn, error) {
	connect := serverFlags(cmd)
	findSite := siteFlag(cmd, "server", "config", "creds", "tlscert", "tlsca")
	return func(options ...nats.Option) (*nats.Conn, error) {
		if os.Getenv("NATS_URL") != "" && !cmd.Flags().Changed("dir") {
			return connect(options...)
		}
		hub, err := findSite()
		if err != nil {
			return nil, err
		}
		if hub == nil {
			return connect(options...)
		}
		f.hubDir = hub.Dir
		return connectAsAdmin(cmd, hub, options...)
	}
}

// connectAsAdmin logs in at a hub as an administrator of the sites' account.
func connectAsAdmin(cmd *cobra.Command, hub *site.Site, options ...nats.Option) (*nats.Conn, error) {
	admin, err := hub.AdminLogin("")
	if err != nil {
		return nil, fmt.Errorf("%w, or log in with --server", err)
	}
	return connectWith(cmd, admin, options...)
}

func connectWith(cmd *cobra.Command, admin site.Login, options ...nats.Option) (*nats.Conn, error) {
	as := login{authority: admin.Authority}
	conn, err := as.connect(cmd, admin.URL, append(options, nats.UserInfo(admin.User, admin.Password))...)
	if err != nil && admin.PreviousUser != "" { // the new password may not be deployed yet
		return as.connect(cmd, admin.URL, append(options, nats.UserInfo(admin.PreviousUser, admin.PreviousPassword))...)
	}
	return conn, err
}

// flagsToCheck names the flags that can mend a failed connection.
func flagsToCheck(err error) string {
	switch {
	case errors.As(err, new(x509.UnknownAuthorityError)):
		return "--tlsca"
	case errors.Is(err, nats.ErrAuthorization):
		return "--creds, or the user in --server"
	}
	return "--server"
}

func (f *fleetFlags) check(cmd *cobra.Command, directories []string) error {
	switch err := sitereport.CheckPrefix(f.subject); {
	case err != nil:
		return usagef("--subject %q: %v", f.subject, err)
	case f.interval <= 0:
		return usagef("--interval %s: must be more than 0", f.interval)
	case f.wait < 0 || f.maxBackupAge < 0:
		return usagef("--wait and --max-backup-age must not be negative")
	case len(directories) > 0 && (f.createStream || cmd.Flags().Changed("forget")):
		return usagef("unexpected argument %q; --create-stream and --forget take no directory", directories[0])
	case cmd.Flags().Changed("forget") && !sitereport.IsName(f.forget):
		return usagef("--forget %q: must be the name of one site", f.forget)
	}
	if _, _, err := net.SplitHostPort(f.listen); err != nil && cmd.Flags().Changed("listen") {
		return usagef("--listen %q: must be HOST:PORT, such as 127.0.0.1:8223", f.listen)
	}
	return nil
}

func (f *fleetFlags) run(ctx context.Context, cmd *cobra.Command, hub *fleet.Hub) error {
	out := cmd.OutOrStdout()
	switch {
	case f.createStream:
		name, created, err := hub.CreateStream(ctx)
		if created {
			fmt.Fprintf(out, "Created the stream %s. It has every running site within %s.\n", name, sitereport.InvitedInterval)
		} else if err == nil {
			fmt.Fprintf(out, "The stream %s keeps the reports already.\n", name)
		}
		return err
	case f.forget != "":
		err := hub.Forget(ctx, f.forget)
		if err == nil {
			fmt.Fprintf(out, "Forgot the site %s. It returns with its next report.\n", f.forget)
		}
		return err
	}
	if err := hub.Subscribe(); err != nil {
		return err
	}
	unloaded := hub.Load(ctx)
	if unloaded == fleet.ErrFull {
		cmd.PrintErrf("Stored reports may be outdated: %v.\n", unloaded)
	} else if unloaded != nil {
		cmd.PrintErrf("Sites that are silent already will be missing: %v.\n", unloaded)
	}
	if unloaded == fleet.ErrNoStream {
		cmd.PrintErrln("Run the command once with --create-stream to keep them.")
	}
	if f.listen == "" && !f.watch {
		return f.printOnce(ctx, cmd, hub, unloaded == nil)
	}
	go hub.KeepLoading(ctx, unloaded == nil)
	if f.listen != "" {
		return serveFleet(ctx, cmd, f.listen, func() *fleet.View { return f.view(hub) })
	}
	return repeatFrames(ctx, out, f.asJSON, f.interval, func() string {
		if !f.asJSON {
			return fitTerminal(out, time.Now().UTC().Format(time.DateTime)+" UTC\n"+f.view(hub).String())
		}
		line, _ := json.Marshal(f.view(hub)) // strings and integers always encode
		return string(line) + "\n"
	})
}

func (f *fleetFlags) view(hub *fleet.Hub) *fleet.View {
	if f.hubDir != "" { // a replacement may begin while the command runs
		f.table.SetAuthorities(site.ReadAuthorities(f.hubDir))
	}
	view := hub.View()
	f.comparer.Compare(view)
	return view
}

func (f *fleetFlags) printOnce(ctx context.Context, cmd *cobra.Command, hub *fleet.Hub, loaded bool) error {
	if !loaded {
		cmd.PrintErrf("Listening for %s; sites report every %s. Invited sites need --wait %s.\n", f.wait, sitereport.Interval, sitereport.InvitedInterval+waitMargin)
		select {
		case <-ctx.Done(): // Ctrl-C shows what has arrived
		case <-time.After(f.wait):
		}
	}
	view := f.view(hub)
	if len(view.Sites) == 0 {
		cmd.PrintErrf("A site needs a [fleet] table, an uplink to this account, and permission to publish to %s.SITE.*\n", f.subject)
	}
	if f.asJSON {
		encoder := json.NewEncoder(cmd.OutOrStdout())
		encoder.SetIndent("", "  ")
		return encoder.Encode(view)
	}
	_, err := io.WriteString(cmd.OutOrStdout(), view.String())
	return err
}

func serveFleet(ctx context.Context, cmd *cobra.Command, address string, view func() *fleet.View) error {
	listener, err := net.Listen("tcp", address)
	if err != nil {
		return fmt.Errorf("--listen: %w", err)
	}
	cmd.PrintErrf("Serving the page at http://%s/ and the metrics at /metrics.\n", listener.Addr())
	server := &http.Server{Handler: fleet.Handler(view), ReadTimeout: 10 * time.Second, WriteTimeout: time.Minute}
	defer context.AfterFunc(ctx, func() { server.Close() })()
	if err := server.Serve(listener); !errors.Is(err, http.ErrServerClosed) {
		return err
	}
	return nil
}

// fitTerminal cuts a text to the size of the terminal, if out is one, so that the worst sites stay in sight.
func fitTerminal(out io.Writer, text string) string {
	file, isFile := out.(*os.File)
	if !isFile {
		return text
	}
	width, height, err := term.GetSize(int(file.Fd()))
	if err != nil || width < 2 || height < 3 {
		return text
	}
	lines := strings.Split(strings.TrimSuffix(text, "\n"), "\n")
	if len(lines) >= height {
		lines = append(lines[:height-2], fmt.Sprintf("… and %d more lines", len(lines)-height+2))
	}
	for i, line := range lines {
		if runes := []rune(line); len(runes) > width {
			lines[i] = string(runes[:width-1]) + "…"
		}
	}
	return strings.Join(lines, "\n") + "\n"
}
