package deploy

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"holdfast/cli/internal/deploy/plan"
	"holdfast/cli/internal/deploy/remote"
	"holdfast/cli/internal/site"
	"holdfast/internal/host/atomicfile"
)

// What a deployment through the site's uplink does in addition. delivery.go has the upload of the release.

// connectThroughUplink reaches the members of the directory through the hub.
func connectThroughUplink(options Options) connector {
	return func(ctx context.Context, destination string) (machine, error) {
		tunnel, err := tunnelTo(options, destination)
		if err != nil {
			return nil, err
		}
		return remote.ConnectThrough(ctx, options.User, destination, tunnel, options.forSSH()...)
	}
}

func tunnelTo(options Options, destination string) (t remote.Tunnel, err error) {
	s, err := site.Open(options.Directory)
	if err != nil {
		return t, fmt.Errorf("--via takes the names of the site and its members from the directory: %w", err)
	}
	i := slices.IndexFunc(s.Members, func(m site.Member) bool { return m.Destination() == destination })
	if i < 0 {
		return t, &remote.UnreachableError{Reason: "--via reaches only the members that the directory lists"}
	}
	t, err = Tunnel(options.Via, s, s.Members[i])
	t.Timeout = options.Timeout
	t.Lost = func(err error) { fmt.Fprintf(options.Out, "%s: connecting again after: %v\n", t.Member, err) }
	return t, err
}

// Tunnel returns the way to a member's machine through the hub that has the directory via.
func Tunnel(via string, s *site.Site, m site.Member) (remote.Tunnel, error) {
	t := remote.Tunnel{Site: nameAtHub(s), Member: m.Name}
	if t.Site == "" {
		return t, fmt.Errorf("%s has no [hub] table, so the site has no uplink; leave out --via", s.Dir)
	}
	var errs [3]error
	t.Program, errs[0] = os.Executable()
	t.Hub, errs[1] = filepath.Abs(via)
	t.KnownHosts, errs[2] = filepath.Abs(filepath.Join(s.Dir, site.KnownHostsFile))
	return t, errors.Join(errs[:]...)
}

// nameAtHub returns "" for a site without an invitation. A new member has no configuration yet.
func nameAtHub(s *site.Site) string {
	for _, m := range s.Members {
		cfg, err := peekConfig(m.Dir)
		if err == nil && cfg.Hub != nil {
			return cfg.Hub.Site
		}
	}
	return ""
}

const knownHostsTitle = "# The host keys that holdfast deploy --via accepts. Each deployment reads them from the machines.\n"

// recordHostKeys prepares the step from direct ssh to the tunnel, at which the machines have other names. The keys have
// come over connections that ssh has authenticated.
func (d *directory) recordHostKeys(changes []*plan.Change) error {
	path := filepath.Join(d.site.Dir, site.KnownHostsFile)
	old, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		old, err = []byte(knownHostsTitle), nil
	}
	if err != nil {
		return err
	}
	lines, changed := strings.Split(strings.TrimSpace(string(old)), "\n"), false
	for _, c := range changes {
		if c.Member.Config.Site == "" {
			continue
		}
		prefix := remote.HostKeyAlias(c.Member.Config.Site, c.Member.Name) + " "
		var wanted []string
		for _, key := range c.Machine.HostKeys {
			wanted = append(wanted, prefix+key)
		}
		if slices.ContainsFunc(wanted, func(line string) bool { return !slices.Contains(lines, line) }) {
			lines = slices.DeleteFunc(lines, func(line string) bool { return strings.HasPrefix(line, prefix) })
			lines, changed = append(lines, wanted...), true
		}
	}
	if !changed {
		return nil
	}
	return atomicfile.Write(path, []byte(strings.Join(lines, "\n")+"\n"), 0o644)
}

// lostUplink is plan.LostUplink for a deployment that depends on the uplink. With direct ssh, the hub may be down.
func (r *rollout) lostUplink(changes []*plan.Change, services plan.Services) string {
	if !r.plan.ThroughUplink {
		return ""
	}
	return plan.LostUplink(changes, services)
}

// awaitTunnel waits for the proof that the next deployment can reach the site: each node has its uplinks again, and each
// machine accepts a connection that begins after the change.
func (r *rollout) awaitTunnel(ctx context.Context) error {
	if !r.plan.ThroughUplink || !slices.ContainsFunc(r.plan.Changes, (*plan.Change).NeedsTrial) {
		return nil
	}
	return r.await(ctx, func() (string, error) {
		services, err := r.services(ctx)
		if err != nil {
			return "", err
		}
		if reason := plan.LostUplink(r.staying(), services); reason != "" {
			return reason, nil
		}
		err = concurrently(r.staying(), func(_ int, c *plan.Change) error { return on(c.Member, r.machines[c.Member.Name].Probe(ctx)) })
		if err != nil {
			return "the tunnel accepts no new connection: " + err.Error(), nil
		}
		return "", nil
	})
}

// returnPause is the time between two attempts to reach a machine that takes a change back by itself.
const returnPause = 2 * time.Second

// regain returns a working connection to a machine whose change has failed. If the change has broken the uplink, the
// machine is reachable again only once it has taken the change back. The old connection is returned with an error.
func (r *rollout) regain(ctx context.Context, c *plan.Change) (machine, error) {
	lost := r.machines[c.Member.Name]
	if !r.plan.ThroughUplink {
		return lost, nil
	}
	if _, err := lost.Service(ctx, nil); err == nil {
		return lost, nil
	}
	lost.Close()
	// The machine may notice the loss late, waits for the timeout, and then for up to two turns. It also needs time to start.
	limit := remote.SilenceTimeout + r.timeout + 2*r.turnOf(c) + turnInterval
	r.report(c, "waiting up to %v until it has taken the change back by itself, and its uplink has returned", limit)
	deadline := time.Now().Add(limit)
	for {
		m, err := r.connect(ctx, c.Member.Destination)
		if err == nil {
			return m, nil
		}
		if time.Now().After(deadline) {
			return lost, fmt.Errorf("it is still unreachable, so nothing shows that it has taken the change back: %w", err)
		}
		select {
		case <-ctx.Done():
			return lost, ctx.Err()
		case <-time.After(returnPause):
		}
	}
}
