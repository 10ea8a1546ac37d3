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
	hangups := make(chan os.Signal, 1) // before the start: by default SIGHUP would end the process
	signal.Notify(hangups, syscall.SIGHUP)
	n, err := node.Start(cfg, logger)
	if err != nil {
		return err
	}
	go reloadOnHangup(n, hangups)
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

// reloadOnHangup makes the node read its configuration again at each SIGHUP.
func reloadOnHangup(n *node.Node, hangups <-chan os.Signal) {
	for range hangups {
		_ = n.Reload() // it logs its outcome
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
