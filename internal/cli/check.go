package cli

import (
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"holdfast/node"
	"holdfast/node/config"
)

func init() { register(groupSetup, checkCommand) }

func checkCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:     "check --config FILE",
		Short:   "Validate a configuration and the files that it names",
		Example: `  holdfast check -c /etc/holdfast/holdfast.toml`,
	}
	file := configFlag(cmd, "the configuration `FILE`")
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		if file() == "" {
			return errors.New("check: --config FILE is missing")
		}
		if _, err := config.Load(file(), config.Overrides{}, node.Check); err != nil {
			return err
		}
		fmt.Fprintln(cmd.OutOrStdout(), file(), "is valid")
		return nil
	}
	return cmd
}
