package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/spf13/cobra"

	"holdfast/cli/internal/migrate"
	"holdfast/cli/internal/migrate/jsclient"
	"holdfast/cli/internal/migrate/natsstore"
	"holdfast/cli/internal/migrate/streaming"
)

// migrateSource holds the flags that describe the source of a migration.
type migrateSource struct {
	login
	url, store, account string
	stan                streaming.Options
}

func migrateCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "migrate",
		Short: "Copy the data of JetStream, NATS Streaming or Mosquitto",
		Long: `Copy all streams and consumers of one account into a running Holdfast cluster, with
their sequences, times and unacknowledged messages. The source is a running
nats-server 2.9 or later, the store of a stopped one, a backup from before 2.15,
or a NATS Streaming cluster. Nothing is deleted or acknowledged at the source.

Run the command once while the applications work, then stop them and run it again.
The second run copies only what has changed. Each run ends by comparing both sides,
and exits with 1 if they differ. A stream that has other messages at the target is
left untouched.

With --from-mosquitto, import the retained messages, sessions, subscriptions and
queued messages of a stopped Mosquitto, and the backlogs of its bridges. All of it
is imported or nothing, and mosquitto.db stays as it is. Run the command on the
target's machine, before any device connects. For "holdfast run", do that before the
first start, with the same --config or --store. The service or a cluster must run,
but without mqtt.include; use the leader's machine, and add that key afterwards.`,
		Example: `  holdfast migrate --from nats://old:4222 --server nats://new:4222 --dry-run
  holdfast migrate --from tls://old:4222 --from-creds old.creds --server tls://new:4222 --creds new.creds
  holdfast migrate --from-store /var/lib/nats --server nats://new:4222
  holdfast migrate --from nats://old:4222 --stan-cluster prod --stan-monitor http://old:8222 --server nats://new:4222
  holdfast migrate --from-mosquitto /etc/mosquitto/mosquitto.conf`,
	}
	connect, flags := serverFlags(cmd), cmd.Flags()
	var from migrateSource
	flags.StringVar(&from.url, "from", "", "the `URL` of the source's NATS server, with user and password if required (default: $NATS_FROM_URL)")
	flags.StringVar(&from.credentials, "from-creds", "", "a NATS credentials `FILE` for the source")
	flags.StringVar(&from.nkey, "from-nkey", "", "a `FILE` with the seed of an NKey for the source")
	flags.StringVar(&from.certificate, "from-tlscert", "", "a TLS client certificate `FILE` (PEM) for the source")
	flags.StringVar(&from.key, "from-tlskey", "", "the private key `FILE` of that certificate (PEM)")
	flags.StringVar(&from.authority, "from-tlsca", "", "the CA certificate `FILE` (PEM) that signed the source's certificate")
	flags.BoolVar(&from.tlsFirst, "from-tlsfirst", false, "the source expects the TLS handshake before it sends anything")
	flags.StringVar(&from.store, "from-store", "", "read the store_dir of a stopped nats-server, or a backup from before 2.15, in `DIR`; it is copied to $TMPDIR first")
	flags.StringVar(&from.account, "from-account", "", "the `ACCOUNT` to read with --from-store, if several have streams")
	flags.StringVar(&from.stan.ClusterID, "stan-cluster", "", "copy the channels and durables of the NATS Streaming cluster with this `ID`, instead of JetStream")
	flags.StringSliceVar(&from.stan.Monitors, "stan-monitor", nil, "the `URL` of its monitor; for a cluster, the leader's, or all servers' separated by commas")
	flags.StringVar(&from.stan.DiscoverPrefix, "stan-discover-prefix", "_STAN.discover", "its discover `PREFIX`")
	_ = cmd.MarkFlagDirname("from-store") // fails only for an unknown flag
	dryRun := flags.Bool("dry-run", false, "print what would be copied, and change nothing")
	mosquitto := mosquittoFlags(cmd)
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		if err := mosquitto.checkFlags(cmd); err != nil {
			return err
		}
		if mosquitto.source != "" {
			return mosquitto.run(cmd, *dryRun)
		}
		if err := from.check(); err != nil {
			return err
		}
		ctx, stop := signal.NotifyContext(cmd.Context(), os.Interrupt, syscall.SIGTERM)
		defer stop()
		context.AfterFunc(ctx, stop) // a second signal ends the process at once
		target, err := connect(migrateOptions()...)
		if err != nil {
			return fmt.Errorf("connect to the target (--server): %w", err)
		}
		defer target.Close()
		source, closeSource, err := from.open(ctx, cmd, target)
		if err != nil {
			return err
		}
		err = migrate.Run(ctx, migrate.Options{Source: source, Target: target, DryRun: *dryRun, Output: cmd.OutOrStdout(), Progress: cmd.ErrOrStderr()})
		return errors.Join(err, closeSource())
	}
	return cmd
}

// migrateOptions make a connection come back, and fail its requests while it is away.
func migrateOptions() []nats.Option {
	return []nats.Option{
		nats.Timeout(jsclient.Timeout), nats.MaxReconnects(-1), nats.ReconnectWait(250 * time.Millisecond), nats.ReconnectBufSize(-1),
		nats.ErrorHandler(func(*nats.Conn, *nats.Subscription, error) {}), // the request that fails reports the cause
	}
}

func (f *migrateSource) check() error {
	if f.store == "" {
		f.url = cmp.Or(f.url, os.Getenv("NATS_FROM_URL"))
	}
	switch {
	case (f.stan.ClusterID == "") != (len(f.stan.Monitors) == 0):
		return usagef("NATS Streaming needs both --stan-cluster and --stan-monitor")
	case f.stan.ClusterID != "" && f.url == "":
		return usagef("NATS Streaming must be running; name its NATS server with --from")
	case (f.url == "") == (f.store == ""):
		return usagef("name the source with either --from or --from-store, or with --from-mosquitto")
	case f.account != "" && f.store == "":
		return usagef("--from-account needs --from-store; with --from, the credentials choose the account")
	}
	return nil
}

// open returns the source, and a function that closes it.
func (f *migrateSource) open(ctx context.Context, cmd *cobra.Command, target *nats.Conn) (migrate.Source, func() error, error) {
	if f.store != "" {
		store, err := natsstore.Open(ctx, f.store, f.account)
		if err != nil {
			return nil, nil, fmt.Errorf("--from-store: %w", err)
		}
		return store, store.Close, nil
	}
	conn, err := f.connect(cmd, f.url, migrateOptions()...)
	if err != nil {
		return nil, nil, fmt.Errorf("connect to the source (--from): %w", err)
	}
	source, closeSession, err := f.openRunning(ctx, cmd, conn, target)
	if err != nil {
		conn.Close()
		return nil, nil, err
	}
	return source, func() error { defer conn.Close(); return closeSession() }, nil
}

func (f *migrateSource) openRunning(ctx context.Context, cmd *cobra.Command, conn, target *nats.Conn) (migrate.Source, func() error, error) {
	if conn.ConnectedServerId() == target.ConnectedServerId() {
		return nil, nil, errors.New("--from and --server name the same server")
	}
	if f.stan.ClusterID == "" {
		source := jsclient.New(conn)
		if err := source.Check(ctx); err != nil {
			return nil, nil, fmt.Errorf("the source does not serve JetStream to this user (for NATS Streaming, add --stan-cluster and --stan-monitor): %w", err)
		}
		return source, func() error { return nil }, nil
	}
	f.stan.From, f.stan.Target = conn, target
	source, err := streaming.Open(ctx, f.stan)
	if err != nil {
		return nil, nil, err
	}
	if source.ReadsFollower() {
		cmd.PrintErrln("The monitor is that of a follower, which may be behind. For the last run, name the leader's or all monitors.")
	}
	return source, source.Close, nil
}
