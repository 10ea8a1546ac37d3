package cli

import (
	"context"
	"encoding/json"
	"errors"
	"io"

	"github.com/spf13/cobra"

	"holdfast/cli/internal/deploy"
)

// manySites has the flags of a deployment to several sites.
type manySites struct {
	parallel int
	asJSON   bool
}

func manySitesFlags(cmd *cobra.Command) *manySites {
	var m manySites
	cmd.Args, cmd.ValidArgsFunction = cobra.ArbitraryArgs, completeDirectories
	cmd.Flags().IntVar(&m.parallel, "parallel", 8, "after the first site, deploy up to this `NUMBER` of sites at a time")
	cmd.Flags().BoolVar(&m.asJSON, "json", false, "print the result of each site as JSON, and everything else on stderr")
	return &m
}

// applies reports whether the command ends with a list of sites. With --json it does so also for one site.
func (m *manySites) applies(directories []string) bool { return len(directories) > 1 || m.asJSON }

// check refuses the flags that contradict the operands.
func (m *manySites) check(cmd *cobra.Command, directories []string) error {
	switch {
	case m.parallel < 1:
		return usagef("--parallel %d: must be at least 1", m.parallel)
	case len(directories) > 0 && cmd.Flags().Changed("dir"):
		return usagef("unexpected argument %q; name the directories either with --dir or as arguments", directories[0])
	}
	for _, name := range []string{"fetch", "restore"} {
		if m.applies(directories) && cmd.Flags().Changed(name) {
			return usagef("--%s works on one directory, and without --json", name)
		}
	}
	return nil
}

func (m *manySites) run(ctx context.Context, cmd *cobra.Command, options deploy.Options, directories []string) error {
	if len(directories) == 0 {
		directories = []string{options.Directory}
	}
	out := cmd.OutOrStdout()
	if m.asJSON {
		options.Out = cmd.ErrOrStderr()
		cmd.SetOut(options.Out) // for the question
	}
	results, err := deploy.RunMany(ctx, options, directories, m.parallel)
	if results == nil {
		return err
	}
	if !m.asJSON {
		_, unwritten := io.WriteString(out, "\n"+results.String())
		return errors.Join(err, unwritten)
	}
	encoder := json.NewEncoder(out)
	encoder.SetIndent("", "  ")
	return errors.Join(err, encoder.Encode(results))
}
