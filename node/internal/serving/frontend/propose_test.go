package frontend

import (
	"testing"
	"time"

	"holdfast/node/machine"
)

// publishers is a front end whose clients wait for each response.
type publishers struct{ *testProtocol }

func (publishers) Applied(*Waiter, []byte, *machine.Result) bool { return true }

// publishAfter lets time pass, and then adds a publish.
func (p publishers) publishAfter(pause time.Duration) {
	p.log.elapsed += pause
	p.batcher.MakeRoom(CommandOverhead)
	p.batcher.Builder().LimitAccount(&machine.DefaultLimits)
	p.batcher.Wait(Waiter{Completion: p}, []byte("reply"))
	p.batcher.Flush(false)
}

// answeredTogether returns so many publishers, which have just got their responses after a commit of 10 ms.
func answeredTogether(t *testing.T, count int) publishers {
	p := publishers{newTestProtocol(t)}
	p.batcher.queue.Pause(true)
	for range count {
		p.publishAfter(0)
	}
	p.batcher.queue.Pause(false)
	p.batcher.Flush(false)
	p.log.elapsed += 10 * time.Millisecond
	p.commit()
	return p
}

func TestPublishersThatComeBackLateShareOneCommit(t *testing.T) {
	p := answeredTogether(t, 64)
	p.log.elapsed += 3 * time.Millisecond
	for range 64 {
		if len(p.log.entries) > 1 {
			t.Fatal("a batch did not wait for the other publishers")
		}
		p.publishAfter(30 * time.Microsecond)
	}
	if len(p.log.entries) != 2 {
		t.Error("the batch waits although all publishers are back")
	}
}

func TestABatchStopsWaitingForPublishers(t *testing.T) {
	for answered, want := range map[int]time.Duration{2: 2200 * time.Microsecond, 64: 5 * time.Millisecond} {
		p := answeredTogether(t, answered)
		p.publishAfter(0)
		if got := time.Duration(p.batcher.Wake() - p.log.Now()); got != want || len(p.log.entries) != 1 {
			t.Errorf("%d publishers: %d entries, and the wait ends after %v, want %v", answered, len(p.log.entries), got, want)
		}
		p.log.elapsed += want
		if p.batcher.Flush(false); len(p.log.entries) != 2 {
			t.Errorf("%d publishers: the batch still waits", answered)
		}
	}
}

// commitAndWait applies the batch in flight after 10 ms, during which so many publishes arrive. It reports whether
// the next batch waits, and lets that wait pass without a further publish.
func (p publishers) commitAndWait(arrivals int) (waited bool) {
	for range arrivals {
		p.publishAfter(10 * time.Millisecond / time.Duration(arrivals))
	}
	proposed := len(p.log.entries)
	p.commit()
	p.batcher.Flush(false)
	if len(p.log.entries) > proposed {
		return false
	}
	p.log.elapsed += time.Duration(p.batcher.Wake() - p.log.Now())
	p.batcher.Flush(false)
	return true
}

func TestBatchesSeldomWaitForPublishersThatFollowAClock(t *testing.T) {
	p := publishers{newTestProtocol(t)}
	p.publishAfter(0)
	waits := 0
	for range 1000 {
		if p.commitAndWait(20) {
			waits++
		}
	}
	if waits < 3 || waits > 12 {
		t.Errorf("%d of 1000 batches have waited, want a few, to find out whether the publishers have changed", waits)
	}
}
