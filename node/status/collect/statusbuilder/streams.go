package statusbuilder

import (
	"cmp"
	"fmt"
	"log/slog"
	"math/bits"
	"slices"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/internal/feature"
	"holdfast/internal/health"
	"holdfast/internal/holder"
	"holdfast/internal/host"
	"holdfast/internal/host/mounts"
	"holdfast/node/machine"
	"holdfast/node/member"
	"holdfast/node/serving/streamcheck"
	"holdfast/node/status/nodestatus"
)

// streamCheckTicks is the pause between two checks of all streams, which is a second.
const streamCheckTicks = 50

// streamWatch keeps the warnings about streams that no client can reach or that record no senders, and about the size of the store.
type streamWatch struct {
	directory  string // of the store
	limitBytes int64
	ramDiskMB  int
	logger     *slog.Logger

	ticksLeft int  // until the next check
	serving   bool // at the last check
	hidden    []string
	logged    []string // of hidden
	sizes     []string
	noSenders string
	ramDisk   string
	accounts  []string // that have streams
	stored    nodestatus.Stored
	largest   holder.Holder
}

// SetStoreLimit replaces Options.StoreLimitBytes. The loop calls it.
func (o *Observer) SetStoreLimit(bytes int64) {
	o.streams.limitBytes = bytes
	o.streams.ticksLeft = 0
}

// describe adds the warnings to a status. It checks at once when the node begins to serve, because
// the state may have lacked streams until then.
func (w *streamWatch) describe(s *nodestatus.Status, m *member.Member) {
	if w.ticksLeft <= 0 || s.Serving != w.serving {
		streams := streamcheck.List(m.Machine())
		w.noteHidden(streamcheck.HiddenWarnings(streams, m.JetStreamAccounts()))
		space := SpaceOf(w.directory, w.limitBytes, s.StoreBytes)
		w.sizes = []string{space.RingWarning(streams), space.LimitWarning()}
		w.ramDisk = mounts.RAMDiskWarning(w.directory, w.ramDiskMB)
		w.stored, w.largest = CountStored(m.Machine()), largestStream(m.Machine())
		w.noSenders = noSendersWarning(m.Machine())
		w.accounts = nil // earlier statuses keep their list
		for _, a := range m.Machine().AccountsWithStreams() {
			w.accounts = append(w.accounts, cmp.Or(a.Name(), server.DEFAULT_GLOBAL_ACCOUNT))
		}
		w.ticksLeft, w.serving = streamCheckTicks, s.Serving
	}
	s.StreamAccounts = w.accounts
	nodestatus.AddWarnings(s, health.HiddenStreams, w.hidden...)
	nodestatus.AddWarnings(s, health.NoSenders, w.noSenders)
	nodestatus.AddWarnings(s, health.StoreSize, w.sizes...)
	nodestatus.AddWarnings(s, health.RAMDisk, w.ramDisk)
}

// noSendersWarning is about the streams whose key a release without that feature has stored as plain text. It is "" without one.
func noSendersWarning(m *machine.Machine) string {
	if m.GuardsSenders() {
		return ""
	}
	asking := slices.DeleteFunc(slices.Clone(m.Streams()), func(s *machine.Stream) bool { return !machine.AsksForSenders(s.Config()) })
	if len(asking) == 0 {
		return ""
	}
	others := ""
	if len(asking) > 1 {
		others = fmt.Sprintf(" (and %d more)", len(asking)-1)
	}
	return fmt.Sprintf("stream %q of account %s%s records no senders, because its metadata %s needs cluster level %d; "+
		"upgrade all members, and run `holdfast upgrade --finalize`",
		asking[0].Name(), cmp.Or(asking[0].Account().Name(), server.DEFAULT_GLOBAL_ACCOUNT), others, machine.RecordSenderKey, feature.Senders)
}

// fullStore measures the disk anew, because another program can fill it between two checks.
func (w *streamWatch) fullStore(s *nodestatus.Status, m *member.Member) (full nodestatus.FullStore) {
	if s.Shortage == "" || s.RoomBytes > 2*m.Store().Reserve() { // a leader also reports the shortage of its followers
		return full
	}
	full.Largest = w.largest
	if size, free := host.DiskBytes(w.directory); w.limitBytes <= 0 || w.limitBytes > s.StoreBytes+free {
		full.OtherBytes = max(size-free-s.StoreBytes, 0)
	}
	return full
}

// noteHidden logs the warnings once they have lasted for a second. A reload removes accounts before it adds
// others, and an operator's accounts arrive after the start, so an earlier line could give a wrong remedy.
func (w *streamWatch) noteHidden(hidden []string) {
	lasts := w.ticksLeft <= 0 && slices.Equal(hidden, w.hidden)
	w.hidden = hidden
	if !lasts {
		return
	}
	for _, warning := range hidden {
		if !slices.Contains(w.logged, warning) {
			w.logger.Warn("an account has streams, but JetStream is not enabled for it", "error", warning)
		}
	}
	w.logged = hidden
}

// SpaceOf measures the bounds of the store in a directory, whose files take storeBytes.
func SpaceOf(directory string, limitBytes, storeBytes int64) streamcheck.Space {
	size, free := host.DiskBytes(directory)
	if size == 0 {
		return streamcheck.Space{Limit: limitBytes}
	}
	return streamcheck.Space{Limit: limitBytes, Disk: size, Reachable: coarse(storeBytes + free)}
}

// coarse rounds a size down by less than a sixteenth. Otherwise a warning would change with every write to the
// disk, and each change of a warning sends a report to the fleet.
func coarse(bytes int64) int64 {
	const keptBits = 5
	dropped := max(bits.Len64(uint64(bytes))-keptBits, 0)
	return bytes >> dropped << dropped
}
