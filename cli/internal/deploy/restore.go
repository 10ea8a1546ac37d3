package deploy

import (
	"context"
	"fmt"
	"io"

	"holdfast/cli/internal/deploy/plan"
	"holdfast/cli/internal/deploy/remote"
)

// Data is the checked source of a restore. plan.Restore states the rule that a restore keeps.
type Data struct {
	plan.Restore
	// Write writes it as a backup file that is not encrypted, so that no machine needs a key of the source.
	Write func(context.Context, io.Writer) error
}

// storageSteps is the part of a machine that concerns its store.
type storageSteps interface {
	Storage(context.Context, plan.Config) (plan.Storage, error)
	CloseGate(ctx context.Context, c plan.Config, continued bool) error
	Restore(ctx context.Context, c plan.Config, write func(io.Writer) error) error
}

// planRestore adds the restore to a new plan. It reads the source last, because that may take long.
func (d *deployment) planRestore(ctx context.Context) error {
	err := d.plan.CheckRestore(d.options.Restore != nil)
	if err == nil && d.options.Restore != nil && d.data == nil {
		d.data, err = d.options.Restore(ctx, d.options.Out)
	}
	if err == nil && d.data != nil {
		err = d.plan.SetRestore(d.data.Restore)
	}
	if err != nil {
		return fmt.Errorf("nothing was changed:\n%w", err)
	}
	return nil
}

// checkLevel refuses a program that cannot read the restored data. Every member gets that data, so it holds for all.
func checkLevel(ctx context.Context, m machine, c *plan.Change, level int) error {
	supported, err := m.MaxLevel(ctx, c)
	if err == nil && supported < level {
		return fmt.Errorf("the data has level %d, and the release for this machine supports only level %d; pass a later release with --package", level, supported)
	}
	return err
}

// runRestore is run for a plan with a restore.
func (r *rollout) runRestore(ctx context.Context) error {
	err := r.everywhere(ctx, func(ctx context.Context, c *plan.Change) error {
		return r.machines[c.Member.Name].CloseGate(ctx, c.Member.Config, r.plan.Restoring())
	})
	if err == nil {
		err = r.run(ctx)
	}
	if err == nil {
		err = r.await(ctx, func() (string, error) {
			services, err := r.services(ctx)
			return r.plan.Unarchived(services), err
		})
	}
	if err == nil {
		err = r.doEverywhere(ctx, remote.RemoveGate)
	}
	if err != nil {
		return fmt.Errorf("%w\nthe restore is unfinished, so no node starts at a boot; remove the cause, and run the command again", err)
	}
	if err := r.awaitArchives(ctx); err != nil {
		return fmt.Errorf("%w\nthe site serves with the restored data; repair its archive", err)
	}
	return nil
}

// checkRestoredAccounts fails if the files lack an account of the restored data. The plan cannot see that in the source.
func (r *rollout) checkRestoredAccounts(ctx context.Context) error {
	services, err := r.services(ctx)
	if hidden := plan.HiddenStreams(services); hidden != "" {
		return fmt.Errorf("the data is restored, but clients cannot reach all of it: %s\ncorrect the accounts, and deploy without --restore", hidden)
	}
	return err
}

// placeData lets the nodes start once a machine has the data of a restore. The files of the plan are installed.
func (r *rollout) placeData(ctx context.Context) error {
	if r.data == nil {
		return nil
	}
	found := make([]plan.Storage, len(r.plan.Changes))
	err := concurrently(r.plan.Changes, func(i int, c *plan.Change) (err error) {
		found[i], err = r.machines[c.Member.Name].Storage(ctx, c.Member.Config)
		return on(c.Member, err)
	})
	if err != nil {
		return err
	}
	i, err := plan.Receiver(found)
	if err != nil {
		return err
	}
	if i >= 0 {
		c := r.plan.Changes[i]
		r.report(c, "restoring")
		write := func(w io.Writer) error { return r.data.Write(ctx, w) }
		if err := r.machines[c.Member.Name].Restore(ctx, c.Member.Config, write); err != nil {
			return on(c.Member, err)
		}
	}
	// A machine that has lost the data in a reboot has lost its session too. So its gate stays closed.
	return r.doEverywhere(ctx, remote.OpenGate)
}

func (r *rollout) doEverywhere(ctx context.Context, action remote.Action) error {
	return r.everywhere(ctx, func(ctx context.Context, c *plan.Change) error { return r.machines[c.Member.Name].Do(ctx, action) })
}
