package deploy

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"holdfast/cli/internal/deploy/plan"
)

// What a site must show after its nodes serve with a change, and before that change counts as a success.

// soakInterval is the pause between two looks at a site that must stay healthy.
const soakInterval = 5 * time.Second

// prove returns nil if the site survives its next boot, and if the next deployment can reach it.
func (r *rollout) prove(ctx context.Context, isHealthy bool) (err error) {
	if isHealthy { // otherwise no other site follows
		err = r.soak(ctx)
	}
	if err == nil && r.data == nil { // a restore must end first, or a broken archive would keep the nodes from starting
		err = r.awaitArchives(ctx)
	}
	if err == nil {
		err = r.awaitTunnel(ctx)
	}
	return err
}

// soak fails unless the nodes of a healthy site keep their processes for the soak time, and are healthy at its end.
func (r *rollout) soak(ctx context.Context) error {
	if r.soakTime == 0 || r.plan.Empty() {
		return nil
	}
	fmt.Fprintf(r.out, "watching it for %v before other sites begin (--soak)\n", r.soakTime)
	first, err := r.services(ctx)
	if err != nil {
		return err
	}
	for began := time.Now(); time.Since(began) < r.soakTime; {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-time.After(min(soakInterval, r.soakTime)):
		}
		now, err := r.services(ctx)
		if err != nil {
			return err
		}
		for _, c := range r.staying() {
			if name := c.Member.Name; now[name].PID != first[name].PID {
				ended := fmt.Errorf("the node has ended %v after the site was healthy", time.Since(began).Round(time.Second))
				return on(c.Member, r.withJournal(ctx, c, ended))
			}
		}
	}
	return r.awaitHealth(ctx)
}

// awaitArchives waits for the first write of each archive. It notes an archive that was broken before the change.
func (r *rollout) awaitArchives(ctx context.Context) error {
	hasArchive := func(c *plan.Change) bool { return c.Member.Config.ArchiveDir+c.Member.Config.ArchiveURL != "" }
	if !slices.ContainsFunc(r.plan.Changes, hasArchive) {
		return nil
	}
	return r.awaitNodes(ctx, r.served(), func(served []string, services plan.Services) (awaited string) {
		if reason := plan.NotServing(served, services); reason != "" { // a node that does not serve shows no archive
			return reason
		}
		awaited, r.brokenArchive = r.plan.UnwrittenArchives(services)
		return awaited
	})
}

// settleTime is how long a status may show a problem that has ended. A node samples its state each second, and the other
// members get the sample with its next report.
const settleTime = 5 * time.Second

// printSummary ends a deployment that has made the site healthy. Each reload and restart raises warnings for a moment, so it
// gives the problems time to end. The change is confirmed, so a failed look fails nothing.
func (r *rollout) printSummary(ctx context.Context) {
	if r.healthy == nil {
		return
	}
	staying := names(r.staying())
	hasProblems := func(name string) bool { return len(r.healthy[name].Status.Problems) > 0 }
	for began := time.Now(); ctx.Err() == nil; time.Sleep(pollPause(began)) {
		services, err := r.services(ctx)
		if err == nil && plan.Unhealthy(staying, services) == "" {
			r.healthy = services
		}
		if r.plan.Empty() || !slices.ContainsFunc(staying, hasProblems) || time.Since(began) >= settleTime {
			break
		}
	}
	fmt.Fprint(r.out, r.plan.Summary(r.healthy))
}

// unhealthyError means that the machines have the files, and that the site keeps a fault which it had before.
type unhealthyError struct{ error }

// oldFaults returns an error for the directories and the archive that no change has broken, or nil. brokenArchive may be "".
func oldFaults(p *plan.Plan, brokenArchive string) error {
	faults := p.ExistingLosses()
	if len(faults) > 0 {
		faults = append(faults, "that was so before this run too; correct /etc/fstab, or choose another directory")
	}
	if brokenArchive != "" {
		faults = append(faults, brokenArchive, "that archive did not work before this run either; repair it, or remove it from the files")
	}
	if len(faults) == 0 {
		return nil
	}
	return unhealthyError{errors.New(strings.Join(faults, "\n"))}
}
