package packing

import (
	"cmp"
	"slices"
	"sort"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/node/machine"
	"holdfast/node/member/internal/tick"
)

const (
	// A stream's limits remove a message soon if they do so within soon, and before maxPassingBytes of
	// further log. The bytes bound the entries that a start finds unpacked.
	soon            = time.Hour
	maxPassingBytes = 128 << 20
	// The streams are judged again after sampleBytes of log, but at most once a second.
	sampleBytes = 256 << 10
	// The files may have 1.5 times the live data and 64 MiB. The reserve, the segments, the spare pages of
	// the index and the dead log leave spareBytes of that.
	spareBytes = 24 << 20
	// Kept frames leave marginBytes of that. So they do not cause the packing that they are meant to save.
	marginBytes = 4 << 20
	// Once the files have used nearBoundBytes of the 64 MiB, they return their free space.
	nearBoundBytes = 54 << 20
	// Frames are kept only while the waste is below 1/freeShare of the free space.
	freeShare = 4
	// With leastPadding, the store keeps only the frames that waste no more than a copy in the index.
	leastPadding = 1e-9
	// foldBytes is the most that the entries of one fold have.
	foldBytes = 4 << 20
	// While the waste is too large, the oldest passing entries are packed, so many at a time.
	excessEntries = 512
)

// sample is a position in the log.
type sample struct {
	index uint64
	bytes int64  // applied up to there, in this session
	tick  uint64 // when it was applied
}

// turnover finds the passing end of the log: the entries whose messages the limits of their streams will
// mostly remove soon. These entries are not worth writing again.
//
// A full stream is expected to keep its next messages as long as its oldest one. If that is wrong, its
// oldest message soon lies too far back, and the entries are packed late.
type turnover struct {
	bytes   int64    // applied in this session
	samples []sample // oldest first

	// The entries above from are passing, and the log has passingBytes since then. Zero bytes: none are.
	from         uint64
	passingBytes int64
}

// update judges the streams again if that is due.
func (t *turnover) update(m *machine.Machine, now uint64) {
	count := len(t.samples)
	if count == 0 || t.bytes-t.samples[count-1].bytes >= sampleBytes {
		t.samples = append(t.samples, sample{m.Applied(), t.bytes, now})
	} else if t.passingBytes == 0 || now%tick.Count(time.Minute) >= tick.PerSecond {
		return
	}
	for len(t.samples) > 1 && (t.bytes-t.samples[0].bytes > maxPassingBytes || now-t.samples[0].tick > tick.Count(soon)) {
		t.samples = t.samples[1:]
	}
	t.judge(m, now)
}

// judge finds the longest end of the log of which the streams that turn over hold at least half.
func (t *turnover) judge(m *machine.Machine, now uint64) {
	type ring struct {
		begin sample // the last one before its oldest message
		bytes int64
	}
	var rings []ring
	for s := range m.EachStream() {
		if !turnsOver(s) {
			continue
		}
		oldest, found := s.Next(1, "")
		after := sort.Search(len(t.samples), func(i int) bool { return t.samples[i].index >= oldest.Index })
		if found && after > 0 && now-t.samples[after-1].tick <= tick.Count(soon) {
			_, bytes := s.Size()
			rings = append(rings, ring{t.samples[after-1], int64(bytes)})
		}
	}
	slices.SortFunc(rings, func(a, b ring) int { return cmp.Compare(b.begin.index, a.begin.index) })
	t.passingBytes = 0
	held := int64(0)
	for _, r := range rings {
		held += r.bytes
		if since := t.bytes - r.begin.bytes; held >= since/2 {
			t.from, t.passingBytes = r.begin.index, since
		}
	}
}

// turnsOver reports whether a stream removes old messages by its limits. A stream with compression
// does not count, because it has asked for a small store.
func turnsOver(s *machine.Stream) bool {
	config := s.Config()
	messages, _ := s.Size()
	full := s.TurnsOver(0) || (config.Discard == server.DiscardOld && config.MaxMsgs > 0 && int64(messages) >= config.MaxMsgs)
	expires := config.MaxAge > 0 && config.MaxAge <= soon
	return (full || expires) && config.Compression == server.NoCompression
}

// allowedWaste returns how large wal.Store.Waste may be, so that the files keep their bound.
func allowedWaste(m *machine.Machine) int64 {
	stored, live := m.Space()
	return m.LiveBytes()/2 + spareBytes - (stored - live)
}
