package deploy

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"
	"time"

	"holdfast/cli/internal/deploy/plan"
	"holdfast/cli/internal/deploy/remote"
)

// pollPause returns the pause between two looks at the nodes. It grows with the wait, because each look starts
// several programs on every machine, and sends a status over its line. It stays below the unit's RestartSec, for which
// a crashed node shows as failed.
func pollPause(began time.Time) time.Duration {
	return min(max(time.Since(began)/3, 250*time.Millisecond), time.Second)
}

// rollout carries out a plan.
type rollout struct {
	plan     *plan.Plan
	machines machines
	connect  connector // for a machine that was lost
	out      io.Writer
	timeout  time.Duration
	soakTime time.Duration                         // for which the site must stay healthy; may be 0
	remember func(*plan.Member, plan.Record) error // keeps the record of a finished machine on the workstation
	failing  func()                                // learns of a failure before it is taken back

	data     *Data // of a restore, or nil
	trialID  string
	restarts []*plan.Change // those that are still due
	healthy  plan.Services  // the last look that found the whole site healthy, or nil
	// brokenArchive describes an archive that did not work before the change, and does not now.
	brokenArchive string
	orderedEmpty  bool
}

// run carries out a plan that has been staged.
func (r *rollout) run(ctx context.Context) error {
	if err := r.everywhere(ctx, r.verify); err != nil {
		return fmt.Errorf("no machine was changed:\n%w", err)
	}
	if err := r.everywhere(ctx, r.confirmLast); err != nil {
		return err
	}
	r.trialID = rand.Text()
	if err := r.everywhere(ctx, r.install); err != nil {
		return r.takeBack(ctx, err)
	}
	if r.plan.Final() {
		return r.runFinal(ctx)
	}
	if err := r.activateAll(ctx); err != nil {
		return r.takeBack(ctx, err)
	}
	unhealthy := r.awaitHealth(ctx)
	if unhealthy != nil && !r.blameless(ctx) {
		return r.takeBack(ctx, unhealthy)
	}
	if err := r.prove(ctx, unhealthy == nil); err != nil {
		return r.takeBack(ctx, err)
	}
	if err := r.confirmAndRemember(ctx); err != nil {
		return errors.Join(unhealthy, err)
	}
	if unhealthy != nil {
		return fmt.Errorf("%w\nthe machines have the directory's files, and nothing was taken back, because the site was not healthy before either", unhealthy)
	}
	return nil
}

// runFinal confirms a change that cannot be taken back, before any node uses it.
func (r *rollout) runFinal(ctx context.Context) error {
	err := r.confirmAndRemember(ctx)
	if err != nil {
		return err
	}
	if err := r.placeData(ctx); err != nil {
		return err
	}
	err = r.activateAll(ctx)
	if err == nil {
		err = r.awaitHealth(ctx)
	}
	if err == nil {
		err = r.prove(ctx, true)
	}
	if err != nil {
		return fmt.Errorf("%v\nthe machines keep the new files, because a new machine or a change of members cannot be taken back; remove the cause, and run the command again", err)
	}
	return nil
}

// activateAll makes all nodes use the files on their machines.
func (r *rollout) activateAll(ctx context.Context) error {
	if err := r.everywhere(ctx, r.enable); err != nil {
		return err
	}
	for _, c := range r.plan.Changes {
		if err := r.activate(ctx, c); err != nil {
			return on(c.Member, err)
		}
	}
	for len(r.restarts) > 0 {
		if err := r.restartNext(ctx); err != nil {
			return err
		}
	}
	return nil
}

func (r *rollout) confirmAndRemember(ctx context.Context) error {
	unconfirmed := r.confirm(ctx)
	errs := []error{unconfirmed}
	for _, c := range r.plan.Changes {
		record := c.Finished()
		if unconfirmed != nil { // the machine may return to its old files
			record.Files = c.Begun().Files
		}
		errs = append(errs, r.remember(c.Member, record))
	}
	return errors.Join(errs...)
}

func (r *rollout) everywhere(ctx context.Context, step func(context.Context, *plan.Change) error) error {
	return concurrently(r.plan.Changes, func(_ int, c *plan.Change) error { return on(c.Member, step(ctx, c)) })
}

func (r *rollout) report(c *plan.Change, format string, args ...any) {
	fmt.Fprintf(r.out, "%s: %s\n", c.Member.Name, fmt.Sprintf(format, args...))
}

// verify looks at the files once more, because the upload and the question may have taken long.
func (r *rollout) verify(ctx context.Context, c *plan.Change) error {
	if c.Empty() {
		return nil
	}
	m := r.machines[c.Member.Name]
	paths := slices.DeleteFunc(slices.Concat(c.Write, c.Remove), func(path string) bool { return path == plan.ProgramFile })
	now, err := m.Files(ctx, paths)
	if err != nil {
		return err
	}
	for _, path := range paths {
		if now[path].Hash != c.Machine.Files[path].Hash {
			return fmt.Errorf("%s has changed since the plan was made; run the command again", path)
		}
	}
	return nil
}

func (r *rollout) install(ctx context.Context, c *plan.Change) error {
	if !c.NeedsTrial() {
		return nil
	}
	err := r.arm(ctx, c)
	if err != nil || c.Empty() {
		return err
	}
	m := r.machines[c.Member.Name]
	err = m.Record(ctx, c.Begun())
	if err == nil {
		err = m.Install(ctx, c)
	}
	return err
}

// enable is not taken back. So it must not precede the confirmation on a machine that had no configuration.
func (r *rollout) enable(ctx context.Context, c *plan.Change) (err error) {
	m := r.machines[c.Member.Name]
	if c.Backups { // first, because the next run leaves the timer of an enabled service alone
		err = m.Do(ctx, remote.EnableBackups)
	}
	if err == nil && c.Enable {
		err = m.Do(ctx, remote.Enable)
	}
	return err
}

// activate starts or reloads a node, and notes if it needs a restart.
func (r *rollout) activate(ctx context.Context, c *plan.Change) error {
	if !c.Start && c.Due == (plan.Due{}) {
		return r.finish(ctx, c)
	}
	service, err := r.service(ctx, c)
	if err != nil {
		return err
	}
	restart := c.Due.Restart
	switch {
	case !service.Running && !c.Member.Leaving:
		if err := r.machines[c.Member.Name].Do(ctx, remote.Start); err != nil {
			return r.withJournal(ctx, c, err)
		}
		r.report(c, "started")
		restart = false
	case c.Start: // it has started since the plan was made, with the old files
		restart = true
	case !c.Due.Reload:
	case service.Status == nil || service.Status.Reloads == nil:
		restart = true
	default:
		enough, err := r.reload(ctx, c, *service.Status.Reloads)
		if err != nil {
			return r.withJournal(ctx, c, err)
		}
		restart = restart || !enough
	}
	if restart && !c.Member.Leaving {
		r.restarts = append(r.restarts, c)
		return nil
	}
	return r.finish(ctx, c)
}

// reload reports whether the node has applied all changes. It had ended the given number of reloads before.
func (r *rollout) reload(ctx context.Context, c *plan.Change, before uint64) (enough bool, err error) {
	hasReloaded := func(status *plan.Status) bool {
		return status != nil && status.Reloads != nil && *status.Reloads != before
	}
	if err := r.do(ctx, c, remote.Reload); err != nil {
		// The unit also fails if its check passes and only the node refuses, as for a change that needs a restart.
		if service, _ := r.service(ctx, c); !hasReloaded(service.Status) {
			return false, err
		}
	}
	var status *plan.Status
	err = r.await(ctx, func() (string, error) {
		service, err := r.service(ctx, c)
		status = service.Status
		if !hasReloaded(status) {
			return "the node has not reloaded", err
		}
		return "", nil
	})
	switch {
	case err != nil:
		return false, err
	case status.ReloadFailed && c.Due.Secret:
		return false, errors.New("the node has refused the reload, and a restart with the new cluster secret would cut it off; deploy the new secret and the other changes one after the other")
	case status.ReloadFailed: // check has passed, so the files are good for a start
		r.report(c, "needs a restart to apply the files")
	case len(status.RestartKeys) > 0:
		r.report(c, "reloaded, and needs a restart for %s", strings.Join(status.RestartKeys, ", "))
	default:
		r.report(c, "reloaded")
		return true, nil
	}
	return false, nil
}

// restartNext waits until a node may restart, and restarts it.
func (r *rollout) restartNext(ctx context.Context) error {
	var name string
	var served bool
	err := r.await(ctx, func() (string, error) {
		services, err := r.services(ctx)
		if err != nil {
			return "", err
		}
		// A node that cannot start shows that the others would not start either.
		started := slices.DeleteFunc(slices.Clone(r.plan.Changes), func(c *plan.Change) bool { return !c.Start || slices.Contains(r.restarts, c) })
		if err := r.failure(ctx, started, services); err != nil {
			return "", err
		}
		if reason := plan.Starting(names(started), services); reason != "" {
			return reason, nil
		}
		var obstacle *plan.Obstacle
		name, obstacle = plan.NextRestart(names(r.restarts), services)
		served = services[name].Serves()
		return waitFor(obstacle)
	})
	if err != nil {
		return err
	}
	i := slices.Index(names(r.restarts), name)
	c := r.restarts[i]
	r.report(c, "restarting")
	if err := r.do(ctx, c, remote.Restart); err != nil {
		return on(c.Member, r.withJournal(ctx, c, err))
	}
	r.restarts = slices.Delete(r.restarts, i, i+1)
	if served { // a node that did not serve may be waiting for the restarts of the others
		err := r.awaitNodes(ctx, []*plan.Change{c}, func(names []string, services plan.Services) string {
			return cmp.Or(plan.NotServing(names, services), r.lostUplink([]*plan.Change{c}, services))
		})
		if err != nil {
			return err
		}
	}
	return on(c.Member, r.finish(ctx, c))
}

// waitFor returns what await needs of an obstacle, which may be nil.
func waitFor(obstacle *plan.Obstacle) (string, error) {
	switch {
	case obstacle == nil:
		return "", nil
	case obstacle.Lasting:
		return "", obstacle
	}
	return obstacle.Reason, nil
}

// finish records that a node uses the files on its machine.
func (r *rollout) finish(ctx context.Context, c *plan.Change) error {
	if !c.NeedsTrial() {
		return nil
	}
	return r.machines[c.Member.Name].Record(ctx, c.Finished())
}

func (r *rollout) staying() []*plan.Change {
	return slices.DeleteFunc(slices.Clone(r.plan.Changes), func(c *plan.Change) bool { return c.Member.Leaving })
}

// served returns the members that stay, and whose nodes served before the deployment.
func (r *rollout) served() []*plan.Change {
	return slices.DeleteFunc(r.staying(), func(c *plan.Change) bool { return !c.Machine.Serves() })
}

func (r *rollout) awaitHealth(ctx context.Context) error {
	return r.awaitNodes(ctx, r.staying(), func(staying []string, services plan.Services) string {
		if absence(r.plan) != nil { // a first start and a change of members may need the absent machine
			return cmp.Or(plan.NotServing(names(r.served()), services), plan.Starting(staying, services))
		}
		reason := plan.Unhealthy(staying, services)
		if reason == "" {
			r.healthy = services
		}
		return reason
	})
}

// awaitNodes waits until lacking finds nothing to wait for. It gives up at once if one of the nodes has failed.
func (r *rollout) awaitNodes(ctx context.Context, changes []*plan.Change, lacking func([]string, plan.Services) string) error {
	return r.await(ctx, func() (string, error) {
		services, err := r.services(ctx)
		if err != nil {
			return "", err
		}
		if err := r.failure(ctx, changes, services); err != nil {
			return "", err
		}
		return lacking(names(changes), services), r.orderEmpty(ctx, services)
	})
}

// orderEmpty passes --allow-loss on to members that wait for the data which the plan leaves, once all have the new files.
func (r *rollout) orderEmpty(ctx context.Context, services plan.Services) error {
	if r.orderedEmpty || len(r.restarts) > 0 || !r.plan.LeavesItsData() {
		return nil
	}
	staying := r.staying()
	for _, name := range names(staying) {
		if services[name].Status == nil || services[name].Serves() {
			return nil
		}
	}
	r.orderedEmpty = true
	return on(staying[0].Member, r.do(ctx, staying[0], remote.FoundEmpty))
}

// failure returns an error if one of the nodes has failed.
func (r *rollout) failure(ctx context.Context, changes []*plan.Change, services plan.Services) error {
	for _, c := range changes {
		if services[c.Member.Name].Failed {
			return on(c.Member, r.withJournal(ctx, c, errors.New("the node has failed")))
		}
	}
	return nil
}

// reportInterval is the time between two reports of what a wait is for.
const reportInterval = 10 * time.Second

// await repeats look until it fails, or names nothing to wait for.
func (r *rollout) await(ctx context.Context, look func() (waitingFor string, err error)) error {
	began := time.Now()
	reported := began
	for {
		reason, err := look()
		switch {
		case err != nil || reason == "":
			return err
		case time.Since(began) >= r.timeout:
			return fmt.Errorf("gave up after %v (--timeout): %s", r.timeout, reason)
		case time.Since(reported) >= reportInterval:
			fmt.Fprintln(r.out, "waiting:", reason)
			reported = time.Now()
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-time.After(pollPause(began)):
		}
	}
}

// do carries out an action for which systemd waits as long as the node asks it to.
func (r *rollout) do(ctx context.Context, c *plan.Change, action remote.Action) error {
	ctx, cancel := context.WithTimeout(ctx, r.timeout)
	defer cancel()
	err := r.machines[c.Member.Name].Do(ctx, action)
	if errors.Is(err, context.DeadlineExceeded) {
		return fmt.Errorf("the %s has not ended within %v (--timeout)", action, r.timeout)
	}
	return err
}

func (r *rollout) service(ctx context.Context, c *plan.Change) (plan.Service, error) {
	return r.machines[c.Member.Name].Service(ctx, monitorsOf(c))
}

// services leaves out the machines that its error names.
func (r *rollout) services(ctx context.Context) (plan.Services, error) {
	var mu sync.Mutex
	services := plan.Services{}
	err := r.everywhere(ctx, func(ctx context.Context, c *plan.Change) error {
		service, err := r.service(ctx, c)
		if err == nil {
			mu.Lock()
			defer mu.Unlock()
			services[c.Member.Name] = service
		}
		return err
	})
	return services, err
}

func names(changes []*plan.Change) (names []string) {
	for _, c := range changes {
		names = append(names, c.Member.Name)
	}
	return names
}
