package deploy

import (
	"context"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"holdfast/cli/internal/deploy/plan"
	"holdfast/internal/host/printable"
)

// minObserved is the least number of sites that are observed at a time. An offline site takes its place for a whole timeout.
const minObserved = 16

// campaign deploys many sites. It keeps these rules:
//
//   - No machine changes before the question, and no connection is open during it.
//   - A site is planned again at its turn, and is left alone if that plan has an effect that was not confirmed.
//   - A site starts beside others only if healthy sites have tried all that is new in its plan; see Plan.Novelties.
//     Such a site must stay healthy for Options.Soak before its change is confirmed. At most parallel sites are under way.
//   - After a failure, no further site begins to change its machines. A site that could not be reached is no failure.
//
// It keeps no state between runs: the machines and the directories tell what is left.
type campaign struct {
	options   Options
	parallel  int
	releases  []*plan.Release
	connectTo func(Options) connector

	targets []*target
	failed  atomic.Bool
}

// target is one site of a campaign.
type target struct {
	Result
	preview
	soakTime time.Duration // 0 unless it tries something for the others
}

// RunMany deploys the sites of several directories, and asks once. It returns no results if a directory is invalid or the
// operator declines. Otherwise the error says that some sites are not done.
func RunMany(ctx context.Context, options Options, paths []string, parallel int) (*Results, error) {
	releases, err := openReleases(options)
	if err != nil {
		return nil, err
	}
	c := &campaign{options: options, parallel: parallel, releases: releases, connectTo: connectBySSH}
	results, err := c.run(ctx, paths)
	if err != nil {
		err = errors.New(printable.Text(err.Error()))
	}
	return results, err
}

func (c *campaign) run(ctx context.Context, paths []string) (*Results, error) {
	c.options.Out, c.options.unattended = &terminal{out: c.options.Out}, true
	if err := c.open(paths); err != nil {
		return nil, fmt.Errorf("nothing was changed:\n%w", err)
	}
	c.previewAll(ctx)
	queue := c.queue()
	summary := c.summary(queue)
	switch {
	case ctx.Err() != nil:
	case len(queue) == 0 || c.options.DryRun:
		fmt.Fprintln(c.options.Out, summary)
	case confirmed(ctx, c.options.Confirm, printable.Text(summary)):
		c.deployAll(ctx, queue)
	default:
		return nil, errDeclined
	}
	results := c.results()
	return results, results.problem(ctx.Err() != nil)
}

// open checks all directories before the first connection.
func (c *campaign) open(paths []string) error {
	directories, err := openDirectories(paths)
	problems, marks := []error{err}, sshAddresses
	if c.options.Via != "" { // sites behind NAT may have the same addresses
		marks = namesAtHub
		for _, d := range directories {
			if d.members[0].Config.Site == "" {
				problems = append(problems, fmt.Errorf("%s has no [hub] table, so --via cannot reach it; leave it out", d.site.Dir))
			}
		}
	}
	if err := errors.Join(append(problems, checkDistinct(directories, marks)...)...); err != nil {
		return err
	}
	uses := map[string]int{}
	for _, d := range directories {
		uses[d.shortName()]++
	}
	for _, d := range directories {
		t := &target{Result: Result{Site: d.shortName(), Directory: d.site.Dir, Outcome: NotStarted}}
		if uses[t.Site] > 1 {
			t.Site = t.Directory
		}
		c.targets = append(c.targets, t)
	}
	return nil
}

// shortName returns the name by which the operator knows a site.
func (d *directory) shortName() string {
	if d.reportsAs != "" {
		return d.reportsAs
	}
	path, _ := filepath.Abs(d.site.Dir) // it has just been read
	return filepath.Base(path)
}

func (c *campaign) previewAll(ctx context.Context) {
	var all sync.WaitGroup
	var count atomic.Int64
	places := make(chan struct{}, max(c.parallel, minObserved))
	for _, t := range c.targets {
		places <- struct{}{}
		if ctx.Err() != nil {
			break
		}
		all.Go(func() {
			c.preview(ctx, t)
			c.report(t, "%s (%d of %d looked at)", t.Outcome.words(), count.Add(1), len(c.targets))
			<-places
		})
	}
	all.Wait()
}

// queue returns the sites that need a turn, in the operator's order. Those that can show least about the change come
// last: a site that has a problem already would stop the others, and one that gets only a record proves nothing.
// Those that get a new program come first.
func (c *campaign) queue() []*target {
	var upgrades, sound, others []*target
	for _, t := range c.targets {
		switch {
		case t.Outcome != Planned:
		case t.mayGoFirst && t.upgrades:
			upgrades = append(upgrades, t)
		case t.mayGoFirst:
			sound = append(sound, t)
		default:
			others = append(others, t)
		}
	}
	return slices.Concat(upgrades, sound, others)
}

func (c *campaign) deployAll(ctx context.Context, queue []*target) {
	ended := make(chan *target)
	started, running := 0, 0
	tried := map[string]bool{}
	isNovel := func(t *target) bool {
		return slices.ContainsFunc(t.novelties, func(novelty string) bool { return !tried[novelty] })
	}
	hasRoom := func(t *target) bool { return running == 0 || (running < c.parallel && !isNovel(t)) }
	for {
		for started < len(queue) && hasRoom(queue[started]) && !c.failed.Load() && ctx.Err() == nil {
			t := queue[started]
			started++
			running++
			if isNovel(t) && started < len(queue) {
				t.soakTime = c.options.Soak
			}
			c.report(t, "starting (%d of %d)", started, len(queue))
			go func() {
				c.deploy(ctx, t)
				ended <- t
			}()
		}
		if running == 0 {
			return
		}
		t := <-ended
		running--
		c.report(t, "%s", strings.TrimSuffix(t.Outcome.words()+": "+t.Detail, ": "))
		if t.Outcome == Deployed {
			for _, novelty := range t.novelties {
				tried[novelty] = true
			}
		}
	}
}

// planFor makes the plan of a site, whose messages go to out. Unless it fails, the caller closes the machines.
func (c *campaign) planFor(ctx context.Context, t *target, out io.Writer, defersRelease bool) (*deployment, error) {
	options := c.options
	options.Directory, options.Out, options.defersRelease = t.Directory, out, defersRelease
	return makePlan(ctx, options, c.releases, c.connectTo(options))
}

func (c *campaign) report(t *target, format string, args ...any) {
	fmt.Fprintf(c.outputOf(t), format+"\n", args...)
}

func (c *campaign) outputOf(t *target) io.Writer { return labeled{c.options.Out, t.Site + ": "} }

// labeled begins each line with a label. It takes whole lines.
type labeled struct {
	out   io.Writer
	label string
}

func (l labeled) Write(text []byte) (int, error) {
	var b strings.Builder
	for line := range strings.Lines(string(text)) {
		b.WriteString(l.label + line)
	}
	_, err := io.WriteString(l.out, b.String())
	return len(text), err
}
