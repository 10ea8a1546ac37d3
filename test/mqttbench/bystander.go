package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/nats-io/nats.go"

	"holdfast/internal/mqtt/packet"
	"holdfast/test/servers"
)

const (
	// fleetTimeout is long, because the figures in processor time also hold on a busy machine.
	fleetTimeout    = 15 * time.Minute
	bystanderQueued = 50_000
	probeInterval   = 5 * time.Millisecond
	pollInterval    = 20 * time.Millisecond
	// aftermath follows a fleet's last response, because the node may have put off some work.
	aftermath = 3 * time.Second
)

// trial is the turn of a fleet and a bystander at nodes with limited memory.
type trial struct {
	*turn
	fleet
	harm
	setup
	cluster     *servers.Cluster
	leafAddress string
	js          nats.JetStreamContext // of the fleet
	images      [][]byte              // that the fleet downloads
}

// harm is the outcome of a trial. Its times are processor time of the first leader.
type harm struct {
	pause, restart          time.Duration
	lost                    int // of the bystander's backlog
	peakMiB, restartPeakMiB int
	got, offered            int // messages of the fleet itself
	endedPulls              int // of the bystander, by a change of the leader
}

// runFleets prints a table for each setup.
func runFleets(ctx context.Context, o options, out io.Writer) (failures error) {
	for name := range strings.SplitSeq(o.setups, ",") {
		s, exists := setups[name]
		if !exists {
			return fmt.Errorf("-setups: %q is none of disk1, disk3, ram1 and ram3", name)
		}
		fmt.Fprintf(out, "\n%s:\n\n", name)
		failures = errors.Join(failures, runSetup(ctx, o, s, out))
	}
	return failures
}

// runSetup prints a row for each fleet. It goes on after a failure, because an older release fails several trials.
func runSetup(ctx context.Context, o options, s setup, out io.Writer) (failures error) {
	fmt.Fprintln(out, "| beside | longest pause | lost | peak memory | start after a kill | the fleet got |\n| --- | ---: | ---: | ---: | ---: | ---: |")
	for _, f := range slices.Concat(fleets, holders) {
		if !o.selects(f.name) || ctx.Err() != nil {
			continue
		}
		h, err := tryFleet(ctx, o, f, s)
		if err != nil {
			failures = errors.Join(failures, fmt.Errorf("%s: %w", f.name, err))
			fmt.Fprintf(out, "| %s | %d ms | failed | %d MiB | | %q |\n", f.title, h.pause.Milliseconds(), h.peakMiB, err)
			continue
		}
		if h.endedPulls > 0 {
			f.title += " (the leader changed)"
		}
		fmt.Fprintf(out, "| %s | %d ms | %d | %d MiB | %.1f s, %d MiB | %d of %d |\n",
			f.title, h.pause.Milliseconds(), h.lost, h.peakMiB, h.restart.Seconds(), h.restartPeakMiB, h.got, h.offered)
	}
	return failures
}

func tryFleet(ctx context.Context, o options, f fleet, s setup) (harm, error) {
	if s.isInRAM {
		o.dir = o.ramDir
	}
	t := &trial{fleet: f, setup: s}
	run := func(*turn) (measurement, error) { return measurement{}, t.run() }
	_, err := takeTurn(ctx, o, load{name: f.name, run: run, sessions: 2000, extraTime: fleetTimeout}, t.start)
	return t.harm, err
}

func (t *trial) run() error {
	queued := t.scaled(bystanderQueued)
	t.leave("absent", "quiet/backlog")
	t.publish(t.address(0), queued, on("quiet/backlog"))
	if t.prepare != nil {
		t.prepare(t)
	}
	err := t.watch()
	t.peakMiB = t.peakResidentMiB()
	if err != nil {
		return err
	}
	if err := t.killAndStart(); err != nil {
		return err
	}
	t.lost = queued - t.fetch("absent", "quiet/backlog")
	if t.inspect != nil {
		t.inspect(t)
	}
	t.restartPeakMiB = t.peakResidentMiB()
	return nil
}

// watch lets the fleet act while the bystander's worker and device exchange messages. These must all arrive.
func (t *trial) watch() error {
	worker, errWorker := t.workerSteps()
	device, errDevice := t.deviceSteps()
	if err := cmp.Or(errWorker, errDevice); err != nil {
		return err
	}
	defer t.profile()()
	acting, stop := context.WithCancel(t.ctx)
	var probing sync.WaitGroup
	var ofWorker, ofDevice time.Duration
	probing.Go(func() { ofWorker = t.longestPause(acting, worker) })
	probing.Go(func() { ofDevice = t.longestPause(acting, device) })
	t.act(t)
	t.leave("newcomer", "quiet/new") // a new device must still get in
	servers.Wait(t.ctx, aftermath/time.Duration(t.scale))
	stop()
	probing.Wait()
	t.pause = max(ofWorker, ofDevice)
	return t.ctx.Err()
}

// step is one round trip of the bystander.
type step func() error

// longestPause repeats steps, and returns the most processor time that the node took from the end of one to the end of
// the next. That includes all threads, so it is an upper bound for a step of the event loop.
func (t *trial) longestPause(ctx context.Context, steps []step) (longest time.Duration) {
	last := t.leaderTime()
	for i, more := 0, true; more; i++ {
		more = servers.Wait(ctx, probeInterval) // a last step covers the time up to the end
		if err := steps[i%len(steps)](); err != nil {
			t.fail(fmt.Errorf("the bystander: %w", err))
		}
		now := t.leaderTime()
		longest = max(longest, now-last)
		last = now
	}
	return longest
}

func (t *trial) workerSteps() ([]step, error) {
	js, err := t.jetStream(t.nodes[0])
	if err != nil {
		return nil, err
	}
	if _, err := js.AddStream(&nats.StreamConfig{Name: "JOBS", Subjects: []string{"jobs"}, Retention: nats.WorkQueuePolicy}); err != nil {
		return nil, err
	}
	jobs, err := js.PullSubscribe("jobs", "worker", nats.AckWait(timeout))
	publish := func() error {
		_, err := js.Publish("jobs", payload)
		return err
	}
	work := func() error {
		fetched, err := jobs.Fetch(1, nats.Context(t.ctx))
		// A busy machine can cause an election, after which a worker must pull again. The pause includes all of it.
		for errors.Is(err, nats.ErrConsumerLeadershipChanged) {
			t.endedPulls++
			fetched, err = jobs.Fetch(1, nats.Context(t.ctx))
		}
		if err != nil {
			return err
		}
		return fetched[0].Ack()
	}
	return []step{publish, work}, err
}

func (t *trial) deviceSteps() ([]step, error) {
	c, err := t.join("connected", "quiet/echo")
	echo := func() error {
		c.send(&packet.Packet{Type: packet.Publish, Topic: "quiet/echo", Payload: payload, QoS: 1, ID: 1})
		return cmp.Or(c.receive(), c.receive()) // the PUBACK and the message, in either order
	}
	return []step{echo}, err
}
