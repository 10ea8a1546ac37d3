package cli

import (
	"errors"
	"fmt"
	"path/filepath"

	"github.com/spf13/cobra"

	"holdfast/internal/shell"
	"holdfast/node"
	"holdfast/wal"
)

// Exit codes. systemd restarts the node after every code but exitRefused.
const (
	exitFailed  = 1
	exitUsage   = 2
	exitRefused = 78 // this process must not run as it is configured; see node.ErrRefused
)

// The groups under which the help lists the commands.
var (
	groupSetup   = &cobra.Group{ID: "setup", Title: "Set up and run a node:"}
	groupRunning = &cobra.Group{ID: "running", Title: "Work with a running node:"}
	groupData    = &cobra.Group{ID: "data", Title: "Work with stores and data:"}
	groupOther   = &cobra.Group{ID: "other", Title: "Other commands:"}
)

type registration struct {
	group *cobra.Group
	build func() *cobra.Command
}

var registered []registration

// register adds a command. Call it from the init function of the command's file. A command without
// Args takes no operands. An error from its RunE gives exitFailed, unless the error is a usageError
// or wraps node.ErrRefused.
func register(group *cobra.Group, build func() *cobra.Command) {
	registered = append(registered, registration{group, build})
}

// usageError is an error in the command line that a command finds itself.
type usageError struct{ error }

func usagef(format string, args ...any) error { return usageError{fmt.Errorf(format, args...)} }

// runError marks an error that a command returned. Every other error is cobra's, about the usage.
type runError struct{ error }

func (e runError) Unwrap() error { return e.error }

// Main runs the command in args, which exclude the program's name, and returns the exit code. If
// version is empty, Main uses the release and the commit of this source.
func Main(version string, args []string) int {
	if version == "" {
		version = sourceVersion()
	}
	node.Version = version
	return execute(newRoot(version), args)
}

func execute(root *cobra.Command, args []string) int {
	if len(args) == 0 {
		root.PrintErr(root.UsageString())
		return exitUsage
	}
	root.SetArgs(respell(root, args))
	cmd, err := root.ExecuteC()
	if err == nil {
		return 0
	}
	if !errors.As(err, new(loggedError)) {
		root.PrintErrln(exitMessage(err, journaled()))
	}
	switch {
	case errors.Is(err, node.ErrRefused), errors.Is(err, wal.ErrKey):
		return exitRefused
	case errors.As(err, new(runError)) && !errors.As(err, new(usageError)):
		return exitFailed
	}
	root.PrintErrf("Run '%s --help' for usage.\n", cmd.CommandPath())
	return exitUsage
}

func newRoot(version string) *cobra.Command {
	root := &cobra.Command{
		Use:           "holdfast",
		Short:         "Holdfast keeps streams of messages on a few machines, for NATS and JetStream clients.",
		Version:       version,
		SilenceErrors: true,
		SilenceUsage:  true,
	}
	root.AddGroup(groupSetup, groupRunning, groupData, groupOther)
	for _, r := range registered {
		cmd := r.build()
		cmd.GroupID = r.group.ID
		prepare(cmd)
		root.AddCommand(cmd)
	}
	root.SetHelpCommandGroupID(groupOther.ID)
	root.SetCompletionCommandGroupID(groupOther.ID)
	root.InitDefaultHelpCmd()
	root.InitDefaultCompletionCmd()
	if completion, _, err := root.Find([]string{"completion"}); err == nil {
		completion.Use, completion.Short = "completion SHELL", "Print the completion script for a shell"
		completion.Long = "Print the completion script for bash, zsh, fish or powershell. The packages\ninstall the first three."
		completion.Example = "  source <(holdfast completion bash)"
	}
	if help, _, err := root.Find([]string{"help"}); err == nil {
		help.FParseErrWhitelist.UnknownFlags = true
	}
	return root
}

// prepare gives a command and its subcommands the behaviour that register describes.
func prepare(cmd *cobra.Command) {
	if cmd.Args == nil {
		cmd.Args, cmd.ValidArgsFunction = noOperands, cobra.NoFileCompletions
	}
	if run := cmd.RunE; run != nil {
		cmd.RunE = func(cmd *cobra.Command, args []string) error {
			if err := run(cmd, args); err != nil {
				return runError{err}
			}
			return nil
		}
	}
	for _, sub := range cmd.Commands() {
		prepare(sub)
	}
}

func noOperands(cmd *cobra.Command, args []string) error {
	if len(args) > 0 && filepath.Ext(args[0]) == ".toml" && cmd.Flags().Lookup("config") != nil {
		return fmt.Errorf("unexpected argument %q; write --config %s", args[0], shell.Path(args[0]))
	}
	if len(args) > 0 {
		return fmt.Errorf("unexpected argument %q", args[0])
	}
	return nil
}
