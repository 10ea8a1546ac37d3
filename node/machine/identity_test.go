package machine

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/internal/feature"
	"holdfast/protocol"
)

func (w *world) found(id protocol.AttemptID) {
	w.index++
	w.machine.Pass(&protocol.Entry{Index: w.index, Kind: protocol.KindFound, Lineage: protocol.Lineage{ID: id}})
}

func sourcingConsumer(filter string) server.ConsumerConfig {
	return server.ConsumerConfig{
		Durable: "hub", Sourcing: true, DeliverSubject: "to", FilterSubject: filter, AckPolicy: server.AckFlowControl, FlowControl: true, Heartbeat: time.Second,
	}
}

func TestAStreamRemembersWhereEachIdentityEnded(t *testing.T) {
	w := newWorld(t)
	s := w.stream("S")
	w.consumer(s, sourcingConsumer(""))
	w.consumer(s, server.ConsumerConfig{})
	var former []string
	for id := range protocol.AttemptID(3) {
		w.publish(s, "s.a")
		former = append(former, s.Identity())
		w.found(id + 1)
	}
	m := w.restored()
	expect(t, "digest", m.Digest(), w.machine.Digest())
	for i, identity := range former {
		expect(t, "end of a former identity", fmt.Sprint(m.Stream("S").FormerIdentity(identity)), fmt.Sprint(i+1, true))
	}
	expect(t, "the current identity", fmt.Sprint(m.Stream("S").FormerIdentity(s.Identity())), "0 false")
	expect(t, "waiting consumers", fmt.Sprint(m.Consumer("S", "hub").AwaitsReset(), m.Consumer("S", "c").AwaitsReset()), "true false")
}

func TestUnconfirmedMessagesAreKeptInACheckpointFromTheirLevel(t *testing.T) {
	for level, want := range fromLevelOn(feature.UnconfirmedMessages, "5 true", "4 true") {
		w := newWorldAt(t, level)
		s := w.stream("S")
		for range 5 {
			w.publish(s, "s.a")
		}
		w.applyMove(w.move(func(m *Moved) bool { return m.Seq == 3 })) // it is old, although its entry is unconfirmed
		former := s.Identity()
		w.index++
		data := protocol.AppendFounding(nil, protocol.Founding{Unconfirmed: 2})
		w.machine.Pass(&protocol.Entry{Index: w.index, Kind: protocol.KindFound, Lineage: protocol.Lineage{ID: 1}, Data: data})
		m := w.restored()
		expect(t, "digest", m.Digest(), w.machine.Digest())
		expect(t, "a copy that is ahead", fmt.Sprint(m.Stream("S").SharedWithCopy(former, 6, 0)), want)
		expect(t, "end of the former identity", fmt.Sprint(m.Stream("S").FormerIdentity(former)), "5 true")
		expect(t, "the current identity", fmt.Sprint(m.Stream("S").FormerIdentity(s.Identity())), "0 false")
	}
}

func TestIdentitiesLeaveNoTraceBelowTheirLevel(t *testing.T) {
	w := newWorldAt(t, feature.StreamIdentities-1)
	s := w.stream("M", func(c *server.StreamConfig) { c.Subjects, c.Mirror = nil, &server.StreamSource{Name: "O"} })
	w.consumer(s, sourcingConsumer(""))
	w.batch.StoreFrom(s.Incarnation(), &Origin{Seq: 1, Stamp: epoch}, []byte("o"), nil, nil)
	w.apply()
	w.machine.Checkpoint()
	w.found(1)
	puts, _ := w.machine.Checkpoint()
	expect(t, "messages, changed values and an empty record", fmt.Sprint(s.LastSeq(), len(puts), s.identities.IsZero()), "1 0 true")
	w.batch.AdoptOrigin(s.Incarnation(), "one")
	expect(t, "the command is unknown", w.refusesBatch(), true)
}

func TestAResumedConsumerFreesOnlyItsOwnMessagesInSteps(t *testing.T) {
	w := settleWorld(t, 80)
	s := w.stream("S", func(c *server.StreamConfig) { c.Retention = server.WorkQueuePolicy })
	w.publishAll(s, "s.hub.early", "s.other", "s.hub.shared")
	w.publishAll(s, slices.Repeat([]string{"s.hub.a"}, 97)...)
	config := sourcingConsumer("s.hub.*")
	config.DeliverPolicy, config.OptStartSeq = server.DeliverByStartSequence, 2
	c := w.consumer(s, config)
	w.consumer(s, server.ConsumerConfig{FilterSubject: "s.hub.shared", AckPolicy: server.AckExplicit})
	w.found(1)
	w.batch.ResumeConsumer(c.Incarnation(), 100)
	expect(t, "position", w.one().Seq, 100)
	expect(t, "more is to remove", s.needsCleanup(), true)
	w.machine = w.restored()
	for range 100 {
		w.tick()
	}
	expect(t, "messages", contents(w.machine.Stream("S")), "1:s.hub.early 2:s.other 3:s.hub.shared 100:s.hub.a")
	expect(t, "waits", w.machine.Consumer("S", "hub").AwaitsReset(), false)
}

// everyIdentityFormat returns the commands about identities, and the identity and the values that they and a
// founding leave.
func everyIdentityFormat(t *testing.T) []byte {
	w := formatWorld(t, feature.StreamIdentities)
	s := w.stream("M", func(c *server.StreamConfig) {
		c.Subjects, c.Mirror, c.Retention = nil, &server.StreamSource{Name: "O"}, server.WorkQueuePolicy
	})
	c := w.consumer(s, sourcingConsumer(""))
	w.batch.AdoptOrigin(s.Incarnation(), "origin")
	w.batch.StoreFrom(s.Incarnation(), &Origin{Seq: 3, Stamp: epoch}, []byte("o"), nil, nil)
	w.batch.ResumeConsumer(c.Incarnation(), 4)
	written := slices.Clone(w.batch.Bytes())
	w.apply()
	w.found(5)
	return append(c.appendCount(s.appendState(written)), s.Identity()...)
}
