package cli

import (
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"holdfast/cli/internal/site"
)

func prepareCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "prepare",
		Short: "Write the directories and certificates that the members in site.toml need",
		Long: `Make the directory of a secure site follow the member list in site.toml, and check
every member's configuration. A new member gets its directory. A member gets a
new certificate if its own is missing, does not cover its address, or ends within
five years. The clients' contexts get the current addresses.

deploy does this itself. Run the command before you copy the files in another way.
It also repairs a directory that has lost its file modes on the way through scp,
zip or git. It connects to no machine.`,
		Example: `  holdfast prepare && scp site.toml nats.conf cluster.secret ca.pem n4/* root@n4:/etc/holdfast/`,
	}
	dir := cmd.Flags().String("dir", ".", "the site's `DIR`")
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		s, err := site.Open(*dir)
		if err != nil {
			return err
		}
		steps, err := s.Plan(time.Now())
		if err != nil {
			return err
		}
		for _, step := range steps {
			fmt.Fprintln(cmd.OutOrStdout(), step.Text)
		}
		if err := site.Perform(steps); err != nil {
			return err
		}
		s.Warn(cmd.OutOrStdout())
		return site.Explain(s.Dir, checkMembers(cmd.OutOrStdout(), s.Members))
	}
	return cmd
}
