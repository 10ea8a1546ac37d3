package migrate

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"

	"holdfast/cli/internal/migrate/jsclient"
	"holdfast/internal/migrateapi"
)

// Options describe a run.
type Options struct {
	Source Source
	Target *nats.Conn
	DryRun bool // only print the plan
	// Output gets the tables. Progress gets a bar if it is a terminal, and otherwise a line now and then.
	Output, Progress io.Writer
}

// Run migrates all streams of the source. It returns an error unless both sides are equal at its
// end. A stream that fails does not stop the others.
func Run(ctx context.Context, o Options) error {
	to := target{jsclient.New(o.Target)}
	if err := checkTarget(ctx, to); err != nil {
		return err
	}
	names, err := listStreams(ctx, o.Source, "source")
	if err != nil {
		return err
	}
	jobs := make([]*job, len(names))
	for i, name := range names {
		jobs[i] = &job{name: name, source: o.Source, target: to}
	}
	each(ctx, jobs, func(j *job) error { return j.plan(ctx, names) })
	refuseMQTTTogether(jobs)
	groups := stages(jobs)
	for _, j := range slices.Concat(groups...) {
		j.followOrigins()
	}
	if o.DryRun {
		return errors.Join(interrupted(ctx), printPlan(o.Output, jobs))
	}

	began, stop := time.Now(), showProgress(o.Progress, jobs)
	each(ctx, jobs, func(j *job) error { return j.prepare(ctx) })
	for _, group := range groups {
		for _, j := range group {
			j.followOrigins()
		}
		each(ctx, group, func(j *job) error {
			if j.action == keep {
				return nil
			}
			return j.copy(ctx)
		})
	}
	stop()
	took := time.Since(began)
	each(ctx, jobs, func(j *job) (err error) {
		j.comparison, err = j.compare(ctx)
		return err
	})
	if err := interrupted(ctx); err != nil {
		return err
	}
	others, err := otherStreams(ctx, o.Source, to, names)
	outcome := printOutcome(o.Output, jobs, others, took)
	return errors.Join(outcome, err, awaitConversion(ctx, jobs))
}

func interrupted(ctx context.Context) error {
	if ctx.Err() != nil {
		return errors.New("the migration was interrupted; run the same command again to continue")
	}
	return nil
}

func listStreams(ctx context.Context, of Source, side string) (names []string, err error) {
	err = retry(ctx, jsclient.Timeout, func() (bool, error) {
		names, err = of.Streams(ctx)
		return false, err
	})
	if err != nil {
		return nil, fmt.Errorf("list the streams of the %s: %w", side, err)
	}
	return names, nil
}

// otherStreams returns the streams that only the target has. It fails if the source has new streams.
func otherStreams(ctx context.Context, from Source, to target, migrated []string) ([]string, error) {
	known := func(name string) bool { _, found := slices.BinarySearch(migrated, name); return found }
	others, err := listStreams(ctx, to, "target")
	if err != nil {
		return nil, err
	}
	added, err := listStreams(ctx, from, "source")
	if added = slices.DeleteFunc(added, known); len(added) > 0 {
		err = fmt.Errorf("the source has the new streams %q; run the command again", added)
	}
	return slices.DeleteFunc(others, known), err
}

// checkTarget verifies that the target serves the requests of a migration.
func checkTarget(ctx context.Context, to target) error {
	if err := retry(ctx, jsclient.Timeout, func() (bool, error) { return false, to.Check(ctx) }); err != nil {
		return fmt.Errorf("the target does not serve JetStream to this user; check it with holdfast status: %w", err)
	}
	_, err := to.state(ctx, migrateapi.Inspect, &server.StreamInfo{Config: server.StreamConfig{Name: "probe", Storage: server.FileStorage}})
	if errors.Is(err, nats.ErrTimeout) || errors.Is(err, nats.ErrNoResponders) {
		return fmt.Errorf("the target does not respond to a migration; --server must name a Holdfast cluster of this release: %w", err)
	}
	return err
}

const (
	// concurrentStreams is how many streams are in progress at a time. Each takes a few megabytes.
	concurrentStreams = 4
	// retryLimit is how long a stream waits for a side that does not respond.
	retryLimit = time.Minute
	retryPause = 250 * time.Millisecond
)

// each runs a step for the jobs that have not failed, and records its error.
func each(ctx context.Context, jobs []*job, step func(*job) error) {
	var running sync.WaitGroup
	slots := make(chan struct{}, concurrentStreams)
	var failure outage
	for _, j := range jobs {
		if j.err != nil {
			continue
		}
		slots <- struct{}{}
		running.Go(func() {
			defer func() { <-slots }()
			if j.err = failure.get(); j.err == nil {
				j.err = retry(ctx, retryLimit, func() (bool, error) {
					before := j.copied.Load()
					err := step(j)
					return j.copied.Load() > before, err
				})
				failure.note(j.err)
			}
		})
	}
	running.Wait()
}

// outage notices that one side is gone, so that the remaining streams need not wait for it in turn.
type outage struct {
	mutex  sync.Mutex
	inARow int
	last   error
}

func (o *outage) note(err error) {
	o.mutex.Lock()
	defer o.mutex.Unlock()
	if o.inARow, o.last = o.inARow+1, err; !jsclient.Temporary(err) {
		o.inARow = 0
	}
}

func (o *outage) get() error {
	o.mutex.Lock()
	defer o.mutex.Unlock()
	if o.inARow < concurrentStreams {
		return nil
	}
	return fmt.Errorf("not tried, because other streams failed: %w", o.last)
}

// retry repeats an attempt that fails with a temporary error, until it has made no progress for limit.
func retry(ctx context.Context, limit time.Duration, attempt func() (progressed bool, err error)) error {
	for since := time.Now(); ctx.Err() == nil; {
		progressed, err := attempt()
		if progressed {
			since = time.Now()
		}
		if !jsclient.Temporary(err) || time.Since(since) > limit || sleep(ctx, retryPause) != nil {
			return err
		}
	}
	return ctx.Err()
}

func sleep(ctx context.Context, d time.Duration) error {
	select {
	case <-time.After(d):
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}
