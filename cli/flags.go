package cli

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"net"
	"net/url"
	"os"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"holdfast/cli/internal/site"
	"holdfast/internal/host/unit"
	"holdfast/node/config"
	"holdfast/node/offline"
)

// configFlag adds --config and -c to a command, unless it has them. It returns a function that
// gives their value.
func configFlag(cmd *cobra.Command, usage string) func() string {
	if cmd.Flags().Lookup("config") == nil {
		cmd.Flags().StringP("config", "c", "", usage)
		_ = cmd.MarkFlagFilename("config", "toml") // fails only for an unknown flag
	}
	return cmd.Flags().Lookup("config").Value.String
}

// useInstalledConfig sets --config to the service's file, if the flag is not given and that file exists. It
// reports whether it did.
func useInstalledConfig(cmd *cobra.Command) bool {
	if _, err := os.Stat(unit.ConfigFile); err != nil || cmd.Flags().Changed("config") {
		return false
	}
	return cmd.Flags().Set("config", unit.ConfigFile) == nil
}

// monitorFlags adds --monitor and --config to a command that calls a running node. The function
// that it returns gives the monitor's HOST:PORT. The running node comes before its file, which may have been edited.
func monitorFlags(cmd *cobra.Command) func() (string, error) {
	monitor := cmd.Flags().String("monitor", config.DefaultMonitor, "the node's monitor, as `HOST:PORT` or as a URL")
	file := configFlag(cmd, "ask the node that runs with this configuration `FILE`")
	return func() (string, error) {
		if cmd.Flags().Changed("monitor") {
			return monitorAddress(*monitor)
		}
		if address, found := config.RunningMonitor(file()); found {
			return address, nil
		}
		if file() == "" {
			return config.DefaultMonitor, nil
		}
		cfg, err := config.Peek(file(), "monitor.listen")
		if err != nil {
			return "", err
		}
		return localAddress(cfg.Monitor.Listen, "monitor.listen", "--monitor")
	}
}

// onMonitor completes a command whose first step is to find a node's monitor.
func onMonitor(cmd *cobra.Command, do func(address string) error) *cobra.Command {
	monitor := monitorFlags(cmd)
	cmd.RunE = func(*cobra.Command, []string) error {
		address, err := monitor()
		if err != nil {
			return err
		}
		return do(address)
	}
	return cmd
}

// monitorAddress returns the HOST:PORT in the value of --monitor. It ignores the path of a URL, so
// that the address of any of the monitor's pages will do. A host alone gets the standard port, and a
// port alone is on this machine.
func monitorAddress(value string) (string, error) {
	value = strings.TrimSpace(value)
	if !strings.Contains(value, "://") {
		value = strings.TrimSuffix(value, "/")
		if _, _, err := net.SplitHostPort(value); err == nil {
			return value, nil
		}
		if _, err := strconv.ParseUint(value, 10, 16); err == nil {
			return net.JoinHostPort("127.0.0.1", value), nil
		}
		return net.JoinHostPort(strings.Trim(value, "[]"), strconv.Itoa(site.MonitorPort)), nil
	}
	parsed, err := url.Parse(value)
	if err != nil || parsed.Scheme != "http" || parsed.Hostname() == "" {
		return "", fmt.Errorf("--monitor %q: the monitor speaks plain HTTP; give HOST:PORT or http://HOST:PORT", value)
	}
	return net.JoinHostPort(parsed.Hostname(), cmp.Or(parsed.Port(), "80")), nil
}

// localAddress returns the address at which this machine reaches the listener that a key
// configures. flag is the way to name the address instead.
func localAddress(listen, key, flag string) (string, error) {
	host, port, err := net.SplitHostPort(listen)
	if err != nil {
		return "", fmt.Errorf("%s: %w", key, err)
	}
	if port == "0" {
		return "", fmt.Errorf("%s has port 0, so the node picks a port and logs it; pass that address with %s", key, flag)
	}
	if host == "" || net.ParseIP(host).IsUnspecified() {
		host = "127.0.0.1" // Go listens on both IP versions for every wildcard address
	}
	return net.JoinHostPort(host, port), nil
}

// storeFlags adds --store and --config to a command that works on a stopped node's store. The
// function that it returns gives the store's directory.
func storeFlags(cmd *cobra.Command) func() (string, error) {
	store := cmd.Flags().String("store", config.Default().Store, "the store `DIR` of a stopped node; the service's store if the default does not exist")
	_ = cmd.MarkFlagDirname("store") // fails only for an unknown flag
	file := configFlag(cmd, "take the store's directory and keys from this configuration `FILE`")
	return func() (string, error) {
		if _, err := os.Lstat(*store); err != nil && !cmd.Flags().Changed("store") && useInstalledConfig(cmd) {
			cmd.PrintErrln("using the configuration", file())
		}
		if file() == "" || cmd.Flags().Changed("store") {
			return *store, nil
		}
		cfg, err := config.Peek(file(), "store")
		if err != nil {
			return "", err
		}
		return cfg.Store, nil
	}
}

// onStore completes a command whose first step is to find a store and its keys.
func onStore(cmd *cobra.Command, do func(access offline.Access, out io.Writer, store string) error) *cobra.Command {
	store, access := storeFlags(cmd), accessFlags(cmd)
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		dir, err := store()
		if err != nil {
			return err
		}
		return access(func(a offline.Access) error { return do(a, cmd.OutOrStdout(), dir) })
	}
	return cmd
}

// completeDirectories makes a shell complete operands that are directories.
func completeDirectories(*cobra.Command, []string, string) ([]string, cobra.ShellCompDirective) {
	return nil, cobra.ShellCompDirectiveFilterDirs
}

// confirmFlag adds --yes. The function that it returns prints the risk of the command and, without
// that flag, asks for "yes" on the terminal.
func confirmFlag(cmd *cobra.Command) func(risk string) bool {
	yes := cmd.Flags().Bool("yes", false, "do not ask for confirmation")
	return func(risk string) bool {
		fmt.Fprintln(cmd.OutOrStdout(), risk)
		if *yes {
			return true
		}
		fmt.Fprint(cmd.OutOrStdout(), `Type "yes" to continue: `)
		var answer string
		if _, err := fmt.Fscanln(cmd.InOrStdin(), &answer); err != nil && !errors.Is(err, io.EOF) {
			return false
		}
		return answer == "yes"
	}
}
