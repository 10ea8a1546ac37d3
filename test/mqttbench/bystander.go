package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/nats-io/nats.go"

	"holdfast/internal/mqtt/packet"
	"holdfast/test/internal/benchmark"
	"holdfast/test/internal/benchmark/must"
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
	turn
	fleet
	harm
	setup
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
	fmt.Fprint(out, benchmark.Header("beside", "longest pause", "lost", "peak memory", "start after a kill", "the fleet got"))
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
		o.Dir = o.ramDir
	}
	t := &trial{turn: turn{options: o, load: load{name: f.name}}, fleet: f, setup: s}
	err := benchmark.Run(ctx, t.run)
	return t.harm, err
}

func (t *trial) run(s *benchmark.Scope) {
	t.Scope = s
	t.Limit(fleetTimeout + 2*timeout)
	must.Do(allowFiles(2000 / t.scale))
	t.startNodes()
	queued := t.scaled(bystanderQueued)
	t.leave("absent", "quiet/backlog")
	t.publish(t.address(0), queued, on("quiet/backlog"))
	if t.prepare != nil {
		t.prepare(t)
	}
	errWatch := must.Catch(t.watch)
	errPeak := must.Catch(func() { t.peakMiB = t.peakResidentMiB() }) // the row of a failed trial shows it too
	must.Do(cmp.Or(errWatch, errPeak))
	t.killAndStart()
	t.lost = queued - t.fetch("absent", "quiet/backlog")
	if t.inspect != nil {
		t.inspect(t)
	}
	t.restartPeakMiB = t.peakResidentMiB()
}

// watch lets the fleet act while the bystander's worker and device exchange messages. These must all arrive.
func (t *trial) watch() {
	worker, device := t.workerSteps(), t.deviceSteps()
	defer t.profile()()
	var ofWorker, ofDevice time.Duration
	t.Cleanup(func() { t.pause = max(ofWorker, ofDevice) }) // also after a failure
	stopWorker := t.Background(func(ctx context.Context) { t.watchPauses(ctx, worker, &ofWorker) })
	stopDevice := t.Background(func(ctx context.Context) { t.watchPauses(ctx, device, &ofDevice) })
	t.act(t)
	t.leave("newcomer", "quiet/new") // a new device must still get in
	t.Sleep(aftermath / time.Duration(t.scale))
	stopWorker()
	stopDevice()
	must.Do(t.Ctx.Err())
}

// step is one round trip of the bystander.
type step func() error

// watchPauses repeats steps, and keeps the most processor time that the first leader took from the end of one to the end of
// the next. That includes all threads, so it is an upper bound for a step of the event loop.
func (t *trial) watchPauses(ctx context.Context, steps []step, longest *time.Duration) {
	last := benchmark.ProcessorTime(t.leader())
	for i, more := 0, true; more; i++ {
		more = servers.Wait(ctx, probeInterval) // a last step covers the time up to the end
		err := steps[i%len(steps)]()
		now := benchmark.ProcessorTime(t.leader())
		*longest, last = max(*longest, now-last), now
		if err != nil {
			must.Fail("the bystander: %w", err)
		}
	}
}

func (t *trial) workerSteps() []step {
	js := t.jetStream(t.leader())
	must.Get(js.AddStream(&nats.StreamConfig{Name: "JOBS", Subjects: []string{"jobs"}, Retention: nats.WorkQueuePolicy}))
	jobs := must.Get(js.PullSubscribe("jobs", "worker", nats.AckWait(timeout)))
	publish := func() error {
		_, err := js.Publish("jobs", payload)
		return err
	}
	work := func() error {
		fetched, err := jobs.Fetch(1, nats.Context(t.Ctx))
		// A busy machine can cause an election, after which a worker must pull again. The pause includes all of it.
		for errors.Is(err, nats.ErrConsumerLeadershipChanged) {
			t.endedPulls++
			fetched, err = jobs.Fetch(1, nats.Context(t.Ctx))
		}
		if err != nil {
			return err
		}
		return fetched[0].Ack()
	}
	return []step{publish, work}
}

func (t *trial) deviceSteps() []step {
	c := t.join("connected", "quiet/echo")
	echo := func() error {
		c.send(&packet.Packet{Type: packet.Publish, Topic: "quiet/echo", Payload: payload, QoS: 1, ID: 1})
		return cmp.Or(c.receive(), c.receive()) // the PUBACK and the message, in either order
	}
	return []step{echo}
}
