package cli

import (
	"context"
	"log/slog"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"holdfast/node"
	"holdfast/node/config"
)

// stopTimeout bounds a graceful stop. systemd's TimeoutStopSec must be longer, so that the node
// can log the failure before it is killed.
const stopTimeout = 25 * time.Second

func runCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "run",
		Short: "Run a node",
		Long: `Run a node until SIGTERM, SIGINT or SIGUSR2. Without a configuration, the node is a durable
one-node cluster on loopback. Flags override the configuration. SIGHUP reloads it.`,
		Example: `  holdfast run
  holdfast run -c /etc/holdfast/holdfast.toml`,
	}
	file := configFlag(cmd, "the configuration `FILE`")
	var overrides config.Overrides
	cmd.Flags().StringVar(&overrides.Store, "store", "", "the store `DIR`")
	cmd.Flags().StringVar(&overrides.Listen, "listen", "", "`HOST:PORT` for clients; port 0 picks a free port")
	cmd.Flags().StringVar(&overrides.Monitor, "monitor", "", "`HOST:PORT` of the monitor; port 0 picks a free port")
	verbose := cmd.Flags().Bool("debug", false, "also log debug messages")
	cmd.Flags().StringVar(&overrides.LogFormat, "log-format", "", "the log's `FORMAT`: text or json")
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		if *verbose {
			overrides.LogLevel = "debug"
		}
		settings := config.Log{Format: overrides.LogFormat}
		cfg, err := config.Load(file(), overrides, checkOverlay)
		if err == nil {
			settings = cfg.Log
		} else {
			err = withNeededKey(err, file(), overrides)
		}
		logger := newLogger(cmd.ErrOrStderr(), settings)
		if err == nil {
			err = run(cfg, logger)
		}
		if err != nil && settings.Format == config.LogJSON {
			logger.Error("holdfast failed", "error", err)
			return loggedError{err}
		}
		return err
	}
	return cmd
}

func run(cfg *config.Config, logger *slog.Logger) error {
	slog.SetDefault(logger) // libraries log through the standard logger
	logger.Info("starting holdfast", "version", node.Version)
	for _, note := range cfg.Notes() {
		logger.Warn("check the configuration", "note", note)
	}
	node.AddSpareProcessors()
	node.LimitMemory()
	hangups := make(chan os.Signal, 1) // before the start: by default SIGHUP would end the process
	signal.Notify(hangups, syscall.SIGHUP)
	n, err := node.Start(cfg, logger)
	if err != nil {
		return err
	}
	go reloadOnHangup(n, hangups)
	signals := make(chan os.Signal, 1)
	signal.Notify(signals, syscall.SIGTERM, syscall.SIGINT, syscall.SIGUSR2) // nats-server takes SIGUSR2 for lame duck mode
	select {
	case <-n.Done():
		return n.Err()
	case <-signals:
	}
	ctx, cancel := context.WithTimeout(context.Background(), stopTimeout)
	defer cancel()
	return n.Stop(ctx)
}

// reloadOnHangup makes the node read its configuration again at each SIGHUP.
func reloadOnHangup(n *node.Node, hangups <-chan os.Signal) {
	for range hangups {
		_ = n.Reload() // it logs its outcome
	}
}
