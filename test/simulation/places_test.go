package simulation

import (
	"testing"

	"github.com/nats-io/nats-server/v2/server"
)

// limitedWorld is a backlogWorld whose consumer has that MaxAckPending.
func limitedWorld(t *testing.T, hosts, jobs, places int) (*world, []*jobWorker) {
	w, workers := backlogWorld(t, hosts, jobs)
	config := *w.leader().member.Machine().Consumer("T0", "W").Config()
	config.MaxAckPending = places
	updated := false
	call(workers[0].client, "CONSUMER.DURABLE.CREATE.T0.W", &server.CreateConsumerRequest{Stream: "T0", Config: config},
		func(response *server.JSApiConsumerCreateResponse, ok bool) { updated = ok && response.Error == nil })
	if !w.runUntil(w.now+5*second, func() bool { return updated }) {
		t.Fatal("the consumer was not updated")
	}
	return w, workers
}

func TestAnUncommittedAckFreesAPlaceUnlessItIsTheOnlyOne(t *testing.T) {
	defer reportViolation(t)
	for _, places := range []int{1, 2} {
		w, workers := limitedWorld(t, 3, 50, places)
		for _, h := range w.hosts {
			h.slowness = 1000
		}
		workers[0].fetch()
		w.runUntil(w.now+40*millisecond, nil) // less than any sync takes
		got := workers[0].jobs
		if (places == 1 && got != 1) || (places > 1 && got <= places) {
			t.Errorf("%d places: the worker got %d jobs without a sync", places, got)
		}
		w.shutDown()
	}
}

// With several places, a power failure may send the workers back by more jobs than there are places. With one place,
// it repeats at most the last job. No job is skipped either way.
func TestAPowerFailureKeepsTheOrderOfASinglePlace(t *testing.T) {
	const jobs, failures = 60, 2
	defer reportViolation(t)
	for _, places := range []int{1, 2} {
		w, workers := limitedWorld(t, 3, jobs, places)
		w.plan.power = 1
		for _, k := range workers {
			k.fetch()
		}
		for range failures {
			before := len(workers[0].firsts)
			w.runUntil(w.now+20*second, func() bool { return len(workers[0].firsts) >= before+20 })
			w.checks.disturbed()
			for _, h := range w.hosts {
				h.crash()
				h.restart(100 * millisecond)
			}
		}
		repeated := finishJobs(t, w, workers, jobs)
		if wentBack := repeated > failures*places; wentBack != (places > 1) {
			t.Errorf("%d places: %d power failures have repeated %d jobs", places, failures, repeated)
		}
		w.shutDown()
	}
}

func TestFreedPlacesOutliveTheirLeader(t *testing.T) {
	const jobs = 100
	defer reportViolation(t)
	w, workers := limitedWorld(t, 3, jobs, 2)
	for _, k := range workers {
		k.fetch()
	}
	for range 3 {
		before := len(workers[0].firsts)
		w.runUntil(w.now+10*second, func() bool { return len(workers[0].firsts) >= before+20 && w.leader() != nil })
		leader := w.leader().host
		w.checks.disturbed()
		leader.crash()
		leader.restart(100 * millisecond)
	}
	if repeated := finishJobs(t, w, workers, jobs); repeated > 0 {
		t.Errorf("%d deliveries were not counted", repeated)
	}
}
