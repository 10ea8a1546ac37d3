package remote

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"os/exec"
	"slices"
	"strings"
	"time"
)

// Tunnel is the way to one machine through its site's uplink.
type Tunnel struct {
	Program, Hub string // absolute paths of holdfast and of the hub's directory
	Site, Member string
	KnownHosts   string // the absolute path of a file that counts beside those of ssh
	// Timeout is how long the session tries to connect again before a trial. Lost reports each lost connection.
	Timeout time.Duration
	Lost    func(error)
}

// HostKeyAlias returns the name under which ssh knows a machine behind an uplink. Many sites have the same addresses.
func HostKeyAlias(site, member string) string { return strings.ToLower(member + "." + site) }

// options come before commonOptions, because ssh uses the first value of each.
func (t Tunnel) options() (arguments []string) {
	proxy := []string{quote(t.Program), "tunnel", "--via", quote(t.Hub), "--", quote(t.Site), quote(t.Member)}
	for _, option := range []string{
		"ProxyCommand=" + strings.ReplaceAll(strings.Join(proxy, " "), "%", "%%"),
		"ProxyUseFdpass=no",
		// Whoever has the hub can respond in place of the machine. So only a known key counts, and it gets nothing to use elsewhere.
		"HostKeyAlias=" + HostKeyAlias(t.Site, t.Member),
		`GlobalKnownHostsFile="` + strings.NewReplacer(`\`, `\\`, `"`, `\"`).Replace(t.KnownHosts) + `" /etc/ssh/ssh_known_hosts`,
		"StrictHostKeyChecking=yes", "VerifyHostKeyDNS=no", "NoHostAuthenticationForLocalhost=no", "UpdateHostKeys=no",
		"ForwardAgent=no", "ForwardX11=no",
		// Each look at a node repeats most of the last status.
		"Compression=yes",
		// A probe shows soon that the tunnel has ended, but its response may wait behind the site's copies.
		"ConnectTimeout=60", "ServerAliveInterval=5", "ServerAliveCountMax=24",
	} {
		arguments = append(arguments, "-o", option)
	}
	return arguments
}

// ConnectThrough is Connect through a tunnel. The host only selects the settings in the operator's configuration of ssh.
func ConnectThrough(ctx context.Context, user, host string, t Tunnel, sshOptions ...string) (*Session, error) {
	alias := HostKeyAlias(t.Site, t.Member)
	if !word.MatchString(alias) {
		return nil, fmt.Errorf("ssh cannot know a machine by the name %q; rename the member", alias)
	}
	s := &Session{options: append(t.options(), sshOptions...), trial: Trial{Timeout: t.Timeout, Lost: t.Lost}}
	err := s.open(ctx, user, host)
	if err == nil {
		return s, nil
	}
	return nil, t.explain(err)
}

// explain completes the error of a connection. The tunnel may be nil.
func (t *Tunnel) explain(err error) error {
	unreachable, ok := errors.AsType[*UnreachableError](err)
	if !ok || t == nil {
		return err
	}
	unreachable.Offline = strings.Contains(unreachable.Reason, "is offline")
	if strings.Contains(unreachable.Reason, wrongHostKey) {
		unreachable.Reason += fmt.Sprintf("\ndeploy once without --via, or get the machine's key from a source that you trust, and add the line `%s TYPE KEY` to %s",
			HostKeyAlias(t.Site, t.Member), t.KnownHosts)
	}
	return err
}

const wrongHostKey = "Host key verification failed"

// IsRefusal reports whether the reason of an UnreachableError is a host key or a login, which no waiting mends.
func IsRefusal(reason string) bool {
	return strings.Contains(reason, wrongHostKey) || strings.Contains(reason, "Permission denied (")
}

// Probe logs in over a new connection. The session's own connection may outlive a change that prevents the next one.
func (s *Session) Probe(ctx context.Context) error {
	cmd := exec.CommandContext(ctx, "ssh", slices.Concat([]string{"-T", "-S", "none"}, s.options, s.destination, []string{"true"})...)
	var complaints bytes.Buffer
	cmd.Stderr, cmd.WaitDelay = &complaints, exitTimeout
	if err := cmd.Run(); err != nil {
		return cmp.Or(ctx.Err(), failure(err, &complaints))
	}
	return nil
}
