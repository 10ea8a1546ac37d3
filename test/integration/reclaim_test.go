package integration

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"holdfast/test/tier"
	"holdfast/test/wait"
)

// interleaved is a set of streams whose messages share the entries of the log.
type interleaved struct {
	t       *testing.T
	payload []byte
	acked   map[string]uint64 // messages, by stream
}

// fillInterleaved publishes until that is refused. Each letter of the pattern names the stream of one
// message, and inFlight messages are sent together, with a pause after them.
func fillInterleaved(t *testing.T, n *node, pattern string, size, inFlight int, pause time.Duration) *interleaved {
	t.Helper()
	c, names := newClient(t, n), strings.Split(pattern, "")
	s := &interleaved{t: t, payload: []byte(strings.Repeat("x", size)), acked: map[string]uint64{}}
	for _, name := range names {
		_, err := c.js.CreateStream(c.ctx, jetstream.StreamConfig{Name: name})
		do(t, err)
	}
	for sent, full := 0, false; !full; {
		var futures []jetstream.PubAckFuture
		for ; len(futures) < inFlight; sent++ {
			future, err := c.js.PublishAsync(names[sent%len(names)], s.payload)
			do(t, err)
			futures = append(futures, future)
		}
		for _, future := range futures {
			select {
			case ack := <-future.Ok():
				s.acked[ack.Stream]++
			case err := <-future.Err():
				wantNoRoom(t, err)
				full = true
			case <-c.ctx.Done():
				t.Fatal("a publish got no response")
			}
		}
		time.Sleep(pause)
	}
	return s
}

func (s *interleaved) purge(n *node, name string) {
	s.t.Helper()
	c := newClient(s.t, n)
	stream, err := c.js.Stream(c.ctx, name)
	do(s.t, err)
	do(s.t, stream.Purge(c.ctx))
	delete(s.acked, name)
}

// wantReadable counts the messages of each stream, and reads a hundred of them.
func (s *interleaved) wantReadable(n *node) {
	s.t.Helper()
	c := newClient(s.t, n)
	for name, count := range s.acked {
		stream, err := c.js.Stream(c.ctx, name)
		do(s.t, err)
		check(s.t, "messages of "+name, stream.CachedInfo().State.Msgs, count)
		for seq := uint64(1); seq <= count; seq += count/100 + 1 {
			m, err := stream.GetMsg(c.ctx, seq)
			do(s.t, err)
			check(s.t, "payload", string(m.Data), string(s.payload))
		}
	}
}

// wantSpace expects a purged stream to accept 1 MiB within a minute.
func (s *interleaved) wantSpace(n *node, name string) {
	s.t.Helper()
	c, payload, left := newClient(s.t, n), make([]byte, 64<<10), 16
	wait.For(s.t, time.Minute, "publishing does not resume", func() error {
		for ; left > 0; left-- {
			if _, err := c.js.Publish(s.t.Context(), name, payload); err != nil {
				return fmt.Errorf("%d messages are left: %w", left, err)
			}
		}
		return nil
	})
}

func TestPurgeOfAnInterleavedStreamFreesFullDisks(t *testing.T) {
	tier.Long(t)
	requireHoldfast(t)
	t.Parallel()
	for name, test := range map[string]struct {
		limitsMB       []int // the first member leads
		pattern        string
		size, inFlight int
		atFullSpeed    bool
	}{
		"all members are full":    {[]int{24, 24, 24}, "AAAP", 1000, 256, false},
		"only followers are full": {[]int{0, 24, 24}, "AAAP", 1000, 256, false},
		"seven streams stay":      {[]int{40}, "ABCDEFGP", 1000, 256, false},
		"small messages":          {[]int{16}, "AAAP", 64, 2000, false},
		"one message in an entry": {[]int{16}, "AABP", 2500, 1, false},
		"large messages":          {[]int{0, 24, 24}, "AAAP", 60_000, 8, false},
		"a flood at one node":     {[]int{40}, "AP", 1000, 256, true},
		"a flood at three":        {[]int{24, 24, 24}, "AP", 1000, 256, true},
		"a flood of small ones":   {[]int{16}, "AP", 64, 2000, true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := newCluster(t, len(test.limitsMB))
			for i, n := range c.nodes {
				n.limitStore(t, c, test.limitsMB[i])
				n.start(t)
			}
			n := c.nodes[0]
			if c.waitReady(t) != n {
				client := newClient(t, n)
				client.create(jetstream.StreamConfig{})
				c.handTo(t, n, client.stream)
			}
			// The leader learns of the members' space at intervals, and their reserves take what comes in between.
			// At full speed, that can be more than a small purge frees. So a flood is followed by a purge of half the data.
			var pause time.Duration
			if !test.atFullSpeed {
				const bytesPerSecond = 2 << 20
				pause = time.Duration(test.size*test.inFlight) * time.Second / bytesPerSecond
			}
			streams := fillInterleaved(t, n, test.pattern, test.size, test.inFlight, pause)
			streams.purge(n, "P")
			streams.wantSpace(n, "P")
			streams.wantReadable(n)
		})
	}
}

func TestStoreAboveItsLimitServesReadsAndDeletes(t *testing.T) {
	tier.Long(t)
	requireHoldfast(t)
	t.Parallel()
	for name, test := range map[string]struct {
		key               string
		compact           bool
		beforeMB, afterMB int
		inFlight          int
		warning           string
	}{
		"encryption is turned on": {"key", false, 16, 16, 1, "may outgrow its limit of 16 MiB"},
		"the limit is lowered":    {"", false, 28, 16, 64, "more than its limit of 16 MiB"},
		"lowered after a compact": {"", true, 32, 16, 64, "more than its limit of 16 MiB"}, // check tolerates up to 18 MiB
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := newCluster(t, 1)
			n := c.nodes[0]
			n.limitStore(t, c, test.beforeMB)
			n.start(t)
			c.waitReady(t)
			// Two entries of one such message fill a page, unless they are encrypted.
			streams := fillInterleaved(t, n, "APPPPPPQ", 3985, test.inFlight, 0)
			n.stop(t)
			if test.compact {
				n.command(t, 0, "compact")
			}
			n.useKeys(t, c, test.key, "")
			n.limitStore(t, c, test.afterMB)
			if output := n.command(t, 0, "check"); !strings.Contains(output, test.warning) {
				t.Errorf("check does not warn:\n%s", output)
			}
			n.start(t)
			c.waitReady(t)
			streams.wantReadable(n)
			streams.purge(n, "Q")                                       // this is not enough
			_, err := newClient(t, n).js.Publish(t.Context(), "P", nil) // the empty Q is a small writer
			wantNoRoom(t, err)
			n.kill(t)
			n.start(t)
			c.waitReady(t)
			streams.purge(n, "P")
			streams.wantSpace(n, "P")
			streams.wantReadable(n)
			wait.Until(t, time.Minute, "the files stay above the limit", func() bool {
				_, onDisk := n.storeBytes(t)
				return onDisk <= int64(test.afterMB+1)<<20
			})
		})
	}
}
