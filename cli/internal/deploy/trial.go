package deploy

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"holdfast/cli/internal/deploy/plan"
	"holdfast/cli/internal/deploy/remote"
)

// turnInterval separates the restarts of machines that take a change back by themselves. It covers a slow start.
const turnInterval = time.Minute

// arm makes a machine take back whatever follows, unless it gets the confirmation.
func (r *rollout) arm(ctx context.Context, c *plan.Change) error {
	trial := remote.Trial{ID: r.trialID, Final: r.plan.Final(), Timeout: r.timeout, Turn: r.turnOf(c)}
	trial.Lost = func(err error) { r.report(c, "connecting again after: %v", err) }
	return r.machines[c.Member.Name].Arm(ctx, c, trial)
}

func (r *rollout) turnOf(c *plan.Change) time.Duration {
	if len(c.Member.Config.Peers) == 0 {
		return 0
	}
	return turnInterval * time.Duration(1+slices.Index(r.plan.Changes, c))
}

// confirmLast gives a machine the confirmation that it missed in the last run.
func (r *rollout) confirmLast(ctx context.Context, c *plan.Change) error {
	if c.Machine.Trial.State != plan.Pending || !r.plan.MissedConfirmation(c) {
		return nil
	}
	return r.machines[c.Member.Name].Do(ctx, remote.Confirm)
}

func (r *rollout) confirm(ctx context.Context) error {
	err := r.everywhere(ctx, func(ctx context.Context, c *plan.Change) error {
		if !c.NeedsTrial() {
			return nil
		}
		return r.machines[c.Member.Name].Do(ctx, remote.Confirm)
	})
	if err != nil {
		return fmt.Errorf("%w\na machine that has missed the confirmation takes the change back by itself; run the command again to finish the deployment", err)
	}
	return nil
}

// blameless reports whether a change may stay although the site is not healthy. Otherwise one broken member would
// block every change. The site must have had a problem before, and each node that served must serve with the change.
func (r *rollout) blameless(ctx context.Context) bool {
	for _, c := range r.plan.Changes {
		if c.Machine.Trial.State == plan.Pending { // the problem may come from that change
			return false
		}
	}
	served := r.served()
	if len(served) == 0 || plan.Unhealthy(names(r.staying()), r.plan.Observed()) == "" {
		return false
	}
	now, err := r.services(ctx)
	return err == nil && plan.NotServing(names(served), now) == ""
}

// takeBack returns all machines to the old files after a failure, and returns the error for the operator.
func (r *rollout) takeBack(ctx context.Context, cause error) error {
	tried := slices.DeleteFunc(slices.Clone(r.plan.Changes), func(c *plan.Change) bool { return !c.NeedsTrial() })
	if ctx.Err() != nil || len(tried) == 0 {
		return cause
	}
	if isBlocked(cause) {
		fmt.Fprintln(r.out, "no node may restart; taking the deployment back")
	} else {
		r.failing()
		fmt.Fprintln(r.out, "the deployment has failed; taking it back")
	}
	needsRestart, problems := make([]bool, len(tried)), make([]error, len(tried))
	regained := make([]machine, len(tried))
	_ = concurrently(tried, func(i int, c *plan.Change) error {
		var err error
		regained[i], err = r.regain(ctx, c)
		if err == nil {
			needsRestart[i], err = r.takeBackOn(ctx, c, regained[i])
		}
		problems[i] = on(c.Member, err)
		return nil
	})
	var due, restarted []*plan.Change
	for i, c := range tried {
		switch {
		case problems[i] != nil:
		case needsRestart[i]:
			due = append(due, c)
		case regained[i] != r.machines[c.Member.Name] && c.Machine.Serves(): // it may have restarted by itself
			restarted = append(restarted, c)
		}
		wasAlone := regained[i] != r.machines[c.Member.Name]
		r.machines[c.Member.Name] = regained[i]
		if wasAlone && isLost(cause) { // its node may have failed, and have taken the uplink with it
			cause = r.withJournal(ctx, c, fmt.Errorf("%w\n%s was out of reach with the change", cause, c.Member))
		}
	}
	if err := errors.Join(append(problems, r.restartBack(ctx, due, restarted))...); err != nil {
		return fmt.Errorf("%v\nthe change was taken back, with these exceptions:\n%v%s", cause, err, r.whatStays(ctx))
	}
	return fmt.Errorf("%w\nthe change was taken back, and all machines have their old files%s", cause, r.whatStays(ctx))
}

// isBlocked reports whether a dead machine has prevented a restart, and the site has its old files. That says nothing
// about the change.
func isBlocked(err error) bool { return errors.As(err, new(*plan.Obstacle)) }

// takeBackOn returns one machine to its old files. It ends the trial unless the node needs a restart.
func (r *rollout) takeBackOn(ctx context.Context, c *plan.Change, m machine) (needsRestart bool, err error) {
	if m != r.machines[c.Member.Name] { // the machine has been on its own
		facts, err := m.Facts(ctx)
		switch {
		case err != nil:
			return false, leftToMachine(err)
		case facts.Trial.ID != r.trialID && facts.Trial.ID != c.Machine.Trial.ID:
			return false, errors.New("another deployment has been there meanwhile")
		case facts.Trial.ID == r.trialID && facts.Trial.State == plan.Kept:
			return false, remote.ErrKept
		}
		r.report(c, "is reachable again")
	}
	needsRestart, err = m.TakeBack(ctx)
	if errors.Is(err, remote.ErrKept) {
		return false, err
	}
	if err == nil && !needsRestart {
		err = m.Do(ctx, remote.Settle)
	}
	return needsRestart, leftToMachine(err)
}

func leftToMachine(err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("%w; it takes the change back by itself", err)
}

// restartBack restarts the nodes that have started with the new files, one at a time. It waits until they serve, and
// also those that have restarted already.
func (r *rollout) restartBack(ctx context.Context, due, restarted []*plan.Change) error {
	var problems []error
	for len(due) > 0 {
		var name string
		err := r.await(ctx, func() (string, error) {
			services, _ := r.services(ctx) // the other members know whether a lost machine's node serves
			var obstacle *plan.Obstacle
			name, obstacle = plan.NextRestartBack(names(due), services)
			return waitFor(obstacle)
		})
		if err != nil {
			return errors.Join(append(problems, fmt.Errorf("%w; the machines of %s restart their nodes by themselves", err, strings.Join(names(due), ", ")))...)
		}
		i := slices.Index(names(due), name)
		c := due[i]
		due = slices.Delete(due, i, i+1)
		r.report(c, "restarting with the old files")
		if err := r.do(ctx, c, remote.Settle); err != nil {
			problems = append(problems, on(c.Member, err))
		} else if c.Machine.Serves() {
			restarted = append(restarted, c)
		}
	}
	return errors.Join(append(problems, r.await(ctx, func() (string, error) {
		services, _ := r.services(ctx)
		reachable := slices.DeleteFunc(names(restarted), func(name string) bool { _, ok := services[name]; return !ok })
		return plan.NotServing(reachable, services), nil
	}))...)
}
