package cli

import (
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"

	"holdfast/node"
	"holdfast/node/config"
)

// maxProfile is well below the time that the monitor allows for a response.
const maxProfile = time.Minute

func reportCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "report --file FILE",
		Short: "Write a .tar.gz for a bug report, without messages or secrets",
		Long: `Write a .tar.gz with a node's status, events, metrics, profiles and versions, facts
about its machine, a list of its store's files, and its configuration without secrets.
The file holds no messages and no log. Run the command on the node's machine,
as root or as the node's account. It overwrites nothing.

If the node is down, the file has the rest, and the command names the missing
parts. Without --config and --monitor, it uses /etc/holdfast/holdfast.toml if
that exists.`,
		Example: `  sudo holdfast report --file report.tar.gz`,
	}
	monitor := monitorFlags(cmd)
	configuration := configFlag(cmd, "")
	cmd.Flags().Lookup("config").Usage = "the node's configuration `FILE`"
	file := cmd.Flags().String("file", "", "the `FILE` to write; - is standard output")
	profile := cmd.Flags().Duration("profile", 5*time.Second, "the `DURATION` of the CPU profile; 0 leaves it out")
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		switch {
		case *file == "":
			return usagef("--file FILE is missing")
		case *file == "-" && isTerminal(cmd.OutOrStdout()):
			return usagef("standard output is a terminal, and a report is binary; redirect the output, or name a file")
		case *profile != 0 && (*profile < time.Second || *profile > maxProfile):
			return usagef("--profile %s: must be from 1s to %s, or 0", *profile, maxProfile)
		}
		if !cmd.Flags().Changed("monitor") {
			useInstalledConfig(cmd)
		}
		address, err := monitor()
		if _, invalid := errors.AsType[config.Errors](err); invalid {
			address = config.DefaultMonitor // a broken file is a reason for a report
			cmd.PrintErrf("the configuration has a problem, so the monitor is assumed at %s; --monitor names another\n", address)
		} else if err != nil {
			return err
		}
		ctx, stop := untilSignal(cmd.Context())
		defer stop()
		write := func(w io.Writer) error {
			missing, err := node.WriteReport(ctx, w, address, configuration(), *profile)
			for _, line := range missing {
				cmd.PrintErrln("missing", line)
			}
			return err
		}
		if *file == "-" {
			return write(cmd.OutOrStdout())
		}
		if err = writeAtomically(*file, write); err == nil {
			fmt.Fprintln(cmd.OutOrStdout(), "wrote", *file)
		}
		return err
	}
	return cmd
}
