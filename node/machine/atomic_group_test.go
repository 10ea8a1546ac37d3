package machine

import (
	"fmt"
	"testing"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/internal/feature"
	"holdfast/node/machine/internal/schema"
	"holdfast/protocol"
)

func inGroup(name string) func(*server.StreamConfig) {
	return func(c *server.StreamConfig) {
		c.AllowAtomicPublish, c.Metadata = true, map[string]string{AtomicGroupKey: name}
	}
}

// groupMessage is one publish of a batch across streams.
type groupMessage struct {
	to      *Stream
	subject string
	headers []string
}

func messageTo(s *Stream, subject string, headers ...string) groupMessage {
	return groupMessage{s, subject, headers}
}

// across publishes a batch, and returns the result of its last message.
func (w *world) across(messages ...groupMessage) Result {
	w.t.Helper()
	w.batch.BeginAtomic(messages[0].to.Incarnation())
	for _, m := range messages {
		w.batch.Publish(m.to.Incarnation(), []byte(m.subject), header(m.headers...), nil)
	}
	w.batch.EndAtomic()
	results := w.apply().Slots
	return results[len(results)-1]
}

func TestEachStreamOfAGroupChecksItsOwnMessages(t *testing.T) {
	w := newWorld(t)
	a := w.stream("A", inGroup("g"))
	b := w.stream("B", inGroup("g"), func(c *server.StreamConfig) { c.MaxMsgs, c.Discard = 4, server.DiscardNew })
	w.publish(a, "a.0", server.JSMsgId, "known to A")
	w.publishAll(b, "b.0", "b.0")
	const id, lastSeq, subjectSeq = server.JSMsgId, server.JSExpectedLastSeq, server.JSExpectedLastSubjSeq

	for name, c := range map[string]struct {
		messages []groupMessage
		want     server.ErrorIdentifier
		refuser  *Stream
	}{
		"wrong sequence in the first":  {[]groupMessage{messageTo(a, "a.1", lastSeq, "2"), messageTo(b, "b.1")}, server.JSStreamWrongLastSequenceErrF, a},
		"wrong sequence in the second": {[]groupMessage{messageTo(a, "a.1"), messageTo(b, "b.0", subjectSeq, "1"), messageTo(a, "a.2")}, server.JSStreamWrongLastSequenceErrF, b},
		"wrong stream":                 {[]groupMessage{messageTo(a, "a.1"), messageTo(b, "b.1", server.JSExpectedStream, "A")}, server.JSStreamNotMatchErr, b},
		"known ID":                     {[]groupMessage{messageTo(b, "b.1"), messageTo(a, "a.1", id, "known to A")}, server.JSAtomicPublishContainsDuplicateMessageErr, a},
		"one ID twice in one stream":   {[]groupMessage{messageTo(a, "a.1"), messageTo(b, "b.1", id, "x"), messageTo(a, "a.2"), messageTo(b, "b.2", id, "x")}, server.JSAtomicPublishContainsDuplicateMessageErr, b},
		"a full stream":                {[]groupMessage{messageTo(a, "a.1"), messageTo(b, "b.1"), messageTo(b, "b.2"), messageTo(b, "b.3"), messageTo(a, "a.2")}, server.JSStreamStoreFailedF, b},
	} {
		r := w.across(c.messages...)
		expectRefusal(t, name, r.Err, c.want)
		expect(t, name+": the stream in the result", r.Stream.Name(), c.refuser.Name())
		expect(t, name+": the last sequences", fmt.Sprint(a.LastSeq(), b.LastSeq()), "1 2")
	}

	r := w.across(
		messageTo(a, "a.1", lastSeq, "1", id, "x"), messageTo(b, "b.1", lastSeq, "2", id, "x"), messageTo(a, "a.2"),
		messageTo(b, "b.0", subjectSeq, "2", id, "known to A"),
	)
	expect(t, "the result", fmt.Sprint(r.Err == nil, r.Seq, " ", r.Stream.Name()), "true 4 B")
	expect(t, "the messages", contents(a)+", "+contents(b), "1:a.0 2:a.1 3:a.2, 1:b.0 2:b.0 3:b.1 4:b.0")
}

func TestABatchNeedsAllItsStreamsInOneGroup(t *testing.T) {
	w := newWorld(t)
	allow := func(c *server.StreamConfig) { c.AllowAtomicPublish = true }
	a, single := w.stream("A", inGroup("g")), w.stream("SINGLE", allow)
	sealed, deleted := w.stream("SEALED", inGroup("g")), w.stream("DELETED", inGroup("g"))
	expectRefusal(t, "sealing", w.updateStream("SEALED", func(c *server.StreamConfig) { c.Sealed = true }), 0)
	w.batch.DeleteStream(deleted.Incarnation())
	w.apply()
	const incomplete = server.JSAtomicPublishIncompleteBatchErr
	for name, c := range map[string]struct {
		first, second *Stream
		want          server.ErrorIdentifier
	}{
		"another group":   {a, w.stream("OTHER", inGroup("h")), incomplete},
		"another account": {a, w.streamIn("other", "B", inGroup("g")), incomplete},
		"no group":        {a, single, incomplete},
		"two of no group": {single, w.stream("SINGLE2", allow), incomplete},
		"no allow_atomic": {a, w.stream("PLAIN", inGroup("g"), func(c *server.StreamConfig) { c.AllowAtomicPublish = false }), incomplete},
		"sealed":          {a, sealed, server.JSStreamSealedErr},
		"deleted":         {a, deleted, server.JSStreamNotFoundErr},
		"first deleted":   {deleted, a, server.JSStreamNotFoundErr},
	} {
		r := w.across(messageTo(c.first, "x"), messageTo(c.second, "y"), messageTo(c.first, "z"))
		expectRefusal(t, name, r.Err, c.want)
		expect(t, name+": stored", c.first.LastSeq()+c.second.LastSeq(), 0)
	}
}

func TestAnAccountNeedsSpaceForTheWholeBatchOfAGroup(t *testing.T) {
	const size = 33 // of a message with a subject of three bytes, in a file stream
	tiers := func(one, three int64) func(*AccountLimits) {
		return func(l *AccountLimits) {
			l.Tiers[0] = schema.Tier{Present: true, MaxStore: one, MaxMemory: -1}
			l.Tiers[2] = schema.Tier{Present: true, MaxStore: three, MaxMemory: -1}
		}
	}
	for name, c := range map[string]struct {
		limit func(*AccountLimits)
		want  server.ErrorIdentifier
	}{
		"fits exactly":           {limit: func(l *AccountLimits) { l.MaxStore = 5 * size }},
		"only the sum exceeds":   {func(l *AccountLimits) { l.MaxStore = 5*size - 1 }, server.JSAccountResourcesExceededErr},
		"each tier fits exactly": {limit: tiers(2*size, size)},
		"the sum exceeds a tier": {tiers(2*size-1, size), server.JSAccountResourcesExceededErr},
	} {
		w := newWorld(t)
		a, b := w.stream("A", inGroup("g")), w.stream("B", inGroup("g"))
		three := w.stream("C", inGroup("g"), func(c *server.StreamConfig) { c.Replicas = 3 })
		memory := w.stream("M", inGroup("g"), func(c *server.StreamConfig) { c.Storage = server.MemoryStorage })
		w.limitAccount(DefaultAccount, c.limit)
		r := w.across(messageTo(memory, "m.1"), messageTo(a, "a.1"), messageTo(three, "c.1"), messageTo(b, "b.1"))
		expectRefusal(t, name, r.Err, c.want)
		want := uint64(0)
		if c.want == 0 {
			want = 4
		}
		expect(t, name+": stored", a.LastSeq()+b.LastSeq()+three.LastSeq()+memory.LastSeq(), want)
	}
}

func TestGroupsBeginWithTheirLevel(t *testing.T) {
	w := newWorldAt(t, feature.AtomicGroups-1)
	a, b := w.stream("A", inGroup("g")), w.stream("B", inGroup("g"))
	expectRefusal(t, "at the base level", w.across(messageTo(a, "a.1"), messageTo(b, "b.1")).Err, server.JSBadRequestErr)
	w.level = protocol.MaxLevel
	expectRefusal(t, "at the newest level", w.across(messageTo(a, "a.1"), messageTo(b, "b.1")).Err, 0)
	expect(t, "the messages", contents(a)+", "+contents(b), "1:a.1, 1:b.1")
}

// A leader proposes such a message if the update that allows batches is still in flight.
func TestAMessageOfABatchIsNotStoredAlone(t *testing.T) {
	w := newWorldAt(t, feature.AtomicGroups-1)
	s := w.stream("A", inGroup("g"))
	expectRefusal(t, "at the base level", w.publish(s, "a.1", server.JSBatchId, "b").Err, 0)
	w.level = protocol.MaxLevel
	expectRefusal(t, "at the newest level", w.publish(s, "a.2", server.JSBatchId, "b").Err, server.JSAtomicPublishIncompleteBatchErr)
	expect(t, "the messages", contents(s), "1:a.1")
}
