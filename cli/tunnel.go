package cli

import (
	"cmp"
	"fmt"
	"io"
	"os"
	"os/signal"
	"os/user"
	"syscall"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/spf13/cobra"

	"holdfast/cli/internal/site"
	"holdfast/internal/sites/sitereport"
	"holdfast/internal/sites/tunnel"
)

func tunnelCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "tunnel SITE MEMBER",
		Short: "Connect ssh to a member of a site, through the site's uplink",
		Long: `Connect the standard input and output to the ssh port of a member of an invited
site, through the site's uplink. This is a ProxyCommand for ssh. The site needs a
[tunnel] table, and the command must log in at the hub as an administrator. It
finds that login in the hub's directory. ssh's keys still decide who gets in.`,
		Example:           `  ssh -o ProxyCommand='holdfast tunnel --via hub north n1' -o HostKeyAlias=n1.north root@n1.north`,
		Args:              cobra.ExactArgs(2),
		ValidArgsFunction: cobra.NoFileCompletions,
	}
	connect := serverFlags(cmd)
	via := cmd.Flags().String("via", "", "the hub's `DIR`")
	_ = cmd.MarkFlagDirname("via") // fails only for an unknown flag
	for _, other := range []string{"server", "config", "creds", "tlscert", "tlsca"} {
		cmd.MarkFlagsMutuallyExclusive("via", other)
	}
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		for _, name := range args {
			if !sitereport.IsName(name) {
				return usagef("%q is not the name of a site or a member; give the site's name at the hub, and then a name from its member list", name)
			}
		}
		if *via == "" && !cmd.Flags().Changed("server") && !cmd.Flags().Changed("config") && os.Getenv("NATS_URL") == "" {
			return usagef("name the hub with --via DIR, or with --server")
		}
		if *via != "" {
			hub, err := site.Open(*via)
			if err != nil {
				return fmt.Errorf("--via: %w", err)
			}
			connect = func(options ...nats.Option) (*nats.Conn, error) { return connectAsAdmin(cmd, hub, options...) }
		}
		conn, err := connect(nats.NoReconnect(), nats.Timeout(10*time.Second), nats.PingInterval(10*time.Second))
		if err != nil {
			return fmt.Errorf("connect to the hub: %w", err)
		}
		defer conn.Close()
		// ssh ends its ProxyCommand with SIGHUP.
		ctx, stop := signal.NotifyContext(cmd.Context(), os.Interrupt, syscall.SIGTERM, syscall.SIGHUP)
		defer stop()
		to := tunnel.Target{Site: args[0], Member: args[1], User: operatorName()}
		err = tunnel.Connect(ctx, conn, to, standardStreams{cmd.InOrStdin(), cmd.OutOrStdout()})
		if err != nil && ctx.Err() == nil {
			return fmt.Errorf("tunnel to %s of site %s: %w", to.Member, to.Site, err)
		}
		return nil
	}
	return cmd
}

// operatorName returns USER@HOST of this process.
func operatorName() string {
	name := os.Getenv("USER")
	if current, err := user.Current(); err == nil {
		name = current.Username
	}
	host, _ := os.Hostname()
	return fmt.Sprintf("%.64s@%.64s", cmp.Or(name, "unknown"), cmp.Or(host, "unknown"))
}

// standardStreams is the end of a tunnel that ssh holds.
type standardStreams struct {
	io.Reader
	io.Writer
}

func (s standardStreams) CloseWrite() error {
	if closer, can := s.Writer.(io.Closer); can {
		return closer.Close()
	}
	return nil
}
