package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"holdfast/internal/host/container"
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
  holdfast run --mqtt 127.0.0.1:1883 --http 127.0.0.1:8080
  holdfast run --mosquitto /etc/mosquitto/mosquitto.conf
  holdfast run -c /etc/holdfast/holdfast.toml`,
	}
	file := configFlag(cmd, "the configuration `FILE`")
	var overrides config.Overrides
	cmd.Flags().StringVar(&overrides.Store, "store", "", "the store `DIR`")
	cmd.Flags().StringVar(&overrides.Listen, "listen", "", "`HOST:PORT` for clients; port 0 picks a free port")
	cmd.Flags().StringVar(&overrides.MQTT, "mqtt", "", "`HOST:PORT` for MQTT devices; port 0 picks a free port")
	cmd.Flags().StringVar(&overrides.Mosquitto, "mosquitto", "", "serve MQTT devices as this `FILE` of Mosquitto says")
	cmd.Flags().StringVar(&overrides.Monitor, "monitor", "", "`HOST:PORT` of the monitor; port 0 picks a free port")
	cmd.Flags().StringVar(&overrides.HTTP, "http", "", "`HOST:PORT` of the console and the HTTP API; port 0 picks a free port")
	verbose := cmd.Flags().Bool("debug", false, "also log debug messages")
	cmd.Flags().StringVar(&overrides.LogFormat, "log-format", "", "the log's `FORMAT`: text or json")
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		if *verbose {
			overrides.LogLevel = "debug"
		}
		return loadAndRun(cmd.ErrOrStderr(), file(), overrides)
	}
	return cmd
}

func loadAndRun(log io.Writer, file string, overrides config.Overrides) error {
	settings := config.Log{Format: overrides.LogFormat}
	cfg, err := config.Load(file, overrides, checkOverlays)
	if err == nil {
		settings = cfg.Log
	} else {
		err = withNeededKey(err, file, overrides)
	}
	logger := newLogger(log, settings)
	if err == nil {
		err = run(cfg, logger, log)
	}
	if err != nil && settings.Format == config.LogJSON {
		logger.Error("holdfast failed", "error", err)
		return loggedError{err}
	}
	return err
}

func run(cfg *config.Config, logger *slog.Logger, log io.Writer) error {
	slog.SetDefault(logger) // libraries log through the standard logger
	logger.Info("starting holdfast", "version", node.Version)
	for _, note := range cfg.Notes() {
		logger.Warn("check the configuration", "note", note)
	}
	node.AddSpareProcessors()
	node.LimitMemory()
	// By default, each of these signals would end the process during the start.
	hangups := make(chan os.Signal, 1)
	signal.Notify(hangups, syscall.SIGHUP)
	stopping, release := signal.NotifyContext(context.Background(), syscall.SIGTERM, syscall.SIGINT, syscall.SIGUSR2) // nats-server takes SIGUSR2 for lame duck mode
	defer release()
	overdue, expire := context.WithCancel(context.Background())
	defer expire()
	defer context.AfterFunc(stopping, func() { time.AfterFunc(stopTimeout, expire) })()

	n, err := start(stopping, overdue, cfg, logger)
	if err != nil {
		return err
	}
	go reloadOnHangup(n, hangups)
	if container.IsInside() {
		go announceReadiness(stopping, n, cfg, logger)
	}
	if isTerminal(log) && cfg.Log.Format != config.LogJSON {
		go printAddresses(stopping, log, n)
	}
	select {
	case <-n.Done():
		return n.Err()
	case <-stopping.Done():
	}
	if err = n.Stop(overdue); errors.Is(err, context.Canceled) {
		return fmt.Errorf("the node has not stopped within %v: %w", stopTimeout, context.DeadlineExceeded)
	}
	return err
}

// start starts the node. After a signal it goes on until the stop is overdue, because the node may lead
// or have clients already, and only a started node stops in order.
func start(stopping, overdue context.Context, cfg *config.Config, logger *slog.Logger) (*node.Node, error) {
	defer context.AfterFunc(stopping, func() { logger.Info("stopping as soon as the start is complete") })()
	var n *node.Node
	started := make(chan error, 1)
	go func() {
		var err error
		n, err = node.Start(cfg, logger)
		started <- err
	}()
	select {
	case err := <-started:
		return n, err
	case <-overdue.Done():
		return nil, fmt.Errorf("the start was not complete %v after the signal to stop; nothing is lost, and the next start repeats it", stopTimeout)
	}
}

// reloadOnHangup makes the node read its configuration again at each SIGHUP.
func reloadOnHangup(n *node.Node, hangups <-chan os.Signal) {
	for range hangups {
		_ = n.Reload() // it logs its outcome
	}
}
