package cli

import (
	"errors"
	"fmt"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"

	"holdfast/internal/host/shell"
	"holdfast/node"
	"holdfast/wal"
)

// Exit codes. systemd restarts the node after every code but exitRefused.
const (
	exitFailed  = 1
	exitUsage   = 2
	exitRefused = 78 // this process must not run as it is configured; see node.ErrRefused
)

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
	if isForOtherImage(args) {
		root.AddCommand(imageCommand(args))
		args = []string{imageCommandName}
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
		Short:         "Holdfast is a durable message broker for MQTT, NATS and JetStream clients.",
		Version:       version,
		SilenceErrors: true,
		SilenceUsage:  true,
	}
	addGroup := func(id, title string, commands ...*cobra.Command) {
		root.AddGroup(&cobra.Group{ID: id, Title: title})
		for _, cmd := range commands {
			cmd.GroupID = id
			root.AddCommand(cmd)
		}
	}
	addGroup("setup", "Set up and run a node:", authorityCommand(), checkCommand(), deployCommand(), initCommand(), prepareCommand(), runCommand(),
		inviteCommand(), userCommand())
	addGroup("running", "Work with a running node:",
		backupCommand(), bridgesCommand(), clientsCommand(), definitionsCommand(), discardCommand(), eventsCommand(), fleetCommand(), foundCommand(),
		healthCommand(), lossesCommand(), moveCommand(), reloadCommand(), reportCommand(), retainedCommand(), sessionsCommand(), statusCommand(),
		tunnelCommand(), upgradeCommand())
	addGroup("data", "Work with stores and data:",
		compactCommand(), importCommand(), inspectCommand(), migrateCommand(), renameCommand(), restoreCommand(), pruneCommand(), verifyCommand())
	addGroup("other", "Other commands:", demoCommand(), versionCommand())
	root.AddCommand(bundleCommand(), stepCommand())
	for _, cmd := range root.Commands() {
		prepare(cmd)
	}
	root.SetUsageFunc(withPlainSwitches(root.UsageFunc()))
	root.SetHelpCommandGroupID("other")
	root.SetCompletionCommandGroupID("other")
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

// withPlainSwitches prints a switch as --json. The flag library prints --json[=true|false].
func withPlainSwitches(usage func(*cobra.Command) error) func(*cobra.Command) error {
	return func(cmd *cobra.Command) error {
		const suffix = "[=true|false]"
		var text strings.Builder
		out := cmd.OutOrStderr()
		cmd.SetOut(&text)
		err := usage(cmd)
		cmd.SetOut(out)
		cmd.Print(strings.ReplaceAll(text.String(), suffix, strings.Repeat(" ", len(suffix))))
		return err
	}
}

// prepare gives a command the behaviour that all share. A command without Args takes no operands. An
// error from its RunE gives exitFailed, unless the error is a usageError or wraps node.ErrRefused.
func prepare(cmd *cobra.Command) {
	if cmd.Args == nil {
		cmd.Args, cmd.ValidArgsFunction = noOperands, cobra.NoFileCompletions
	}
	if run := cmd.RunE; run != nil {
		cmd.RunE = func(cmd *cobra.Command, args []string) error {
			if err := run(cmd, args); err != nil {
				return runError{adviseInSite(cmd, err)}
			}
			return nil
		}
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
