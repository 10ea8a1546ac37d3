package cli

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"log/slog"
	"os"
	"os/signal"
	"syscall"
	"time"

	"holdfast/node"
	"holdfast/node/config"
)

// stopTimeout bounds a graceful stop. systemd's TimeoutStopSec must be longer, so that the node
// can log the failure before it is killed.
const stopTimeout = 25 * time.Second

func run(args []string) error {
	flags := flag.NewFlagSet("run", flag.ExitOnError)
	file := flags.String("config", "", "configuration `FILE`")
	store := flags.String("store", "", "store directory; overrides the configuration")
	listen := flags.String("listen", "", "`HOST:PORT` for clients; port 0 picks a free port")
	monitor := flags.String("monitor", "", "`HOST:PORT` of the monitor; port 0 picks a free port")
	verbose := flags.Bool("debug", false, "also log debug messages")
	parse(flags, args, 0)

	cfg, err := config.Load(*file, config.Overrides{Store: *store, Listen: *listen, Monitor: *monitor})
	if err != nil {
		return err
	}
	level := slog.LevelInfo
	if *verbose {
		level = slog.LevelDebug
	}
	logger := slog.New(slog.NewTextHandler(logOutput(), &slog.HandlerOptions{Level: level}))
	logger.Info("starting holdfast", "version", node.Version)
	node.AddSpareProcessors()
	node.LimitMemory()
	go ignoreHangups(logger)
	n, err := node.Start(cfg, logger)
	if err != nil {
		return err
	}
	signals := make(chan os.Signal, 1)
	signal.Notify(signals, syscall.SIGTERM, syscall.SIGINT)
	select {
	case <-n.Done():
		return n.Err()
	case <-signals:
	}
	ctx, cancel := context.WithTimeout(context.Background(), stopTimeout)
	defer cancel()
	return n.Stop(ctx)
}

// ignoreHangups logs SIGHUP and otherwise ignores it. Operators send that signal to make a
// nats-server reload its configuration; by default it would end the node without a handover.
func ignoreHangups(logger *slog.Logger) {
	hangups := make(chan os.Signal, 1)
	signal.Notify(hangups, syscall.SIGHUP)
	for range hangups {
		logger.Warn("SIGHUP ignored: the configuration is read only at startup; to apply a change, restart the nodes one at a time")
	}
}

func check(args []string) error {
	flags := flag.NewFlagSet("check", flag.ExitOnError)
	file := flags.String("config", "", "configuration `FILE`")
	parse(flags, args, 0)
	if *file == "" {
		return errors.New("check: --config FILE is missing")
	}
	if _, err := config.Load(*file, config.Overrides{}, node.Check); err != nil {
		return err
	}
	fmt.Println(*file, "is valid")
	return nil
}
