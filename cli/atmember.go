package cli

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"
	"syscall"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"holdfast/cli/internal/deploy/remote"
	"holdfast/cli/internal/site"
	"holdfast/node"
	"holdfast/node/config"
)

var errNoMember = errors.New("no member of the site has responded")

// memberSearch finds a member of a site that responds. A monitor listens on loopback, so the members on other machines are
// asked through ssh.
type memberSearch struct {
	user string // for ssh
	// tunnels lead to the members, by name. The map is empty for direct ssh.
	tunnels map[string]*remote.Tunnel
	asJSON  bool
}

// memberStatus is a member's response, or the reason why it has none.
type memberStatus struct {
	member site.Member
	text   []byte
	err    error
}

func (s memberSearch) isHere(m site.Member) bool { return len(s.tunnels) == 0 && m.IsHere() }

func (s memberSearch) command(m site.Member, out io.Writer) remote.Command {
	return remote.Command{User: s.user, Host: m.Destination(), Tunnel: s.tunnels[m.Name], Out: out}
}

// monitorOf returns the address of a member's monitor, on the member's machine.
func (s memberSearch) monitorOf(m site.Member) (string, error) {
	if running, found := config.RunningMonitor(m.ConfigFile()); found && s.isHere(m) {
		return running, nil
	}
	listen, err := m.Monitor()
	if err != nil {
		return "", err
	}
	address, err := localAddress(listen, "monitor.listen", "--monitor")
	if err != nil {
		return "", fmt.Errorf("%s: %w", m.ConfigFile(), err)
	}
	return address, nil
}

func (s memberSearch) ask(ctx context.Context, m site.Member, neverAsks bool) memberStatus {
	var text bytes.Buffer
	address, err := s.monitorOf(m)
	switch {
	case err != nil:
	case s.isHere(m):
		err = node.PrintStatus(&text, address, s.asJSON)
	default:
		command := s.command(m, &text)
		command.NeverAsks = neverAsks
		err = command.Run(ctx, "status", "--monitor", address, fmt.Sprint("--json=", s.asJSON))
	}
	return memberStatus{m, text.Bytes(), err}
}

// first returns the first response, or nil, and the failures before it. A member on this machine comes before the others.
// Those are asked at once, because a dead machine takes long to fail.
func (s memberSearch) first(ctx context.Context, members []site.Member) (found *memberStatus, failures []memberStatus) {
	var asking sync.WaitGroup
	defer asking.Wait() // no ssh outlasts this process
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var elsewhere []site.Member
	for _, m := range members {
		if !s.isHere(m) {
			elsewhere = append(elsewhere, m)
		} else if status := s.ask(ctx, m, true); status.err == nil {
			return &status, failures
		} else {
			failures = append(failures, status)
		}
	}
	responses := make(chan memberStatus, len(elsewhere))
	for _, m := range elsewhere {
		asking.Go(func() { responses <- s.ask(ctx, m, true) })
	}
	for range elsewhere {
		status := <-responses
		if status.err == nil {
			return &status, failures
		}
		failures = append(failures, status)
		if unreachable, ok := errors.AsType[*remote.UnreachableError](status.err); ok && unreachable.Offline {
			return nil, failures // the other members are behind the same uplinks
		}
	}
	slices.SortFunc(failures, func(a, b memberStatus) int { return cmp.Compare(a.member.Name, b.member.Name) })
	// ssh can ask its questions on the terminal for only one machine at a time.
	for i, failure := range failures {
		if unreachable, ok := errors.AsType[*remote.UnreachableError](failure.err); !ok || !unreachable.MayNeedAnswer() {
			continue
		}
		if failures[i] = s.ask(ctx, failure.member, false); failures[i].err == nil {
			return &failures[i], nil
		}
	}
	return nil, failures
}

// find is like first, but prints the failures.
func (s memberSearch) find(cmd *cobra.Command, members []site.Member) (*memberStatus, error) {
	found, failures := s.first(cmd.Context(), members)
	for _, f := range failures {
		cmd.PrintErrf("%s (%s): %v\n", f.member.Name, f.member.Host, f.err)
	}
	if found == nil {
		return nil, errNoMember
	}
	return found, nil
}

// alsoInSite lets a command and its subcommands run at a member, if they find no local node in a site's directory.
func alsoInSite(cmd *cobra.Command, needsRoot func() bool) *cobra.Command {
	for _, sub := range cmd.Commands() {
		alsoInSite(sub, needsRoot)
	}
	run := cmd.RunE
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		members := membersInsteadOfLocalNode(cmd)
		if len(members) == 0 {
			return run(cmd, args)
		}
		var search memberSearch
		found, err := search.find(cmd, members)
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
		command.AsRoot = needsRoot()
		return runAtMember(cmd, args, found.member.Name, command)
	}
	return cmd
}

func always() bool { return true }

// membersInsteadOfLocalNode returns nil unless the command names no node, finds none, and runs in a site's directory.
func membersInsteadOfLocalNode(cmd *cobra.Command) []site.Member {
	if cmd.Flags().Changed("monitor") || cmd.Flag("config").Value.String() != "" {
		return nil
	}
	s, _ := site.Find(".") // the command has not needed the directory, so its mistakes are for others to report
	if s == nil {
		return nil
	}
	running, _ := config.RunningMonitor("")
	if err := node.CheckHealth(cmp.Or(running, config.DefaultMonitor)); !errors.Is(err, syscall.ECONNREFUSED) {
		return nil
	}
	return s.Members
}

// runAtMember runs a command line once. It may have changed something, so it is never tried again.
func runAtMember(cmd *cobra.Command, args []string, member string, command remote.Command) error {
	words := strings.Fields(cmd.CommandPath())[1:]
	cmd.Flags().Visit(func(flag *pflag.Flag) { words = append(words, "--"+flag.Name+"="+flag.Value.String()) })
	if cmd.Flag("yes") != nil {
		command.In = cmd.InOrStdin()
	}
	// With a terminal, Ctrl-C also ends the command on the machine.
	command.OnTerminal = isTerminal(command.Out) && (cmd.Flags().Changed("watch") || cmd.Flags().Changed("follow"))
	command.Errors = cmd.ErrOrStderr()
	err := command.Run(cmd.Context(), slices.Concat(words, []string{"--"}, args)...)
	if _, isLost := errors.AsType[*remote.UnreachableError](err); isLost {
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
