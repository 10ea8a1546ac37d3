package integration

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
)

// ledger remembers what publishers were told, to hold the cluster to it.
type ledger struct {
	mu      sync.Mutex
	acked   map[uint64]string // stream sequence → payload
	refused []error           // publishes that got no PubAck
	told    error             // the first acknowledgement that contradicts another
}

func newLedger() *ledger { return &ledger{acked: make(map[uint64]string)} }

// record notes the outcome of one publish.
func (l *ledger) record(payload string, ack *jetstream.PubAck, err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if err != nil {
		l.refused = append(l.refused, err)
		return
	}
	if other, taken := l.acked[ack.Sequence]; taken && other != payload && l.told == nil {
		l.told = fmt.Errorf("sequence %d was acknowledged for %q and for %q", ack.Sequence, other, payload)
	}
	l.acked[ack.Sequence] = payload
}

func (l *ledger) counts() (acked, refused int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.acked), len(l.refused)
}

// awaitProgress waits until a running load has had another 200 publishes acknowledged.
func (l *ledger) awaitProgress(t testing.TB) {
	t.Helper()
	const publishes = 200
	before, _ := l.counts()
	eventually(t, readyLimit, "the load makes no progress", func() error {
		if acked, _ := l.counts(); acked < before+publishes {
			return fmt.Errorf("%d of %d publishes are acknowledged; refusals: %q", acked-before, publishes, l.errors())
		}
		return nil
	})
}

// wantNoneRefused expects that every publish of a load was acknowledged, and that there
// were any; when says what happened meanwhile.
func (l *ledger) wantNoneRefused(t *testing.T, when string) {
	t.Helper()
	acked, refused := l.counts()
	t.Logf("%d publishes acknowledged %s", acked, when)
	if acked == 0 {
		t.Errorf("no publish was acknowledged %s: that is no test", when)
	}
	if refused > 0 {
		t.Errorf("%d publishes failed %s: %q", refused, when, l.errors())
	}
}

// wantCarried holds a load to the promise that clients do not notice a change of leader. Up to
// plannedTerm, leaders have handed over in order, and no publish may fail. After any other election,
// a publish may also get error 10008, which the limits of the promise name.
func (n *node) wantCarried(t *testing.T, l *ledger, plannedTerm uint64, when string) {
	t.Helper()
	if term := n.mustStatus(t).Term; term > plannedTerm {
		t.Logf("%d elections without a handover; %d publishes got error 10008", term-plannedTerm, l.dropInDoubt())
	}
	l.wantNoneRefused(t, when)
}

// dropInDoubt forgets the publishes that got error 10008, and returns their number.
func (l *ledger) dropInDoubt() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	before := len(l.refused)
	l.refused = slices.DeleteFunc(l.refused, inDoubt)
	return before - len(l.refused)
}

// inDoubt reports whether err is error 10008: the node could not learn in time if the message is stored.
func inDoubt(err error) bool {
	refusal, ok := errors.AsType[*jetstream.APIError](err)
	return ok && refusal.ErrorCode == 10008
}

// errors are the distinct reasons of refused publishes with their numbers.
func (l *ledger) errors() []string {
	l.mu.Lock()
	defer l.mu.Unlock()
	counts := make(map[string]int)
	for _, err := range l.refused {
		counts[err.Error()]++
	}
	var lines []string
	for reason, count := range counts {
		lines = append(lines, fmt.Sprintf("%d × %s", count, reason))
	}
	slices.Sort(lines)
	return lines
}

// verify reads the whole stream through one node and expects every acknowledged
// message at the sequence that its publisher was told.
func (l *ledger) verify(t *testing.T, n *node, stream string) {
	t.Helper()
	c := newClient(t, n)
	s, err := c.js.Stream(c.ctx, stream)
	if err != nil {
		t.Fatalf("stream through %s: %v", n.name, err)
	}
	stored := c.readAll(s)
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.told != nil {
		t.Error(l.told)
	}
	lost := 0
	for sequence, payload := range l.acked {
		if got, there := stored[sequence]; !there || got != payload {
			if lost++; lost <= 5 {
				t.Errorf("through %s: message %d is %q, %q was acknowledged", n.name, sequence, got, payload)
			}
		}
	}
	if lost > 0 {
		t.Errorf("through %s: %d of %d acknowledged messages are lost", n.name, lost, len(l.acked))
	}
}

// awaitMessages waits until a stream has stored another count messages.
func (c *client) awaitMessages(s jetstream.Stream, count uint64) {
	c.t.Helper()
	var wanted uint64
	eventually(c.t, readyLimit, "the stream does not grow", func() error {
		ctx, cancel := context.WithTimeout(c.ctx, callLimit)
		defer cancel()
		info, err := s.Info(ctx)
		if err != nil {
			return err
		}
		if wanted == 0 {
			wanted = info.State.LastSeq + count
		}
		if info.State.LastSeq < wanted {
			return fmt.Errorf("its last sequence is %d, want %d", info.State.LastSeq, wanted)
		}
		return nil
	})
}

// readAll returns every message of a stream by its sequence, also if its leader changes
// meanwhile.
func (c *client) readAll(s jetstream.Stream) map[uint64]string {
	c.t.Helper()
	must := func(err error) {
		c.t.Helper()
		if err != nil {
			c.t.Fatalf("read stream: %v", err)
		}
	}
	info, err := s.Info(c.ctx)
	must(err)
	consumer, err := s.OrderedConsumer(c.ctx, jetstream.OrderedConsumerConfig{})
	must(err)
	messages, err := consumer.Messages()
	must(err)
	defer messages.Stop()
	stored := make(map[uint64]string)
	for uint64(len(stored)) < info.State.Msgs {
		m, err := messages.Next(jetstream.NextMaxWait(callLimit))
		must(err)
		stored[c.metadata(m).Sequence.Stream] = string(m.Data())
	}
	return stored
}

// load is a set of publishers that go on until they are stopped.
type load struct {
	ledger *ledger
	stop   context.CancelFunc
	done   sync.WaitGroup
}

// startLoad begins a load on a ledger.
func startLoad(t testing.TB, ledger *ledger) (*load, context.Context) {
	ctx, cancel := context.WithCancel(context.Background())
	l := &load{ledger: ledger, stop: cancel}
	t.Cleanup(l.finish)
	return l, ctx
}

// finish ends the publishers and waits for their last answers.
func (l *load) finish() {
	l.stop()
	l.done.Wait()
}

// publishers adds publishers that send one message after the other over nc and
// wait at most limit for each PubAck, otherwise as nats.go does by default.
func (l *load) publishers(t *testing.T, ctx context.Context, nc *nats.Conn, count int, subject string, limit time.Duration) {
	t.Helper()
	js, err := jetstream.New(nc)
	if err != nil {
		t.Fatal(err)
	}
	for range count {
		l.done.Go(func() {
			name := randomWord()
			for i := 0; ctx.Err() == nil; i++ {
				payload := fmt.Sprintf("%s-%d", name, i)
				call, cancel := context.WithTimeout(context.Background(), limit)
				ack, err := js.Publish(call, subject, []byte(payload))
				cancel()
				l.ledger.record(payload, ack, err)
			}
		})
	}
}

// asyncPublisher adds a publisher that keeps messages outstanding, as nats.go
// does by default, and never waits for a single one.
func (l *load) asyncPublisher(t *testing.T, ctx context.Context, nc *nats.Conn, subject string, outstanding int) {
	t.Helper()
	js, err := jetstream.New(nc, jetstream.WithPublishAsyncMaxPending(outstanding))
	if err != nil {
		t.Fatal(err)
	}
	l.done.Go(func() {
		name := randomWord()
		var answers sync.WaitGroup
		for i := 0; ctx.Err() == nil; i++ {
			payload := fmt.Sprintf("%s-%d", name, i)
			future, err := js.PublishAsync(subject, []byte(payload), jetstream.WithStallWait(callLimit))
			if err != nil {
				l.ledger.record(payload, nil, err)
				continue
			}
			answers.Go(func() {
				select {
				case ack := <-future.Ok():
					l.ledger.record(payload, ack, nil)
				case err := <-future.Err():
					l.ledger.record(payload, nil, err)
				case <-time.After(callLimit):
					l.ledger.record(payload, nil, fmt.Errorf("no answer to an async publish within %v", callLimit))
				}
			})
			time.Sleep(500 * time.Microsecond) // a load, not a benchmark
		}
		answers.Wait()
	})
}
