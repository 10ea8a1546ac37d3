package deploy

import (
	"context"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"

	"holdfast/cli/internal/deploy/plan"
	"holdfast/cli/internal/deploy/remote"
	"holdfast/internal/host/printable"
)

// The two visits of a campaign to one site: the preview before the question, and the site's turn.

// preview is what a campaign keeps of a site's first plan.
type preview struct {
	effects    []plan.Effect
	mayGoFirst bool // the site is healthy, and the plan changes its machines
	upgrades   bool // a machine gets a new program
	// novelties are those of the plan at the site's turn, once that has been carried out.
	novelties []string
	// brief is the same for sites with equal plans, and notes are the lines that it leaves out. It is "" for a plan that
	// destroys something, which the summary shows by itself.
	brief string
	notes []string
}

func (c *campaign) preview(ctx context.Context, t *target) {
	var printed strings.Builder
	d, err := c.planFor(ctx, t, &terminal{out: &printed}, true)
	if err == nil {
		defer d.machines.close()
		err = d.unreached()
	}
	if err == nil {
		t.Plan = printable.Text(printed.String() + d.String())
		err = d.objection()
	} else {
		t.Plan = strings.TrimSpace(printed.String())
	}
	switch {
	case ctx.Err() != nil:
	case isLost(err):
		t.end(Offline, err)
	case err != nil:
		t.end(Refused, err)
	case d.settled():
		t.endSettled(d)
	default:
		_, trouble := d.trouble()
		t.Outcome, t.effects, t.mayGoFirst = Planned, d.effects(), trouble == nil && !d.plan.Empty()
		t.upgrades, t.novelties = slices.ContainsFunc(d.plan.Changes, (*plan.Change).NewProgram), d.plan.Novelties()
		if !d.destroys() {
			t.brief, t.notes = d.brief(), slices.Collect(strings.Lines(printed.String()+d.notes))
		}
	}
}

func isLost(err error) bool {
	return errors.As(err, new(*offlineError)) || errors.As(err, new(*remote.UnreachableError))
}

var errStopped = errors.New("another site has failed")

// exceedsError names the effects of a plan that the operator has not confirmed.
type exceedsError []string

func (e exceedsError) Error() string {
	return "nothing was changed, because its plan now does more than was confirmed: " + strings.Join(e, ", ")
}

// deploy is a site's turn.
func (c *campaign) deploy(ctx context.Context, t *target) {
	begun, err := c.tryDeploy(ctx, t)
	switch {
	case err == nil:
	case errors.As(err, new(incompleteError)):
		t.end(Partial, err)
	case errors.As(err, new(unhealthyError)):
		t.end(Unhealthy, err)
	case ctx.Err() != nil && begun:
		t.end(Interrupted, errors.New("unless you run the command again, its machines take an unconfirmed change back by themselves"))
	case ctx.Err() != nil, errors.Is(err, errStopped):
		t.end(NotStarted, nil)
	case errors.As(err, new(exceedsError)):
		t.end(PlanChanged, err)
	case errors.As(err, new(noLoginError)), isBlocked(err):
		t.end(Refused, err)
	case isLost(err) && !begun: // later, the change may be the cause
		t.end(Offline, err)
	default:
		c.failed.Store(true)
		t.end(Failed, err)
	}
}

// tryDeploy reports whether it has begun to change the machines. It sets the outcome unless it returns an error.
func (c *campaign) tryDeploy(ctx context.Context, t *target) (begun bool, err error) {
	d, err := c.planFor(ctx, t, c.outputOf(t), false)
	if err != nil {
		return false, err
	}
	defer d.machines.close()
	allowed := func() error {
		if beyond := plan.Beyond(d.effects(), t.effects); len(beyond) > 0 {
			return exceedsError(beyond)
		}
		if c.failed.Load() {
			return errStopped
		}
		return nil
	}
	if err := d.unreached(); err != nil {
		return false, err
	}
	if err := d.objection(); err != nil {
		return false, err
	}
	if d.settled() {
		t.endSettled(d)
		return false, nil
	}
	if err := allowed(); err != nil {
		return false, err
	}
	// The upload of a release may take an hour, and that release may foresee other losses.
	d.lastCheck = func() error {
		err := allowed()
		begun = err == nil
		return err
	}
	d.soakTime = t.soakTime
	d.failing = func() { c.failed.Store(true) }
	err = d.carryOut(ctx)
	if err == nil {
		t.Outcome, t.Deployment, t.novelties = Deployed, d.id(), d.plan.Novelties()
	}
	return begun, err
}

func (t *target) end(outcome Outcome, cause error) {
	t.Outcome, t.Detail = outcome, ""
	if cause != nil {
		t.Detail = printable.Text(cause.Error())
	}
}

// endSettled ends a site that needs no turn. Its directory learns of the machines as it would in a deployment.
func (t *target) endSettled(d *deployment) {
	t.Deployment = d.id()
	t.end(d.trouble())
	if d.options.DryRun {
		return
	}
	errs := []error{d.dir.recordHostKeys(d.plan.Changes)}
	for _, c := range d.plan.Changes {
		errs = append(errs, d.dir.remember(c.Member, c.Finished()))
	}
	if err := errors.Join(errs...); err != nil {
		t.end(Refused, err)
	}
}

// noLoginError means that no machine was reached, for a reason that needs the operator, such as an unknown host key.
type noLoginError struct{ error }

// unreached returns an error if no machine was reached.
func (d *deployment) unreached() error {
	if len(d.plan.Changes) > 0 {
		return nil
	}
	for _, a := range d.plan.Absent {
		if d.options.Via != "" || remote.IsRefusal(a.Reason) { // a tunnel to an offline site has failed in observe
			return noLoginError{on(a.Member, errors.New(a.Reason))}
		}
	}
	first := d.plan.Absent[0]
	return on(first.Member, &remote.UnreachableError{Reason: first.Reason})
}

// settled reports whether the reachable machines need nothing, not even a record or a confirmation.
func (d *deployment) settled() bool {
	return d.empty() && !d.plan.NeedsID(d.dir.history) && !slices.ContainsFunc(d.plan.Changes, (*plan.Change).NeedsTrial)
}

// trouble returns what was wrong with the site when it was observed, with the outcome that this gives a settled site.
func (d *deployment) trouble() (Outcome, error) {
	if err := absence(d.plan); err != nil {
		return Partial, err
	}
	var staying []string
	for _, c := range d.plan.Changes {
		if !c.Member.Leaving {
			staying = append(staying, c.Member.Name)
		}
	}
	if reason := plan.Unhealthy(staying, d.plan.Observed()); reason != "" {
		return Unhealthy, errors.New(reason)
	}
	_, broken := d.plan.UnwrittenArchives(d.plan.Observed())
	if err := oldFaults(d.plan, broken); err != nil {
		return Unhealthy, err
	}
	if err := plan.Unapplied(d.plan.Outlook.Report); err != nil {
		return Unhealthy, err
	}
	return UpToDate, nil
}

// id returns the deployment that the machines have after the plan.
func (d *deployment) id() (newest string) {
	for _, c := range d.plan.Changes {
		newest = max(newest, c.Finished().ID())
	}
	return newest
}

func (d *deployment) effects() []plan.Effect {
	generated := func(file string) bool { return len(d.dir.steps) > 0 && !slices.Contains(shownKinds, path.Ext(file)) }
	effects := d.plan.Effects(d.dir.history, generated)
	for _, step := range d.dir.steps {
		effects = append(effects, plan.Effect{Text: step.Text})
	}
	return effects
}

// destroys reports whether the plan loses messages, edits, sites, another directory's deployment or the chance of a restore.
func (d *deployment) destroys() bool {
	unknown := func(c *plan.Change) bool { return !d.dir.history.Knows(c.Member, c.Machine) }
	return len(d.plan.Outlook.Losses)+len(d.plan.Edits)+len(d.cutOff) > 0 || d.plan.StartsEmpty() || slices.ContainsFunc(d.plan.Changes, unknown)
}

// brief returns the plan without what only tells one site from another.
func (d *deployment) brief() string {
	text := d.dir.describeSteps() + d.plan.Brief()
	if d.empty() {
		text += "Only the machines' records change.\n"
	}
	return strings.ReplaceAll(text, fmt.Sprintf(" %s/", d.dir.site.Dir), " DIR/")
}
