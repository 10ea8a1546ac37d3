package machine

import (
	"fmt"
	"slices"
	"testing"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/internal/feature"
)

func (w *world) noteGap(first, last uint64) {
	w.batch.NoteGap(Gap{Stream: "S", Peer: "O", Identity: "one", First: first, Last: last})
	w.apply()
}

func TestAClearedGapReturnsOnlyWhenItGrows(t *testing.T) {
	w := newWorld(t)
	open := func() (ranges string) {
		for _, g := range w.machine.Gaps() {
			ranges += fmt.Sprintf("%d-%d ", g.First, g.Last)
		}
		return ranges
	}
	w.noteGap(1, 5)
	seen := w.machine.LatestLoss()
	w.noteGap(8, 9)
	w.batch.ClearLosses(seen)
	w.apply()
	w.machine = w.restored()
	w.noteGap(1, 5)
	expect(t, "gaps after the first was cleared", open(), "8-9 ")
	w.noteGap(1, 6)
	expect(t, "gaps after the first has grown", open(), "8-9 1-6 ")
	for seq := range uint64(40) {
		w.noteGap(100+seq, 100+seq)
	}
	expect(t, "number of gaps", len(w.machine.Gaps()), 32)
}

// copyOne lets a work queue take a message from its source, and lets its own receiver acknowledge that message.
func (w *world) copyOne() (*Stream, *Consumer) {
	source := &server.StreamSource{Name: "O"}
	s := w.stream("S", func(c *server.StreamConfig) {
		c.Sources, c.Retention = []*server.StreamSource{source}, server.WorkQueuePolicy
	})
	c := w.consumer(s, sourcingConsumer(""))
	w.batch.StoreFrom(s.Incarnation(), &Origin{Source: SourceName(source), Seq: 3, Stamp: epoch}, []byte("o"), nil, nil)
	w.batch.Deliver(c.Incarnation(), 1, 0)
	w.batch.Acks(c.Incarnation(), []Ack{{Kind: AckDone, StreamSeq: 1, ConsumerSeq: 1, Deliveries: 1}})
	w.apply()
	return s, c
}

func TestThePositionsOfCopiesAreKeptFromTheirLevelOn(t *testing.T) {
	for level, want := range fromLevelOn(feature.CopyPositions, "3 0 0", fmt.Sprint(3, epoch, 1)) {
		w := newWorldAt(t, level)
		_, c := w.copyOne()
		m := w.restored()
		seq, date := m.Stream("S").LastCopied(SourceName(&server.StreamSource{Name: "O"}))
		expect(t, "sequence, date and confirmed sequence", fmt.Sprint(seq, date, m.Consumer("S", "hub").Confirmed()), want)
		expect(t, "digest", m.Digest(), w.machine.Digest())
		w.batch.NoteBranch(c.Incarnation(), Branch{})
		expect(t, "the command is unknown", w.refusesBatch(), level < feature.CopyPositions)
	}
}

// everyCopyFormat returns the commands about gaps and branches, and the values of a copy and of its consumer.
func everyCopyFormat(t *testing.T) []byte {
	w := formatWorld(t, feature.CopyGaps)
	s, c := w.copyOne()
	branch := Branch{From: "one", To: "one.two", Shared: 1}
	w.batch.NoteBranch(c.Incarnation(), branch)
	w.batch.NoteGap(Gap{Account: "A", Stream: "S", AtOrigin: true, Peer: "hub", Identity: "one", First: 1, Last: 2})
	written := slices.Clone(w.batch.Bytes())
	w.apply()
	expect(t, "restored branch", w.restored().Consumer("S", "hub").Branch(), branch)
	return w.machine.gaps.Append(c.appendCount(s.appendState(written)))
}

func TestTheBytesOfASourceAreCountedForADayFromTheirLevelOn(t *testing.T) {
	for level, want := range fromLevelOn[uint64](feature.DailyBytes, 0, 1) {
		w := newWorldAt(t, level)
		w.copyOne()
		m, source := w.restored(), SourceName(&server.StreamSource{Name: "O"})
		expect(t, "digest", m.Digest(), w.machine.Digest())
		bytes, end := m.Stream("S").CopiedToday(source, m.Stamp())
		expect(t, "bytes today", bytes, want)
		bytes, _ = m.Stream("S").CopiedToday(source, end)
		expect(t, "bytes tomorrow", bytes, 0)
	}
}

// everyDailyCount is the state of a stream that has counted the bytes of its source.
func everyDailyCount(t *testing.T) []byte {
	w := formatWorld(t, feature.DailyBytes)
	s, _ := w.copyOne()
	return s.appendState(nil)
}

func TestOverlappingGapsOfACopyShowAsOne(t *testing.T) {
	w := newWorld(t)
	for _, g := range [][2]uint64{{5, 9}, {20, 21}, {6, 9}, {11, 12}, {9, 11}} {
		w.noteGap(g[0], g[1])
	}
	ranges := ""
	for _, g := range w.machine.JoinedGaps() {
		ranges += fmt.Sprintf("%d-%d ", g.First, g.Last)
	}
	expect(t, "gaps", ranges, "20-21 5-12 ")
	w.batch.ClearLosses(w.machine.LatestLoss())
	w.apply()
	w.noteGap(6, 9)
	expect(t, "gaps after a cleared part was found again", len(w.machine.Gaps()), 0)
}
