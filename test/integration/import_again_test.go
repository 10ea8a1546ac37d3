package integration

import (
	"errors"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"holdfast/node/offline"
	"holdfast/test/tier"
)

// Each seed draws a stream that has lost its last messages, and a series of imports that are cut short,
// with and without --add, or lose their connection. The export has gaps, repeated payloads, and dates in the past or the future.
// In some runs a consumer removes all messages between two imports.
func TestAnySeriesOfImportsStoresEachMessageOnceAndInOrder(t *testing.T) {
	tier.Long(t)
	requireHoldfast(t)
	t.Parallel()
	n := startCluster(t, 1).nodes[0]
	c := newClient(t, n)
	for seed := range uint64(60) {
		random, name := rand.New(rand.NewPCG(seed, 0)), fmt.Sprint("S", seed)
		stream := c.create(jetstream.StreamConfig{Name: name, Subjects: []string{name}})
		kept, payloads, gap, consumed := 5*random.IntN(2), []int{1, 2, 1e9}[seed%3], 1+2*random.IntN(2), random.IntN(3) == 0
		date := time.Now().AddDate(2*random.IntN(2)-1, 0, 0)

		var lines []offline.Line
		var want, got []string
		for sequence := uint64(0); len(lines) < 50; {
			payload, at := fmt.Sprint(random.IntN(payloads)), date.Add(time.Duration(random.IntN(1e9)))
			if len(lines) < kept {
				ack, err := c.js.Publish(c.ctx, name, []byte(payload))
				must(t, err)
				sequence = ack.Sequence
				m, err := stream.GetMsg(c.ctx, sequence)
				must(t, err)
				at = m.Time
			} else {
				sequence += uint64(1 + random.IntN(gap))
			}
			lines, want = append(lines, offline.Line{Stream: name, Subject: name, Sequence: sequence, Time: &at, Data: []byte(payload)}), append(want, payload)
		}

		var out strings.Builder
		for round := range 6 {
			count, add := random.IntN(len(lines)), random.IntN(2) == 0
			if round >= 3 {
				count, add = len(lines), round != 4
			}
			fmt.Fprintf(&out, "%d lines, --add %t: ", count, add)
			choice, err := offline.Choice{Stream: "*", Add: add}, errInterrupted
			if count < len(lines) && random.IntN(2) == 0 {
				c.importAndDisconnect(n, &out, lines[:count], name, choice)
			} else {
				err = offline.Import(c.ctx, &out, interruptedExport(lines, count), c.nc, choice)
			}
			if err != nil && !errors.Is(err, errInterrupted) && !(consumed && errors.Is(err, offline.ErrIncomplete)) {
				t.Fatalf("seed %d: %v\n%s", seed, err, &out)
			}
			for last := c.info(stream).State.LastSeq; uint64(len(got)) < last; {
				m, err := stream.GetMsg(c.ctx, uint64(len(got)+1))
				must(t, err)
				got = append(got, string(m.Data))
			}
			if consumed {
				must(t, stream.Purge(c.ctx))
			}
		}
		if !slices.Equal(got, want) {
			t.Fatalf("seed %d: the stream has had\n%q, want\n%q\n%s", seed, got, want, &out)
		}
	}
}

// The stream has had two messages, and a consumer removes everything after each import. One message is
// too large at first.
func TestARepeatedImportKnowsWhatADrainedStreamHasHad(t *testing.T) {
	tier.Long(t)
	requireHoldfast(t)
	t.Parallel()
	c := newClient(t, startCluster(t, 1).nodes[0])
	config := jetstream.StreamConfig{Name: "S", Subjects: []string{"s"}, MaxMsgSize: 100}
	stream := c.create(config)
	c.mustPublish("s", "old")
	c.mustPublish("s", "old")
	large := strings.Repeat("x", 101)
	var lines []offline.Line
	for i, payload := range []string{"a", large, "b"} {
		lines = append(lines, offline.Line{Stream: "S", Subject: "s", Sequence: uint64(3 + i), Data: []byte(payload)})
	}
	wantStored := func(add bool, want ...string) {
		t.Helper()
		must(t, stream.Purge(c.ctx))
		var out strings.Builder
		c.wantError(offline.Import(c.ctx, &out, interruptedExport(lines, len(lines)), c.nc, offline.Choice{Stream: "*", Add: add}), offline.ErrIncomplete, "the import")
		if got := slices.Sorted(maps.Values(c.readAll(stream))); !slices.Equal(got, want) {
			t.Fatalf("it has stored %q, want %q\n%s", got, want, &out)
		}
	}
	wantStored(false)
	wantStored(true, "a", "b")
	config.MaxMsgSize = -1
	_, err := c.js.UpdateStream(c.ctx, config)
	must(t, err)
	wantStored(false)
	wantStored(true, large)
	wantStored(true)
}

// An import loses its connection. Then a client's message takes the sequence of the second message, and is removed.
func TestARepeatedImportSkipsNothingInSilence(t *testing.T) {
	tier.Long(t)
	requireHoldfast(t)
	t.Parallel()
	n := startCluster(t, 1).nodes[0]
	c := newClient(t, n)
	stream := c.create(jetstream.StreamConfig{Name: "S", Subjects: []string{"s"}})
	lines := []offline.Line{{Stream: "S", Subject: "s", Sequence: 1}, {Stream: "S", Subject: "s", Sequence: 2}, {Stream: "S", Subject: "s", Sequence: 3, Data: []byte("last")}}
	c.importAndDisconnect(n, io.Discard, lines[:1], "s", plainImport)
	must(t, stream.DeleteMsg(c.ctx, c.mustPublish("s", "other").Sequence))
	for _, add := range []bool{false, false, true} {
		err := offline.Import(c.ctx, io.Discard, interruptedExport(lines, 3), c.nc, offline.Choice{Stream: "*", Add: add})
		c.wantError(err, offline.ErrIncomplete, fmt.Sprint("the import with --add ", add))
	}
}

func TestImportAddsWithoutAccessToItsRecords(t *testing.T) {
	tier.Long(t)
	requireHoldfast(t)
	t.Parallel()
	const users = `authorization { users: [{user: u, password: u, permissions: {publish: {deny: "$JS.API.STREAM.MSG.GET.KV_holdfast_imports"}}}] }`
	c := in(t, newCluster(t, 1).configureAll(t, users, "").startFormed(t), "u")
	c.create(jetstream.StreamConfig{Name: "S", Subjects: []string{"s"}})
	c.mustPublish("s", "first")
	var out strings.Builder
	must(t, offline.Import(c.ctx, &out, interruptedExport([]offline.Line{{Stream: "S", Subject: "s", Sequence: 2}}, 1), c.nc, offline.Choice{Stream: "*", Add: true}))
	if next := c.mustPublish("s", "third").Sequence; next != 3 || !strings.Contains(out.String(), "may not read the bucket") {
		t.Errorf("the next message has sequence %d, and the import says: %s", next, &out)
	}
}

var errInterrupted = errors.New("interrupted")

// importAndDisconnect loses the connection when the stream of that subject has handled the lines, and before the import has recorded them.
func (c *client) importAndDisconnect(n *node, out io.Writer, lines []offline.Line, subject string, choice offline.Choice) {
	nc := n.connect(c.t, nats.NoReconnect())
	export := func(fn func(*offline.Line) error) error {
		must(c.t, interruptedExport(lines, len(lines))(fn))
		// The response to this refused message follows those to the import's messages.
		_, err := nc.RequestMsg(&nats.Msg{Subject: subject, Header: nats.Header{jetstream.ExpectedLastSeqHeader: {"999999"}}}, callLimit)
		must(c.t, err)
		nc.Close()
		return errInterrupted
	}
	c.wantError(offline.Import(c.ctx, out, export, nc, choice), errInterrupted, "the import")
}

// interruptedExport is an export that fails after so many lines, unless these are all.
func interruptedExport(lines []offline.Line, count int) offline.Export {
	return func(fn func(*offline.Line) error) error {
		for i, line := range lines {
			if i == count {
				return errInterrupted
			}
			if err := fn(&line); err != nil {
				return err
			}
		}
		return nil
	}
}
