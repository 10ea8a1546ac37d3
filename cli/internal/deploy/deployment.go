package deploy

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"holdfast/cli/internal/deploy/plan"
)

// deployment is the checked plan of one site, with the connections that carry it out.
type deployment struct {
	options  Options
	releases []*plan.Release
	connect  connector
	dir      *directory
	machines machines
	observed []*plan.Machine // in the order of dir.members
	plan     *plan.Plan
	data     *Data       // of a restore, or nil
	notes    string      // of the checks on the machines
	cutOff   SiteReasons // the invited sites that may be unable to connect afterwards

	// lastCheck may forbid the first change of a machine. failing is called when a failed change is about to be taken
	// back, which may take long. Both do nothing unless the caller sets them.
	lastCheck func() error
	failing   func()
	// soakTime is how long the site must stay healthy before the change is confirmed.
	soakTime time.Duration
}

// makePlan changes neither the directory nor what a machine runs. Unless it fails, the caller closes the machines.
func makePlan(ctx context.Context, options Options, releases []*plan.Release, connect connector) (_ *deployment, err error) {
	dir, err := openDirectory(options.Directory)
	if err != nil {
		return nil, err
	}
	if options.Via != "" {
		if err := dir.site.CheckInvitation(options.Via); err != nil {
			return nil, err
		}
	}
	dir.site.Warn(options.Out)
	if options.KeepRelease {
		releases = nil
	}
	d := &deployment{options: options, releases: releases, connect: connect, dir: dir}
	d.lastCheck, d.failing = func() error { return nil }, func() {}
	defer func() {
		if err != nil {
			d.machines.close()
		}
	}()
	d.machines, d.observed, err = observe(ctx, dir.members, releases, connect)
	if err != nil {
		return nil, err
	}
	if err := dir.checkCertified(d.observed); err != nil {
		return nil, err
	}
	if err := d.compare(); err != nil {
		return nil, fmt.Errorf("nothing was changed:\n%s%w", dir.describeOutdated(d.observed), err)
	}
	if err := dir.checkLineage(d.plan, options); err != nil {
		return nil, err
	}
	if err := d.planRestore(ctx); err != nil {
		return nil, err
	}
	d.notes, err = stage(ctx, d.plan, d.machines)
	if err != nil {
		return nil, err
	}
	d.cutOff, err = d.findCutOff()
	if err != nil {
		return nil, err
	}
	return d, nil
}

// compare makes the plan from the directory and the observed machines.
func (d *deployment) compare() (err error) {
	d.plan, err = plan.New(d.dir.members, d.observed, d.releases)
	if err == nil && d.options.Via != "" {
		d.plan.UseUplink()
	}
	if err == nil && d.options.defersRelease {
		d.plan.DeferRelease()
	}
	return err
}

// String returns the plan for the operator.
func (d *deployment) String() string {
	return strings.TrimSuffix(d.dir.describeSteps()+d.plan.String()+d.notes+d.describeCutOff(), "\n")
}

// objection returns an error if the plan must not be carried out.
func (d *deployment) objection() error {
	err := cmp.Or(d.plan.CheckWayBack(), d.plan.Objection(d.options.AllowLoss), d.checkCutOff())
	_, blocksRestart := errors.AsType[*plan.Obstacle](err)
	if blocksRestart && slices.ContainsFunc(d.plan.Changes, (*plan.Change).NewProgram) {
		return fmt.Errorf("%w\nthe new release needs that restart; --keep-release deploys only the files", err)
	}
	return err
}

// empty reports whether there is nothing to ask the operator about.
func (d *deployment) empty() bool { return d.plan.Empty() && len(d.dir.steps) == 0 }

// incompleteError means that a deployment has succeeded on all machines but the unreachable ones.
type incompleteError struct{ error }

// carryOut performs a plan that has no objection, and that the operator has confirmed.
func (d *deployment) carryOut(ctx context.Context) error {
	if err := d.prepareDirectory(ctx); err != nil {
		return err
	}
	if err := d.stageAgain(ctx); err != nil {
		return err
	}
	if err := d.lastCheck(); err != nil {
		return err
	}
	if err := d.dir.recordHostKeys(d.plan.Changes); err != nil {
		return err
	}
	if err := d.dir.begin(ctx, d.plan, d.machines); err != nil {
		return err
	}
	if err := d.dir.rememberSent(d.plan.Changes); err != nil {
		return err
	}
	r := &rollout{plan: d.plan, machines: d.machines, connect: d.connect, out: d.options.Out, timeout: d.options.Timeout, remember: d.dir.remember}
	r.failing, r.soakTime = d.failing, d.soakTime
	run := r.run
	if d.data != nil {
		r.data, run = d.data, r.runRestore
	}
	if err := run(ctx); err != nil {
		return errors.Join(err, absence(d.plan))
	}
	if err := absence(d.plan); err != nil {
		return incompleteError{err}
	}
	unapplied := r.awaitDefinitions(ctx)
	r.printSummary(ctx)
	if unapplied != nil {
		return fmt.Errorf("the machines have the directory's files, but not everything in them is applied:\n%w", unapplied)
	}
	if d.data != nil && !d.options.AllowLoss {
		if err := r.checkRestoredAccounts(ctx); err != nil {
			return err
		}
	}
	return oldFaults(d.plan, r.brokenArchive)
}

// prepareDirectory performs the directory's steps. It then plans again, because the new keys differ from those of the rehearsal.
func (d *deployment) prepareDirectory(ctx context.Context) error {
	if len(d.dir.steps) == 0 {
		return nil
	}
	if err := d.dir.prepare(); err != nil {
		return err
	}
	if err := d.compare(); err != nil {
		return err
	}
	return d.planRestore(ctx)
}

// stageAgain uploads and checks what the machines have not seen before the question: new keys, and a deferred release.
func (d *deployment) stageAgain(ctx context.Context) error {
	deferred := slices.ContainsFunc(d.plan.Changes, func(c *plan.Change) bool { return c.Delivery == plan.Deferred })
	if !deferred && len(d.dir.steps) == 0 {
		return nil
	}
	if err := deliver(ctx, d.plan, d.machines, d.options.Out); err != nil {
		return err
	}
	notes, err := stage(ctx, d.plan, d.machines)
	if err != nil {
		return err
	}
	if err := d.objection(); err != nil {
		return fmt.Errorf("%w\nthe check with the uploaded files adds this to the plan:\n%s", err, strings.TrimSuffix(notes, "\n"))
	}
	return nil
}
