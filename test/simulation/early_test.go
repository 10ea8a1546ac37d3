package simulation

import (
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/test/tier"
)

// jobWorker fetches one message at a time, and acknowledges it.
type jobWorker struct {
	*consumer
	confirms bool
	// firsts counts by stream sequence how often a message came as a first delivery. All workers share it.
	firsts map[string]int
	jobs   int
}

func (k *jobWorker) fetch() {
	w := k.topic.world
	r := &request{subject: "$JS.API.CONSUMER.MSG.NEXT." + k.key(), payload: []byte(`{"batch":1,"expires":500000000}`)}
	r.answer = func(m *outgoing) bool {
		if m == nil || m.status() != "" {
			w.after(20*millisecond, k.fetch)
			return true
		}
		k.jobs++
		w.checks.received(m)
		if token := strings.Split(m.reply, "."); token[4] == "1" {
			k.firsts[token[5]]++
		}
		if k.confirms {
			k.confirm(m.reply)
		} else {
			k.acknowledge(m.reply)
		}
		k.fetch()
		return true
	}
	k.client.ask(r, second)
}

// backlogWorld has that many jobs, and a worker at each host. Its disks are slow, and its network is fast.
func backlogWorld(t *testing.T, hosts, jobs int) (w *world, workers []*jobWorker) {
	w = calmWorld(t, 1, func(p *plan) {
		p.hosts, p.publishers, p.senders, p.checkpointBytes = hosts, 0, true, 16<<20
	})
	w.runUntil(8*second, nil)
	topic, firsts := w.clients.topics[0], map[string]int{}
	for range jobs {
		topic.senders[0].send()
	}
	for _, h := range w.hosts {
		worker := &consumer{topic: topic, client: w.newClient(h), name: "W"}
		workers = append(workers, &jobWorker{consumer: worker, confirms: h.number > 0, firsts: firsts})
	}
	w.runUntil(w.now+second, nil)
	config := server.ConsumerConfig{Durable: "W", AckPolicy: server.AckExplicit, AckWait: time.Second}
	call(workers[0].client, "CONSUMER.DURABLE.CREATE.T0.W", &server.CreateConsumerRequest{Stream: "T0", Config: config},
		func(*server.JSApiConsumerCreateResponse, bool) {})
	w.runUntil(w.now+second, nil)
	w.plan.latency = 50 * millisecond
	return w, workers
}

// finishJobs waits until the backlog is acknowledged, and returns how many first deliveries were repeated.
func finishJobs(t *testing.T, w *world, workers []*jobWorker, jobs int) (repeated int) {
	t.Helper()
	done := func() bool {
		leader := w.leader()
		return leader != nil && leader.member.Machine().Consumer("T0", "W").State().AckFloor.Stream >= uint64(jobs)
	}
	if !w.runUntil(w.now+30*second, done) {
		t.Fatalf("the jobs were not finished\n%s", w.standing())
	}
	w.checks.floors(w.leader())
	for _, count := range workers[0].firsts {
		repeated += count - 1
	}
	return repeated
}

func TestAFirstDeliveryWaitsForNoDisk(t *testing.T) {
	defer reportViolation(t)
	for _, hosts := range []int{1, 3} {
		w, workers := backlogWorld(t, hosts, 50)
		for _, h := range w.hosts {
			h.slowness = 1000
		}
		before := w.leader().member.Machine().Consumer("T0", "W").NextSeq()
		workers[0].fetch()
		w.runUntil(w.now+40*millisecond, nil) // less than any sync takes
		if after := w.leader().member.Machine().Consumer("T0", "W").NextSeq(); after != before || workers[0].jobs < 3 {
			t.Errorf("%d hosts: the worker got %d jobs, and %d deliveries are committed", hosts, workers[0].jobs, after-before)
		}
		w.shutDown()
	}
}

// Another leader may have confirmed the ack of the message that such a leader takes for new.
func TestALeaderThatIsCutOffSendsNothingEarly(t *testing.T) {
	defer reportViolation(t)
	w, workers := backlogWorld(t, 3, 50)
	leader := w.leader().host
	w.blockFor(leader, w.waysOf(leader), 2*second, func() {})
	workers[leader.number].fetch()
	w.runUntil(w.now+second, nil)
	if got := workers[leader.number].jobs; got > 0 {
		t.Errorf("the worker got %d jobs", got)
	}
}

func TestEarlyDeliveriesOutliveTheirLeader(t *testing.T) {
	tier.Long(t)
	const jobs = 600
	defer reportViolation(t)
	w, workers := backlogWorld(t, 3, jobs)
	for _, k := range workers {
		k.fetch()
	}
	for range 4 {
		before := len(workers[0].firsts)
		w.runUntil(w.now+10*second, func() bool { return len(workers[0].firsts) >= before+50 && w.leader() != nil })
		leader := w.leader().host
		w.checks.disturbed()
		leader.crash()
		leader.restart(100 * millisecond)
	}
	if repeated := finishJobs(t, w, workers, jobs); repeated > 0 {
		t.Errorf("%d deliveries were not counted", repeated)
	}
}

func TestALostEarlyDeliverySkipsNoJob(t *testing.T) {
	tier.Long(t)
	const jobs = 600
	defer reportViolation(t)
	for _, hosts := range []int{1, 3} {
		w, workers := backlogWorld(t, hosts, jobs)
		w.plan.power = 1
		for _, k := range workers {
			k.fetch()
		}
		for range 4 {
			before := len(workers[0].firsts)
			w.runUntil(w.now+20*second, func() bool { return len(workers[0].firsts) >= before+50 })
			w.checks.disturbed()
			for _, h := range w.hosts {
				h.crash()
				h.restart(100 * millisecond)
			}
		}
		if finishJobs(t, w, workers, jobs) == 0 {
			t.Errorf("%d hosts: no power failure has lost a delivery", hosts)
		}
		w.shutDown()
	}
}
