package machine

import (
	"holdfast/internal/feature"
	"holdfast/node/machine/internal/consumerloss"
)

// Level returns the cluster's level as of the last applied entry: the highest version of a batch so
// far, and at least protocol.BaseLevel. It never falls.
func (m *Machine) Level() int { return m.checkpoints.Level() }

// raiseLevel raises the cluster's level to at least that of an entry, and prepares the state for the features that begin.
func (m *Machine) raiseLevel(level int) {
	before := m.Level()
	m.checkpoints.RaiseLevel(level)
	if m.Level() == before {
		return
	}
	for _, c := range m.consumers { // the order has no effect
		c.updateKeys() // metadata that had no effect may get one
		if before < feature.LossCounts {
			c.progress, c.losses = progress{}, consumerloss.Record{} // a member that was restored lacks them
		}
	}
	if before < feature.Ledgers && m.KeepsLedgers() {
		m.adoptLetters()
	}
	if before < feature.MQTTBroker && m.Level() >= feature.MQTTBroker {
		m.awaitGateway()
	}
	if before < feature.FeedingCopies && m.Level() >= feature.FeedingCopies {
		m.beginFeeds()
	}
	if before < feature.Senders && m.GuardsSenders() {
		m.noteUnguarded()
	}
	if before < feature.RestoredMirrors && m.ShiftsMirrors() {
		m.beginHolds(HoldIfStopped)
	}
}
