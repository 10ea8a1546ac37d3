package integration

import (
	"bytes"
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/nats-io/nats.go/jetstream"

	"holdfast/test/tier"
)

// TestFileFollowsTheLiveData publishes messages that stay and messages that go to two
// streams, in the same batches. What stays is a small part of every entry of the log,
// and must not keep all of it.
func TestFileFollowsTheLiveData(t *testing.T) {
	tier.Long(t)
	requireHoldfast(t)
	t.Parallel()
	cluster := startCluster(t, 1)
	n := cluster.nodes[0]
	c := newClient(t, n)
	stays := c.create(jetstream.StreamConfig{})
	other := newClient(t, n)
	goes := other.create(jetstream.StreamConfig{MaxMsgs: 100})
	payload := bytes.Repeat([]byte("x"), 16<<10)
	// One connection carries both streams. The server reads two connections in long turns, so their
	// messages may share too few entries to make a compaction due.
	publish := func(subject string, number int) {
		copy(payload, fmt.Sprintf("%08d", number))
		if _, err := c.js.PublishAsync(subject, payload); err != nil {
			t.Fatal(err)
		}
	}
	const count = 1200
	for i := range count {
		publish(c.subject("a"), i)
		for range 6 {
			publish(other.subject("a"), i)
		}
		if i%40 == 39 {
			c.publishedAll()
		}
	}
	state := c.info(stays).State
	check(t, "messages that stay", state.Msgs, count)
	live := int64(state.Bytes + c.info(goes).State.Bytes)
	limit := live*3/2 + 64<<20
	length, _ := n.storeBytes(t)
	if written := int64(7 * count * len(payload)); length > limit || written < limit*5/4 {
		t.Errorf("the files have %d bytes, %d are allowed for %d that live; %d were published", length, limit, live, written)
	}
	eventually(t, readyLimit, "nothing was written again", func() error {
		if !strings.Contains(n.lastLines(500), "log compacted") {
			return errors.New("the log does not say so")
		}
		return nil
	})
	n.kill(t)
	n.start(t)
	cluster.waitReady(t)
	again, err := newClient(t, n).js.Stream(c.ctx, c.stream)
	if err != nil {
		t.Fatal(err)
	}
	check(t, "messages after a crash", again.CachedInfo().State.Msgs, count)
	for seq := uint64(1); seq <= count; seq += 100 {
		m, err := again.GetMsg(c.ctx, seq)
		if err != nil {
			t.Fatal(err)
		}
		check(t, "payload", string(m.Data[:8]), fmt.Sprintf("%08d", seq-1))
	}
}

// TestPurgeGivesItsRoomBack purges most of what a store has. On a RAM disk that is memory,
// and somebody else may want it. A restart before or after the purge changes nothing.
func TestPurgeGivesItsRoomBack(t *testing.T) {
	tier.Long(t)
	requireHoldfast(t)
	t.Parallel()
	t.Run("no restart", func(t *testing.T) { purgeGivesRoomBack(t, false, false) })
	t.Run("restart before", func(t *testing.T) { purgeGivesRoomBack(t, true, false) })
	t.Run("restart after", func(t *testing.T) { purgeGivesRoomBack(t, false, true) })
}

func purgeGivesRoomBack(t *testing.T, restartBefore, restartAfter bool) {
	cluster := startCluster(t, 1)
	n := cluster.nodes[0]
	restart := func() {
		n.stop(t)
		n.start(t)
		cluster.waitReady(t)
	}
	c := newClient(t, n)
	c.create(jetstream.StreamConfig{})
	payload := bytes.Repeat([]byte("x"), 64<<10)
	const published = 320 << 20
	for range published / len(payload) / 32 {
		for range 32 {
			if _, err := c.js.PublishAsync(c.subject("a"), payload); err != nil {
				t.Fatal(err)
			}
		}
		c.publishedAll()
	}
	if taken := n.freshStatus(t).StoreBytes; taken < published {
		t.Fatalf("the store takes %d bytes with %d in it", taken, published)
	}
	if restartBefore {
		restart()
	}
	s, err := newClient(t, n).js.Stream(c.ctx, c.stream)
	do(t, err)
	do(t, s.Purge(c.ctx))
	if restartAfter { // the node stops before it has deleted the dead entries
		restart()
	}
	eventually(t, readyLimit, "the store keeps its room", func() error {
		taken := n.mustStatus(t).StoreBytes
		if _, onDisk := n.storeBytes(t); onDisk > published/2 || onDisk-taken >= 1<<20 || taken > onDisk {
			return fmt.Errorf("it takes %d bytes, and says %d", onDisk, taken)
		}
		return nil
	})
}
