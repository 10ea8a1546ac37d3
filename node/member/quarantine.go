package member

import (
	"fmt"
	"slices"
	"time"

	"holdfast/wal"
)

// quarantine is what is known of the stores that were set aside. Nothing removes
// them but a person, and no number of them keeps a node from healing; so what is
// bounded is only how much is kept without a word.
type quarantine struct {
	stores []wal.Quarantined // oldest first
	bytes  int64
	said   uint64 // tick at which the log was told last that it is too much
	// alarms tell of the stores that hold acknowledged writes which the cluster has lost, and
	// lostMessages counts the messages among these.
	alarms       []string
	lostMessages uint64
}

// grumbleTicks is the pause between two lines about a quarantine that is too full.
const grumbleTicks = uint64(10 * time.Minute / TickInterval)

// look reads the folder again.
func (q *quarantine) look(m *Member) {
	stores, err := m.options.Dir.Quarantined()
	if err != nil {
		m.options.Logger.Warn("cannot list the stores that were set aside", "cause", err)
		return
	}
	logged := q.alarms
	*q = quarantine{stores: stores}
	for i := range stores {
		q.bytes += stores[i].Bytes
		if loss, ok := lossOf(&stores[i]); ok {
			alarm := loss.alarm(m.options.Name, &stores[i])
			q.alarms, q.lostMessages = append(q.alarms, alarm), q.lostMessages+loss.messages
			if !slices.Contains(logged, alarm) {
				m.options.Logger.Error(alarm, "store", stores[i].Store, "lineage", stores[i].Lineage)
			}
		}
	}
}

// excess says that more is set aside than the configuration wants, which is the
// oldest, and how to remove it; "" when it is not too much.
func (q *quarantine) excess(o *Options) string {
	if len(q.stores) == 0 || len(q.stores) <= o.QuarantineStores && q.bytes <= o.QuarantineBytes {
		return ""
	}
	oldest := &q.stores[0]
	return fmt.Sprintf("%d stores with %d bytes are set aside, more than the %d or the %d bytes of the configuration; the oldest is %s (%d bytes, %s, lineage %s: %s); when nothing in it is wanted any more, run `holdfast discard %s` on %s",
		len(q.stores), q.bytes, o.QuarantineStores, o.QuarantineBytes, oldest.Path, oldest.Bytes,
		oldest.Time.Format(time.DateOnly), oldest.Lineage, oldest.Reason, oldest.Name(), o.Name)
}

// grumble says so in the log, now and then.
func (m *Member) grumble() {
	q := &m.quarantine
	if q.said != 0 && m.ticks < q.said+grumbleTicks {
		return
	}
	if text := q.excess(&m.options); text != "" {
		q.said = m.ticks
		m.options.Logger.Warn(text)
	}
}

// Quarantine lists the stores that are set aside in the folder, oldest first, as
// they were when the store in use was opened.
func (m *Member) Quarantine() []wal.Quarantined { return m.quarantine.stores }

// QuarantineExcess says that too much is set aside, and what to do; "" otherwise.
func (m *Member) QuarantineExcess() string { return m.quarantine.excess(&m.options) }

// Losses returns an alarm for each quarantined store that holds acknowledged writes which the
// cluster has lost, and how many messages these are in all.
func (m *Member) Losses() (alarms []string, messages uint64) {
	return m.quarantine.alarms, m.quarantine.lostMessages
}
