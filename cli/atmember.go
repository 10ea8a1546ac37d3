package cli

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"holdfast/cli/internal/deploy/remote"
	"holdfast/cli/internal/site"
	"holdfast/node"
	"holdfast/node/config"
)

// alsoInSite lets a command and its subcommands run at a member, in the directory of a site to which no local node belongs.
func alsoInSite(cmd *cobra.Command, needsRoot func() bool) *cobra.Command {
	for _, sub := range cmd.Commands() {
		alsoInSite(sub, needsRoot)
	}
	run := cmd.RunE
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		members, err := membersInsteadOfLocalNode(cmd)
		if err != nil {
			return runError{err}
		}
		if len(members) == 0 {
			return run(cmd, args)
		}
		search := memberSearch{asJSON: true, needsThisRelease: true}
		found, err := search.find(cmd, members)
		if errors.Is(err, errNoMember) {
			err = fmt.Errorf(`%w; if ssh needs another account or address, write a line such as n1 = "pi@10.0.0.1" into %s`, err, site.SSHFile)
		}
		if err != nil {
			return runError{err}
		}
		address, err := search.monitorOf(found.member)
		if err == nil {
			err = cmd.Flags().Set("monitor", address)
		}
		switch {
		case err != nil:
			return runError{err}
		case search.isHere(found.member):
			return run(cmd, args)
		}
		command := search.command(found.member, cmd.OutOrStdout())
		command.AsRoot, command.Zone = needsRoot(), localZone()
		return runAtMember(cmd, args, found.member.Name, command)
	}
	return cmd
}

func always() bool { return true }

// membersInsteadOfLocalNode returns nil unless the command names no node, and runs in the directory of a site to which no local node belongs.
func membersInsteadOfLocalNode(cmd *cobra.Command) ([]site.Member, error) {
	if cmd.Flags().Changed("monitor") || cmd.Flag("config").Value.String() != "" {
		return nil, nil
	}
	s, err := site.Find(".")
	if err != nil { // the local node may belong to another site
		return nil, fmt.Errorf("%w\nthe command needs the members of this site, so correct that, or name a node with --monitor", err)
	}
	if s == nil {
		return nil, nil
	}
	running, _ := config.RunningMonitor("")
	var status bytes.Buffer
	err = node.PrintStatus(&status, cmp.Or(running, config.DefaultMonitor), true)
	if errors.Is(err, syscall.ECONNREFUSED) || (err == nil && isOfAnotherSite(status.Bytes(), s)) {
		return s.Members, nil
	}
	return nil, nil
}

// isOfAnotherSite takes the status of the local node. Two sites may have the same names, so the member must be on this machine too.
func isOfAnotherSite(status []byte, s *site.Site) bool {
	var local nodeIdentity
	_ = json.Unmarshal(status, &local) // another program is no member either
	isLocal := func(m site.Member) bool { return m.Name == local.Name && m.IsHere() }
	return local.Cluster != s.Cluster || !slices.ContainsFunc(s.Members, isLocal)
}

// runAtMember runs a command line once. It may have changed something, so it is never tried again.
func runAtMember(cmd *cobra.Command, args []string, member string, command remote.Command) error {
	words := strings.Fields(cmd.CommandPath())[1:]
	cmd.Flags().Visit(func(flag *pflag.Flag) { words = append(words, "--"+flag.Name+"="+flag.Value.String()) })
	if cmd.Flag("yes") != nil {
		command.In = cmd.InOrStdin()
	}
	isEndless := cmd.Flags().Changed("watch") || cmd.Flags().Changed("follow")
	// With a terminal, Ctrl-C also ends the command on the machine.
	command.OnTerminal = isTerminal(command.Out) && isEndless
	command.Errors = cmd.ErrOrStderr()
	err := command.Run(cmd.Context(), slices.Concat(words, []string{"--"}, args)...)
	_, isLost := errors.AsType[*remote.UnreachableError](err)
	if isLost && isEndless {
		return runError{fmt.Errorf("%s has gone away; run the command again to go on at a member that is up", member)}
	}
	if isLost {
		return runError{fmt.Errorf("the connection to %s has ended, so it is unknown whether the command has run there", member)}
	}
	if remote.HasExitCode(err, exitUsage) {
		return usagef("%s has refused the command line", member)
	}
	if err != nil {
		return runError{fmt.Errorf("the command has failed at %s", member)}
	}
	return nil
}

// untilCtrlC returns the context of an endless command that may run at a member. It leaves the other signals fatal. A machine that
// shuts down sends those, and the workstation must not take that for a success.
func untilCtrlC(parent context.Context) (context.Context, context.CancelFunc) {
	ctx, stop := signal.NotifyContext(parent, os.Interrupt)
	context.AfterFunc(ctx, stop) // a second Ctrl-C ends a command that hangs
	return ctx, stop
}

// localZone returns a name for the time zone of this machine. For a zone without a name, it is that of the present offset.
func localZone() string {
	link, _ := os.Readlink("/etc/localtime") // it may be a copy
	_, linked, _ := strings.Cut(link, "zoneinfo/")
	name := cmp.Or(strings.TrimPrefix(os.Getenv("TZ"), ":"), linked)
	if _, err := time.LoadLocation(name); err == nil && name != "" {
		return name
	}
	_, seconds := time.Now().Zone()
	return fmt.Sprintf("Etc/GMT%+d", -seconds/3600)
}
