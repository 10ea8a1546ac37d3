// Package cli is the holdfast command line: commands, flags, exit codes and the log handler.
//
// cli.go selects the command. run.go has the commands that take a configuration, monitor.go those
// that call a running node, and store.go those that work on stores and exports. journal.go formats
// the log for systemd. The package acts on the whole process: standard streams, signals and exit.
package cli

import (
	"errors"
	"flag"
	"fmt"
	"os"
	"runtime/debug"
	"strings"

	"holdfast/node"
	"holdfast/node/demo"
	"holdfast/node/offline"
)

const usage = `usage: holdfast COMMAND [flags]

  run      [--config FILE] [--store DIR] [--listen HOST:PORT] [--monitor HOST:PORT] [--debug]
           run a node; without a configuration, a durable one-node cluster on loopback
  check    --config FILE                 parse and validate a configuration
  status   [--monitor HOST:PORT] [--json] show the status of a running node and its cluster
  found    [--without NAMES] [--monitor HOST:PORT] [--yes]
           found a new lineage after a majority has lost its state, optionally without
           members that are permanently gone
  discard  STORE [--monitor HOST:PORT] [--yes]
           discard a quarantined store, or a store that an alarm names
  verify   [--store DIR]                 check every byte of a stopped node's store
  inspect  [--store DIR | --file FILE] [--export FILE [--stream NAME]]
           show the contents of a store, even a corrupt one; export its messages as JSON lines
  import   [--server URL] [--creds FILE] [--tlscert FILE --tlskey FILE] [--tlsca FILE]
           [--file FILE]... [--account NAME] [--stream NAME] [--add]
           publish exported messages to a cluster
  compact  [--store DIR]                 shrink the file of a stopped node's store
  demo     run three nodes in one process: publish, kill, wipe, recover, verify
  version  print the version
`

// Exit codes. systemd restarts the node after every code but exitRefused.
const (
	exitFailed  = 1
	exitUsage   = 2
	exitRefused = 78 // this process must not run as it is configured; see node.ErrRefused
)

// Main runs the command in args, which exclude the program's name, and returns the exit code. Bad
// flags and a command's -h end the process directly. If version is empty, Main uses the version
// that Go derived from git's tags and commits.
func Main(version string, args []string) int {
	if info, ok := debug.ReadBuildInfo(); ok && version == "" {
		version = info.Main.Version
	}
	node.Version = version
	if len(args) == 0 {
		fmt.Fprint(os.Stderr, usage)
		return exitUsage
	}
	commands := map[string]func([]string) error{
		"run": run, "check": check, "status": status, "found": found, "discard": discard,
		"inspect": inspect, "import": importExport,
		"verify": onStore("verify", offline.Verify), "compact": onStore("compact", offline.Compact),
		"demo":    func([]string) error { return demo.Run(os.Stdout) },
		"version": func([]string) error { fmt.Println(version); return nil },
	}
	command, known := commands[args[0]]
	if !known {
		if help := strings.TrimLeft(args[0], "-"); help == "help" || help == "h" {
			fmt.Print(usage)
			return 0
		}
		fmt.Fprintf(os.Stderr, "holdfast: unknown command %q\n%s", args[0], usage)
		return exitUsage
	}
	if err := command(args[1:]); err != nil {
		fmt.Fprintln(os.Stderr, exitMessage(err, journaled()))
		if errors.Is(err, node.ErrRefused) {
			return exitRefused
		}
		return exitFailed
	}
	return 0
}

// parse reads a command's flags. A bad flag or a wrong number of operands ends the process.
func parse(flags *flag.FlagSet, args []string, operands int) {
	flags.Parse(args)
	if flags.NArg() != operands {
		fmt.Fprintf(os.Stderr, "holdfast %s: unexpected or missing argument\n", flags.Name())
		flags.Usage()
		os.Exit(exitUsage)
	}
}
