package cli

import (
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"strings"

	"holdfast/node"
	"holdfast/node/config"
)

func status(args []string) error {
	flags := flag.NewFlagSet("status", flag.ExitOnError)
	monitor := flags.String("monitor", config.DefaultMonitor, "`HOST:PORT` of the node's monitor")
	asJSON := flags.Bool("json", false, "print JSON")
	parse(flags, args, 0)
	return node.PrintStatus(os.Stdout, *monitor, *asJSON)
}

func found(args []string) error {
	flags := flag.NewFlagSet("found", flag.ExitOnError)
	without := flags.String("without", "", "comma-separated `NAMES` of the members that are permanently gone; omit it if all members are present")
	monitor := flags.String("monitor", config.DefaultMonitor, "`HOST:PORT` of the node's monitor")
	yes := flags.Bool("yes", false, "do not ask for confirmation")
	parse(flags, args, 0)
	return node.RequestFound(os.Stdout, *monitor, *without, confirmation(*yes))
}

func discard(args []string) error {
	flags := flag.NewFlagSet("discard", flag.ExitOnError)
	monitor := flags.String("monitor", config.DefaultMonitor, "`HOST:PORT` of the node's monitor")
	yes := flags.Bool("yes", false, "do not ask for confirmation")
	store := ""
	if len(args) > 0 && !strings.HasPrefix(args[0], "-") {
		store, args = args[0], args[1:]
	}
	parse(flags, args, 0)
	if store == "" {
		return errors.New("discard: the STORE argument is missing; `holdfast status` lists the stores")
	}
	return node.RequestDiscard(os.Stdout, *monitor, store, confirmation(*yes))
}

// confirmation returns a function that prints the risk of a command and asks for "yes" on the
// terminal, unless already is true.
func confirmation(already bool) func(risk string) bool {
	return func(risk string) bool {
		fmt.Println(risk)
		if already {
			return true
		}
		fmt.Print(`Type "yes" to continue: `)
		var answer string
		if _, err := fmt.Fscanln(os.Stdin, &answer); err != nil && !errors.Is(err, io.EOF) {
			return false
		}
		return answer == "yes"
	}
}
