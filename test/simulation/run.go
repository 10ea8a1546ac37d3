package simulation

import (
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"runtime/debug"
	"time"
)

// Options say which run to make.
type Options struct {
	Seed   uint64
	Folder string    // for the stores; it should be in memory
	Out    io.Writer // gets a readable trace; nil: nobody reads
	// Mutation breaks something on purpose, to prove that a checker sees it.
	Mutation Mutation
	// OnlyDevices gives the run MQTT devices instead of the clients that its seed draws.
	OnlyDevices bool
}

// Result is what came of a run.
type Result struct {
	Seed        uint64
	Hash        uint64 // of everything that happened
	Virtual     time.Duration
	Hosts       int
	Acked       int // messages
	Foundings   int
	Faults      int
	Lost        int            // acknowledged messages that physics made unavoidable
	Seen        map[string]int // how often what not every run comes to has come about
	QuietTicks  int            // until everything was live again
	Err         error
	Description string
}

// quietTicks is within how many ticks after the last fault everything has to be
// live again: one lineage, all members voters, all workloads done.
const quietTicks = 3000

const tick = 20 * millisecond

// Run makes one run, which depends on nothing but its options.
func Run(o Options) (result Result) {
	result.Seed = o.Seed
	w := &world{options: o, random: rand.New(rand.NewPCG(o.Seed, 0x686f6c6466617374)), trace: newTrace(o.Out), cached: map[string][]byte{}}
	defer func() {
		if caught := recover(); caught != nil {
			if v, ok := caught.(violation); ok {
				result.Err = fmt.Errorf("%s", v.text)
			} else {
				result.Err = fmt.Errorf("panic: %v\n%s", caught, debug.Stack())
			}
		}
		w.shutDown()
		w.describe(&result)
	}()
	w.plan = w.draw()
	w.build()
	w.after(w.between(second, 3*second), w.trouble)
	if w.plan.upgrades {
		w.after(w.between(second, 3*second), w.upgrade)
	}
	if w.options.Seed%4 == 2 {
		w.replaceLeaders(w.newClient(nil))
	}
	w.runUntil(w.plan.faulty, nil)
	w.calm()
	began := w.now
	if !w.runUntil(began+quietTicks*tick, w.settled) {
		w.fail("not live %d ticks after the last fault: %s", quietTicks, w.missing()+"\n"+w.standing())
	}
	result.QuietTicks = int((w.now - began) / tick)
	if p := w.clients.plant; p != nil {
		p.check(w.leader().member.Machine())
	}
	w.checks.atEnd()
	w.checks.leadSettles()
	return result
}

// build makes a world by its plan, in which nothing goes wrong by itself.
func (w *world) build() {
	if err := os.MkdirAll(w.options.Folder, 0o700); err != nil {
		w.fail("make a folder for the stores: %v", err)
	}
	w.network = newNetwork(w, w.plan.hosts)
	w.nats = &nats{world: w, arrivals: map[[3]int]int64{}}
	w.checks = newChecks(w)
	for i := range w.plan.hosts {
		w.hosts = append(w.hosts, w.addHost(i))
	}
	for _, h := range w.hosts {
		h.restart(w.between(0, 500*millisecond))
	}
	if !w.plan.operated {
		w.addTopics()
	}
	if w.plan.pair && !w.plan.operated {
		w.clients.pair = newPair(w)
		w.clients.pair.start()
	}
	if w.plan.jobs && !w.plan.operated {
		w.clients.jobs = newJobs(w)
	}
	if w.plan.stage && !w.plan.operated {
		w.clients.stage = newStage(w)
	}
	if w.plan.orders && !w.plan.operated {
		w.clients.orders = newOrders(w)
	}
	if w.plan.watchers && !w.plan.operated {
		w.clients.watchers = newWatchers(w)
		if hasWatchers(w.options.Seed) { // a scripted test adds its own
			w.clients.watchers.addLatecomers(nil)
			w.clients.watchers.addLatecomers(w.hosts[0])
			w.clients.watchers.addRewinder()
		}
	}
	if w.plan.devices && !w.plan.operated {
		w.clients.plant = newPlant(w)
	}
	if w.plan.streaming {
		w.clients.stan = newStreaming(w)
	}
}

// shutDown closes the files of all processes.
func (w *world) shutDown() {
	for _, h := range w.hosts {
		if h.process != nil {
			h.process.member.Store().Close()
			h.process.dir.Close()
			h.process = nil
		}
	}
	os.RemoveAll(w.options.Folder)
}

func (w *world) describe(r *Result) {
	r.Hash = w.trace.hash.Sum64()
	r.Virtual = time.Duration(w.now)
	r.Hosts = w.plan.hosts
	if w.checks != nil {
		r.Acked, r.Foundings, r.Lost, r.Faults = w.checks.acked, w.checks.foundings, w.checks.lost, w.checks.faults
		r.Seen = w.checks.seen
	}
	kind := "one at a time"
	if w.plan.disaster {
		kind = "disasters"
	}
	r.Description = fmt.Sprintf("%d members, %s, %s, %d faults, %d acknowledged, %d foundings, live after %d ticks",
		r.Hosts, kind, r.Virtual.Round(time.Millisecond), r.Faults, r.Acked, r.Foundings, r.QuietTicks)
}
