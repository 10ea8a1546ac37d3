package machine

import (
	"fmt"
	"testing"

	"holdfast/internal/feature"
	"holdfast/internal/mqtt/mqttlog"
)

// newRepublishingWorld has a stream that republishes a.* to out.*, at the level before feature.QueuedRepublishes.
func newRepublishingWorld(t *testing.T) *mqttWorld {
	w := openMQTT(formatWorld(t, feature.QueuedRepublishes-1), wideLimits)
	w.stream("A", subjects("a.*"), republishTo("out.$1"))
	return w
}

// noticesAfter publishes a device's message, and returns for each notice in the outbox whether it is for sessions.
func (w *mqttWorld) noticesAfter(qos byte) string {
	w.devicePublish(mqttlog.Command{QoS: qos}, "a.b", "x", 0)
	w.apply()
	var all []bool
	for _, n := range w.machine.Account("").Outbox().After(0) {
		all = append(all, n.ForSessions)
	}
	return fmt.Sprint(all)
}

func TestANoticeIsForSessionsOnlyIfItsOwnEntryHasTheLevel(t *testing.T) {
	w := newRepublishingWorld(t)
	w.absent("away", "out.>")
	expect(t, "below the level", w.noticesAfter(1), "[]")
	w.stream("OUT", subjects("out.*"))
	expect(t, "for a stream", w.noticesAfter(1), "[false]")
	w.reachLevel(feature.QueuedRepublishes)
	expect(t, "at the level", w.noticesAfter(1), "[false true]")
	w.restart()
	expect(t, "after a restart", w.noticesAfter(0), "[false true false]")
}

func TestARepublishThatNoSessionCanWantLeavesNoNotice(t *testing.T) {
	w := newRepublishingWorld(t)
	w.reachLevel(feature.QueuedRepublishes)
	w.absent("other", "commands.>")
	expect(t, "for another subject", w.noticesAfter(1), "[]")
	w.absent("away", "*.b")
	expect(t, "with QoS 0", w.noticesAfter(0), "[]")
	expect(t, "with QoS 2", w.noticesAfter(2), "[true]")
}

func TestAStreamAwaitsTheOutboxThatItFillsForSessions(t *testing.T) {
	w := newRepublishingWorld(t)
	w.reachLevel(feature.QueuedRepublishes)
	w.absent("away", "out.>")
	s, bystander := w.machine.Stream("A"), w.stream("B", subjects("a.*.*"))
	expect(t, "at first", s.AwaitsOutbox(), false)
	for !s.account.outbox.Behind() {
		w.machine.outboxes.Add(&s.account.outbox, &Notice{Location: Location{Size: 1 << 30}})
	}
	expect(t, "the stream that republishes", s.AwaitsOutbox(), true)
	expect(t, "another stream", bystander.AwaitsOutbox(), false)
}

// everySessionNotice returns the encoding of an outbox with such a notice.
func everySessionNotice(t *testing.T) []byte {
	w := newRepublishingWorld(t)
	w.reachLevel(feature.QueuedRepublishes)
	w.absent("away", "out.>")
	w.noticesAfter(1)
	return w.machine.outboxes.Append(nil, w.machine.eachOutbox)
}
