package integration

import (
	"crypto/rand"
	"errors"
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/nats-io/nats.go/jetstream"

	"holdfast/internal/host"
	"holdfast/test/tier"
)

const noFreeSpace = 10023

// startLimited starts a single node with a store limit and further tables.
func startLimited(t *testing.T, limitMB int, tables string) (*cluster, *client) {
	requireHoldfast(t)
	t.Parallel()
	c := newCluster(t, 1)
	n := c.nodes[0]
	n.settings, c.stan = fmt.Sprintf("store_limit_mb = %d\n", limitMB), tables
	n.configure(t, c)
	n.start(t)
	c.waitReady(t)
	return c, newClient(t, n)
}

// check returns the output of `holdfast check`, which must accept the node's file.
func (n *node) check(t *testing.T) string {
	t.Helper()
	e := runToEnd(t, nil, "check", "--config", n.path("holdfast.toml"))
	if e.code != 0 {
		t.Fatalf("check: exit code %d:\n%s", e.code, e.output)
	}
	return e.output
}

// offer publishes so many messages at once, and returns how many of them were stored.
func (c *client) offer(subject string, payload []byte, count int) (stored int) {
	c.t.Helper()
	futures := make([]jetstream.PubAckFuture, count)
	for i := range futures {
		var err error
		futures[i], err = c.js.PublishAsync(subject, payload)
		check(c.t, "publish", err, nil)
	}
	for _, future := range futures {
		select {
		case <-future.Ok():
			stored++
		case err := <-future.Err():
			if refusal, ok := errors.AsType[*jetstream.APIError](err); !ok || refusal.ErrorCode != noFreeSpace {
				c.t.Fatal(err)
			}
		case <-c.ctx.Done():
			c.t.Fatal(c.ctx.Err())
		}
	}
	return stored
}

// pour publishes so many bytes. A publisher may outrun the freeing of space, but its refusal has to end.
func (c *client) pour(subject string, size, atOnce, bytes int) {
	c.t.Helper()
	payload := make([]byte, size)
	rand.Read(payload)
	for bytes > 0 {
		eventually(c.t, readyLimit, "the stream has stopped", func() error {
			stored := c.offer(subject, payload, atOnce)
			if stored == 0 {
				return fmt.Errorf("%d bytes are left", bytes)
			}
			bytes -= stored * (size + len(subject) + 30) // as max_bytes counts
			return nil
		})
	}
}

func TestARingOfTheNamedSizeKeepsRunning(t *testing.T) {
	tier.Long(t)
	for _, test := range []struct{ limitMB, size, atOnce int }{{16, 40, 2000}, {16, 1000, 4}, {32, 16 << 10, 1}, {32, 1_000_000, 1}} {
		t.Run(fmt.Sprint(test.size), func(t *testing.T) {
			cluster, c := startLimited(t, test.limitMB, "")
			ring := jetstream.StreamConfig{Name: "RING", Subjects: []string{"ring"}, MaxBytes: int64(test.limitMB) << 20 * 9 / 10}
			_, err := c.js.CreateStream(c.ctx, ring)
			c.wantErrorCode(err, 10047, "a ring of 90 %")
			named, _ := strconv.Atoi(regexp.MustCompile(`fits a max_bytes of (\d+)`).FindStringSubmatch(err.Error())[1])
			ring.MaxBytes = int64(named) + 1
			_, err = c.js.CreateStream(c.ctx, ring)
			c.wantErrorCode(err, 10047, "one byte more than fits")
			ring.MaxBytes--
			stream, err := c.js.CreateStream(c.ctx, ring)
			check(t, "the named size", err, nil)

			c.pour("ring", test.size, test.atOnce, 4*named)
			if state := c.info(stream).State; int(state.Bytes) < named-test.size-100 || state.FirstSeq < 3*state.Msgs {
				t.Errorf("the ring has not turned over three times: %+v", state)
			}
			// The publisher may just have outrun the freeing of space.
			eventually(t, readyLimit, "there is no room for another stream", func() error {
				_, err := c.js.CreateStream(c.ctx, jetstream.StreamConfig{Name: "OTHER"})
				if err != nil {
					c.wantErrorCode(err, 10047, "another stream")
				}
				return err
			})
			c.pour("OTHER", 1000, 1, 100_000)
			check(t, "a warning", strings.Contains(cluster.nodes[0].check(t), "max_bytes"), false)
		})
	}
}

func TestARingTurnsOverInAFullStore(t *testing.T) {
	tier.Long(t)
	cluster, c := startLimited(t, 16, "")
	ring, err := c.js.CreateStream(c.ctx, jetstream.StreamConfig{Name: "RING", MaxBytes: 1 << 20})
	check(t, "the ring", err, nil)
	_, err = c.js.CreateStream(c.ctx, jetstream.StreamConfig{Name: "HOARD"})
	check(t, "the other stream", err, nil)
	mirror, err := c.js.CreateStream(c.ctx, jetstream.StreamConfig{Name: "COPY", MaxBytes: 200_000, Mirror: &jetstream.StreamSource{Name: "RING"}})
	check(t, "its mirror", err, nil)
	c.pour("RING", 20_000, 1, 1<<20)
	payload := make([]byte, 10_000) // smaller than the ring's messages, so it leaves no space for one of them
	eventually(t, readyLimit, "the store does not fill up", func() error {
		for c.offer("HOARD", payload, 10) > 0 {
		}
		if s, err := cluster.nodes[0].status(); err != nil || s.Shortage == "" {
			return fmt.Errorf("%q, %v", s.Shortage, err)
		}
		return nil
	})
	for range 30 { // the other stream takes whatever the ring frees
		c.pour("RING", 20_000, 1, 100_000)
		c.offer("HOARD", payload, 40)
	}
	if state := c.info(ring).State; state.FirstSeq < 2*state.Msgs || state.Bytes < 1_000_000 {
		t.Errorf("the ring has not turned over twice: %+v", state)
	}
	eventually(t, readyLimit, "the mirror has stopped", func() error {
		if got, want := c.info(mirror).State.LastSeq, c.info(ring).State.LastSeq; got != want {
			return fmt.Errorf("at %d of %d", got, want)
		}
		return nil
	})
}

func TestAStreamWithoutLimitsLeavesSpaceForSmallWriters(t *testing.T) {
	tier.Long(t)
	cluster, c := startLimited(t, 32, "")
	logs, err := c.js.CreateStream(c.ctx, jetstream.StreamConfig{Name: "LOGS"})
	must(t, err)
	_, err = c.js.CreateStream(c.ctx, jetstream.StreamConfig{Name: "ORDERS"})
	must(t, err)
	// A flood is also refused for a moment when it outruns the measurements of the disk, so it has to go on.
	eventually(t, readyLimit, "the store is full", func() error {
		for _, size := range []int{60_000, 2000} {
			payload := make([]byte, size)
			for stored := 1; stored > 0; {
				rand.Read(payload)
				stored = c.offer("LOGS", payload, 8)
			}
		}
		return cluster.nodes[0].compareStatusText("publishes are refused", true)
	})
	check(t, "stored orders", c.offer("ORDERS", []byte("eggs"), 1), 1)

	must(t, logs.Purge(c.ctx))
	cluster.nodes[0].wantStatusText(t, "publishes are refused", false)
	c.pour("LOGS", 60_000, 1, 2<<20)
}

// The file is one that release 0.4 loads, so the ring is created.
func TestADeclaredRingThatIsTooLargeGetsAWarningWhoseRemedyWorks(t *testing.T) {
	tier.Long(t)
	const table = "\n[[stream]]\nname = 'FRAMES'\nmax_bytes = '%dMiB'\n"
	const warning = `stream "FRAMES" of account $G discards old messages only at 15 MiB, but the store's limit of 16 MiB fits 6 MiB`
	cluster, c := startLimited(t, 16, fmt.Sprintf(table, 15))
	n := cluster.nodes[0]
	wantWords(t, n.check(t), "warning:", warning)
	n.wantStatusText(t, warning, true)
	for c.offer("FRAMES", make([]byte, 16<<10), 1) > 0 {
	}

	cluster.stan = fmt.Sprintf(table, 6) + "allow_shrink = true\n"
	n.configure(t, cluster)
	checked := n.check(t)
	check(t, "the warning of the ring", strings.Contains(checked, "discards old messages"), false)
	wantWords(t, checked, `the new max_bytes of stream "FRAMES" removes messages`)
	n.reload(t)
	n.wantStatusText(t, "max_bytes", false)
	c.pour("FRAMES", 16<<10, 1, 12<<20)
}

func TestCheckAndStatusWarnOfSizesThatCannotFit(t *testing.T) {
	cluster, c := startLimited(t, 1<<30, "")
	n := cluster.nodes[0]
	diskBytes, _ := host.DiskBytes(n.store())
	_, err := c.js.CreateStream(c.ctx, jetstream.StreamConfig{Name: "A", MaxBytes: 2 * diskBytes})
	c.wantErrorCode(err, 10047, "a ring beyond the file system")
	for _, name := range []string{"A", "B"} {
		_, err := c.js.CreateStream(c.ctx, jetstream.StreamConfig{Name: name, MaxBytes: diskBytes / 2})
		check(t, "a ring within the limit", err, nil)
	}
	warnings := []string{"store_limit_mb counts MiB and not bytes", "2 streams discard old messages only at", "the store's disk space"}
	for _, warning := range warnings {
		n.wantStatusText(t, warning, true)
	}
	wantWords(t, n.check(t), warnings...)
	n.kill(t)
	wantWords(t, n.check(t), warnings...)
}
