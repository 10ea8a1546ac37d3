package integration

import (
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"holdfast/test/tier"
)

var byDevice = map[string]string{"holdfast.ordered_by": "subject:2"}

// keyWorkers process the numbered steps of devices. They never acknowledge device 0, and every 50th message
// ends the connection of its worker, which another replaces.
type keyWorkers struct {
	t     *testing.T
	nodes []*node
	push  bool
	died  chan struct{}

	mu       sync.Mutex
	handled  int
	finished map[int]int // the last step of each device
}

func (w *keyWorkers) start() {
	worker := withConnection(w.t, connectAll(w.t, w.nodes...))
	handle := func(data []byte, ack func() error) {
		switch finished, dies := w.process(data); {
		case dies:
			worker.nc.Close()
			w.died <- struct{}{}
		case finished:
			_ = ack() // a lost ack only leads to another delivery
		}
	}
	if w.push {
		_, err := worker.nc.QueueSubscribe("deliver", "workers", func(m *nats.Msg) { handle(m.Data, func() error { return m.Ack() }) })
		do(w.t, err)
		return
	}
	consumer, err := worker.js.Consumer(worker.ctx, "STEPS", "w")
	do(w.t, err)
	consuming, err := consumer.Consume(func(m jetstream.Msg) { handle(m.Data(), m.Ack) }, jetstream.PullMaxMessages(4), jetstream.PullExpiry(time.Second))
	do(w.t, err)
	w.t.Cleanup(consuming.Stop)
}

func (w *keyWorkers) process(data []byte) (finished, dies bool) {
	var device, step int
	_, err := fmt.Sscan(string(data), &device, &step)
	w.mu.Lock()
	defer w.mu.Unlock()
	if err != nil || step > w.finished[device]+1 {
		w.t.Errorf("got %q after step %d: %v", data, w.finished[device], err)
	}
	if w.handled++; w.handled%50 == 0 || device == 0 {
		return false, device != 0
	}
	w.finished[device] = max(w.finished[device], step)
	return true, false
}

// await replaces dead workers until that many steps are finished.
func (w *keyWorkers) await(steps int) {
	eventually(w.t, readyLimit, "the workers make no progress", func() error {
		for len(w.died) > 0 {
			<-w.died
			w.start()
		}
		w.mu.Lock()
		defer w.mu.Unlock()
		left := steps
		for _, step := range w.finished {
			left -= step
		}
		if left > 0 {
			return fmt.Errorf("%d steps are left: %v", left, w.finished)
		}
		return nil
	})
}

func TestOrderPerKeySurvivesKilledLeadersAndWorkers(t *testing.T) {
	tier.Long(t)
	requireHoldfast(t)
	t.Parallel()
	t.Run("pull", func(t *testing.T) { keysSurviveKills(t, false) })
	t.Run("push queue group", func(t *testing.T) { keysSurviveKills(t, true) })
}

func keysSurviveKills(t *testing.T, push bool) {
	const devices, steps = 20, 40
	c := startCluster(t, 3)
	admin := withConnection(t, connectAll(t, c.nodes...))
	stream := admin.create(jetstream.StreamConfig{Name: "STEPS", Subjects: []string{"steps.>"}, Retention: jetstream.WorkQueuePolicy})
	config := jetstream.ConsumerConfig{Durable: "w", AckWait: 300 * time.Millisecond, MaxAckPending: devices / 2, Metadata: byDevice}
	if push {
		config.DeliverSubject, config.DeliverGroup = "deliver", "workers"
		_, err := stream.CreatePushConsumer(admin.ctx, config)
		do(t, err)
	} else {
		admin.consumer(stream, config)
	}
	for n := range (devices + 1) * steps {
		admin.mustPublish(fmt.Sprint("steps.", n/steps, ".", n%3), fmt.Sprint(n/steps, n%steps+1))
	}
	workers := &keyWorkers{t: t, nodes: c.nodes, push: push, died: make(chan struct{}, devices*steps), finished: map[int]int{}}
	for range 4 {
		workers.start()
	}
	for round := 1; round <= 2; round++ {
		leader := c.waitReady(t)
		workers.await(round * devices * steps / 4)
		if leader.kill(t); round == 1 {
			leader.wipe(t)
		}
		leader.start(t)
	}
	c.waitReady(t)
	workers.await(devices * steps)
	const labels = `{account="$G",consumer="w",stream="STEPS"}`
	for _, n := range c.nodes {
		n.wantStatusText(t, `consumer "w" of stream "STEPS", account $G: 1; message 1 holds the oldest,`, true)
		n.wantStatusText(t, "has 39 waiting behind it", true)
		_, public, err := get(n.monitorURL("/status"))
		must(t, err)
		wantWords(t, string(public), `"key": "",`)
		n.wantMetric(t, "holdfast_consumer_blocked_keys"+labels+" 1")
		n.wantMetric(t, "holdfast_consumer_oldest_blocked_key_sequence"+labels+" 1")
		n.wantMetric(t, "holdfast_consumer_pending_messages"+labels+" 39")
	}
}

func TestABackupKeepsTheMessagesThatWaitForTheirKeys(t *testing.T) {
	tier.Long(t)
	requireHoldfast(t)
	t.Parallel()
	c := startCluster(t, 1)
	n := c.nodes[0]
	fillKeys(newClient(t, n), n)
	backup := n.backUp(t)
	n.kill(t)
	n.wipe(t)
	n.restore(t, "-", backup)
	n.start(t)
	verifyKeys(newClient(t, c.waitReady(t)))
}
