package quarantine

import (
	"errors"
	"fmt"

	"holdfast/internal/host/shell"
	"holdfast/node/machine"
	"holdfast/protocol"
	"holdfast/wal"
)

// Loss is a run of committed log entries that the cluster no longer has. It happens when a
// majority went on without the only member that held them: a disk was rolled back, or a
// founding did without them. The entries are still in that member's quarantined store.
type Loss struct {
	messages    uint64 // published in these entries
	first, last uint64 // log indices
}

// lossFormat begins the reason in the note of a quarantined store. The note is the durable
// record of the loss, so the alarm lasts until an operator removes the store.
const lossFormat = "acknowledged writes are lost from the cluster: %d messages in log entries %d to %d"

// Reason returns the text for the note of the quarantined store.
func (l *Loss) Reason() string {
	return fmt.Sprintf(lossFormat, l.messages, l.first, l.last) +
		"; the other members went on without them, because a store was rolled back or missing there; the quarantined store is intact and holds them"
}

// lossOf reads the loss that a quarantined store records, if any.
func lossOf(q *wal.Quarantined) (Loss, bool) {
	var l Loss
	_, err := fmt.Sscanf(q.Reason, lossFormat, &l.messages, &l.first, &l.last)
	return l, err == nil
}

// alarm describes the loss to an operator, and how to recover the messages.
func (l *Loss) alarm(member string, q *wal.Quarantined) string {
	return fmt.Sprintf("%s; to recover them, run `holdfast inspect --file %s --export FILE` on %s and then `holdfast import --add --file FILE`; `holdfast discard %s` on %s removes the store and ends this alarm",
		l.Reason(), shell.Path(q.Path), member, shell.Quote(q.Name()), member)
}

// MeasureLoss counts the messages that an open store holds from index first on. It returns false
// if no write is among the entries from first to commit. It calls alive for every entry.
func MeasureLoss(store *wal.Store, first, commit uint64, alive func()) (Loss, bool) {
	l := Loss{first: first, last: store.Last()}
	written := mayHaveDroppedWrites(store, first)
	count := func(e *protocol.Entry) error {
		alive()
		if e.Kind != protocol.KindBatch || machine.IsBookkeeping(e.Data) {
			return nil
		}
		written = written || e.Index <= commit
		return machine.EachPublish(e.Index, e.Data, func(movedFrom uint64, _ int64, _ machine.Message) {
			if movedFrom == 0 {
				l.messages++
			}
		})
	}
	// An entry that cannot be read makes the count too low, but must not hide the loss.
	for next := first; ; {
		err := store.EachEntry(next, l.last+1, count)
		written = written || err != nil
		hole, ok := errors.AsType[*wal.HoleError](err)
		if !ok {
			return l, first <= commit && written
		}
		next = hole.Index + 1
	}
}

// mayHaveDroppedWrites reports whether a write may be among the entries from first to the horizon. These
// entries may be gone, but their terms are still known, and the first entry of a term is never a write.
func mayHaveDroppedWrites(store *wal.Store, first uint64) bool {
	for index := first; index < store.First(); index++ {
		if term, _ := store.Mark(index); term.Index != index {
			return true
		}
	}
	return false
}
