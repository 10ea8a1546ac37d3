package deploy

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"

	"holdfast/cli/internal/deploy/bundle"
	"holdfast/cli/internal/deploy/plan"
	"holdfast/cli/internal/deploy/remote"
	"holdfast/internal/forecast"
)

// machine is what a deployment needs of a remote.Session.
type machine interface {
	storageSteps
	Facts(context.Context) (*plan.Machine, error)
	Files(ctx context.Context, paths []string) (map[string]plan.Found, error)
	Service(ctx context.Context, monitors []string) (plan.Service, error)
	Journal(context.Context) (string, error)
	Check(context.Context, *plan.Change) (string, error)
	Places(context.Context, *plan.Change) (map[string]forecast.Place, error)
	Harms(context.Context, *plan.Change) ([]forecast.Harm, error)
	MaxLevel(context.Context, *plan.Change) (int, error)
	Forecast(ctx context.Context, c *plan.Change, monitor string) (forecast.Report, error)
	Outstanding(ctx context.Context, monitor string) (forecast.Report, error)
	Arm(context.Context, *plan.Change, remote.Trial) error
	TakeBack(context.Context) (needsRestart bool, err error)
	Install(context.Context, *plan.Change) error
	Record(context.Context, plan.Record) error
	Do(context.Context, remote.Action) error
	Probe(context.Context) error
	Received(context.Context, *bundle.Bundle) (int, error)
	Send(ctx context.Context, b *bundle.Bundle, progress func(size int)) error
	Offer(ctx context.Context, b *bundle.Bundle, meanwhile func()) error
	Fetch(ctx context.Context, b *bundle.Bundle, host string) error
	Close()
}

// machines are the reachable machines, by member.
type machines map[string]machine

type connector func(ctx context.Context, destination string) (machine, error)

func connectBySSH(options Options) connector {
	if options.Via != "" {
		return connectThroughUplink(options)
	}
	return func(ctx context.Context, host string) (machine, error) {
		return remote.Connect(ctx, options.User, host, options.forSSH()...)
	}
}

// forSSH returns further arguments of ssh.
func (o Options) forSSH() []string {
	if o.unattended {
		return []string{"-o", "BatchMode=yes"}
	}
	return nil
}

func (m machines) close() {
	_ = concurrently(slices.Collect(maps.Values(m)), func(_ int, m machine) error { m.Close(); return nil })
}

// offlineError means that the hub has no uplink from the site.
type offlineError struct{ reason string }

func (e *offlineError) Error() string { return e.reason }

// observe connects to the members' machines, and looks at them. The caller closes the machines, also after an error.
func observe(ctx context.Context, members []*plan.Member, releases []*plan.Release, connect connector) (machines, []*plan.Machine, error) {
	connected, observed := machines{}, make([]*plan.Machine, len(members))
	for i, member := range members {
		m, err := connect(ctx, member.Destination)
		unreachable, isUnreachable := errors.AsType[*remote.UnreachableError](err)
		switch {
		case isUnreachable && unreachable.Offline:
			return connected, nil, &offlineError{unreachable.Reason}
		case isUnreachable && ctx.Err() == nil:
			observed[i] = &plan.Machine{Unreachable: unreachable.Reason}
		case err != nil:
			return connected, nil, on(member, err)
		default:
			connected[member.Name] = m
		}
	}
	err := concurrently(members, func(i int, member *plan.Member) (err error) {
		if m, ok := connected[member.Name]; ok {
			observed[i], err = observeOne(ctx, m, member, releases)
		}
		return on(member, err)
	})
	return connected, observed, err
}

func observeOne(ctx context.Context, m machine, member *plan.Member, releases []*plan.Release) (*plan.Machine, error) {
	observed, err := m.Facts(ctx)
	if err != nil {
		return nil, err
	}
	paths := slices.AppendSeq(slices.Collect(maps.Keys(member.Files)), maps.Keys(observed.Record.Files))
	paths = slices.AppendSeq(paths, maps.Keys(member.Config.Units()))
	if r, _ := plan.ReleaseFor(observed, releases); r != nil { // the plan reports the error
		paths = slices.AppendSeq(paths, maps.Keys(r.Files))
	}
	paths = slices.DeleteFunc(paths, func(path string) bool {
		_, known := observed.Files[path]
		return known
	})
	slices.Sort(paths)
	files, err := m.Files(ctx, slices.Compact(paths))
	if err != nil {
		return nil, err
	}
	maps.Copy(observed.Files, files)
	observed.Config, err = configOnMachine(observed.Files)
	if err != nil {
		return nil, err
	}
	if member.Config.Store != "" { // a fetch may not know it
		observed.Storage, err = m.Storage(ctx, member.Config)
		if err != nil {
			return nil, err
		}
	}
	observed.Service, err = m.Service(ctx, observed.Monitors())
	return observed, err
}

// concurrently calls do for all items at once, and joins the errors.
func concurrently[T any](items []T, do func(i int, item T) error) error {
	errs := make([]error, len(items))
	var all sync.WaitGroup
	for i, item := range items {
		all.Go(func() { errs[i] = do(i, item) })
	}
	all.Wait()
	return errors.Join(errs...)
}

// on names the member in an error.
func on(member *plan.Member, err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("%s: %w", member, err)
}
