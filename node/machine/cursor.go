package machine

import (
	"slices"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/node/machine/internal/command"
	"holdfast/node/machine/internal/position"
	"holdfast/node/machine/internal/ram"
	"holdfast/node/machine/internal/validate"
)

// A cursor is a Consumer without acks that one member keeps for itself. It is no part of the replicated state.
// It only reads its stream, and no result, event, checkpoint, digest or work budget depends on it.
//
// A cursor that has nothing pending is idle. It is notified only of a new message that its filters cover, and it
// remembers no subjects. A busy cursor keeps its pending count exact with a journal (cursor_journal.go). So cursors
// cost an entry no time, unless the entry has a new message for them.

// Cursors holds the cursors of one owner, who calls its methods between two entries. A stream has cursors of
// at most one owner. The zero value is ready for use.
type Cursors struct {
	woken      []*Consumer
	deliveries []Delivery
}

// cursorState is the part of a Consumer that only a cursor has.
type cursorState struct {
	busy   bool   // messages were pending when the cursor last caught up
	woken  bool   // the cursor is in Cursors.woken
	read   uint64 // the number of the next change in the journal; only while the cursor is busy
	purges uint64 // the purges that the cursor has followed
}

// streamCursors are the cursors of one stream.
type streamCursors struct {
	owner   *Cursors
	set     consumerSet
	busy    int // cursors
	journal journal
}

// IsCursor reports whether the consumer is a cursor.
func (c *Consumer) IsCursor() bool { return c.cursor != nil }

// Open returns a new cursor. Config is normalized, has a name that no other cursor of the stream has, and has
// no acks. The id stands for the incarnation. Now is the log's time.
func (cs *Cursors) Open(s *Stream, id Incarnation, config *server.ConsumerConfig, now int64) (*Consumer, *server.ApiError) {
	sc := s.cursors
	if sc == nil {
		sc = &streamCursors{owner: cs}
	}
	if err := sc.set.admitFilters(config); err != nil {
		return nil, err
	}
	s.cursors = sc
	c := &Consumer{stream: s, incarnation: id, name: config.Name, created: now, position: position.New(&s.messages), cursor: &cursorState{purges: sc.journal.purges}}
	c.setConfig(config)
	c.position.Match()
	c.position.Start(s.config)
	sc.set.add(c)
	sc.refile(c)
	return c, nil
}

// Close ends a cursor. The owner closes the cursors of a stream that is deleted or leaves its account.
func (cs *Cursors) Close(c *Consumer) {
	sc := c.stream.cursors
	sc.rest(c)
	sc.set.remove(c)
	c.deleted = true
	if len(sc.set.all) == 0 {
		c.stream.cursors = nil
	}
}

// Woken calls wake for each cursor that was idle and has got a message since the last call.
func (cs *Cursors) Woken(wake func(*Consumer)) {
	for _, c := range cs.woken {
		c.cursor.woken = false
		if !c.deleted {
			wake(c)
		}
	}
	clear(cs.woken)
	cs.woken = cs.woken[:0]
}

// HasWoken reports whether Woken has work.
func (cs *Cursors) HasWoken() bool { return len(cs.woken) > 0 }

// Advance moves a cursor past its next messages, and returns their deliveries. The result is valid until the next
// call. Like a Deliver command, it stops before a message that a rollup has replaced.
func (cs *Cursors) Advance(c *Consumer, messages int, now int64) []Delivery {
	c.catchUp()
	store := &c.stream.messages
	cs.deliveries = cs.deliveries[:0]
	for range messages {
		seq, ok := c.position.NextNew()
		if !ok {
			break
		}
		r, _ := store.Index().Get(seq)
		if store.IsReplaced(seq, r.Subject) {
			break
		}
		consumerSeq := c.position.DeliverNew(seq, now)
		cs.deliveries = append(cs.deliveries, Delivery{
			StreamSeq: seq, ConsumerSeq: consumerSeq, Deliveries: 1, Pending: c.position.Waiting(),
			Stamp: store.Date(r.Time()), Location: store.Locate(&r),
		})
	}
	c.stream.cursors.restIfDone(c)
	return cs.deliveries
}

// Update changes the configuration of a cursor, except for its pause. The caller has called CheckUpdate.
func (cs *Cursors) Update(c *Consumer, config *server.ConsumerConfig) *server.ApiError {
	var pause server.JSApiConsumerPauseRequest
	if until := c.config.PauseUntil; until != nil {
		pause.PauseUntil = *until
	}
	config = pausedConfig(config, &pause)
	sc := c.stream.cursors
	if err := sc.set.admitFilters(config); err != nil {
		return err
	}
	if slices.Equal(c.position.Filters(), consumerFilters(config)) {
		c.keepConfig(config)
		return nil
	}
	c.catchUp()
	c.setConfig(config)
	c.position.Match()
	c.position.CountWaiting()
	sc.refile(c)
	return nil
}

// Pause is Batch.PauseConsumer for a cursor. It reports whether the pause has changed.
func (cs *Cursors) Pause(c *Consumer, request *server.JSApiConsumerPauseRequest) bool {
	before := c.config.PauseUntil
	c.keepConfig(pausedConfig(c.config, request))
	return !validate.EqualTime(before, c.config.PauseUntil)
}

// Reset is Batch.ResetConsumer for a cursor. It returns the new position.
func (cs *Cursors) Reset(c *Consumer, seq uint64) (uint64, *server.ApiError) {
	if err := c.position.CheckReset(seq); err != nil {
		return 0, server.NewJSConsumerInvalidResetError(err)
	}
	c.catchUp()
	c.position.Match()
	seq = c.position.Restart(seq)
	c.stream.cursors.refile(c)
	return seq, nil
}

// refile follows a change of a cursor's filters or position. The cursor must know the subjects that it matches.
func (sc *streamCursors) refile(c *Consumer) {
	sc.set.indexFilters(c)
	sc.activate(c)
	sc.restIfDone(c)
}

// activate makes a cursor busy. Its position must be current.
func (sc *streamCursors) activate(c *Consumer) {
	if !c.cursor.busy {
		sc.busy++
	}
	c.cursor.busy, c.cursor.read = true, sc.journal.end
}

func (sc *streamCursors) restIfDone(c *Consumer) {
	if c.position.Waiting() == 0 {
		sc.rest(c)
	}
}

// rest makes a cursor idle.
func (sc *streamCursors) rest(c *Consumer) {
	if !c.cursor.busy {
		return
	}
	c.cursor.busy = false
	c.position.ForgetMatches()
	sc.busy--
	if sc.busy == 0 {
		sc.journal.forget()
	}
}

// stored follows a new message, and wakes the idle cursors that want it.
func (sc *streamCursors) stored(seq uint64, id uint32, subject string) {
	if sc.busy > 0 {
		sc.journal.add(change{seq: seq, id: id, subject: subject})
	}
	if sc.busy == len(sc.set.all) {
		return
	}
	for c := range sc.set.concerned(subject) { // it yields exactly the cursors that want the subject, because few is 0
		if c.cursor.busy {
			continue
		}
		c.catchUp()
		if !c.position.SeeCovered(seq, id, true) {
			continue
		}
		sc.activate(c)
		if !c.cursor.woken {
			c.cursor.woken = true
			sc.owner.woken = append(sc.owner.woken, c)
		}
	}
}

// removed follows a removed message. Released says that its subject has lost its ID.
func (sc *streamCursors) removed(seq uint64, id uint32, subject string, released bool) {
	if sc.busy > 0 {
		sc.journal.add(change{seq: seq, id: id, subject: subject, removed: true, released: released})
	}
}

// cleared follows the removal of all messages.
func (sc *streamCursors) cleared() { sc.journal.forget() }

// purged follows a purge without a filter, which moves the cursors to the stream's first sequence.
func (sc *streamCursors) purged(first uint64) {
	sc.journal.purges++
	sc.journal.purgedBelow = first
}

// CursorMemory returns the bytes of a cursor that has nothing pending.
func CursorMemory(config *server.ConsumerConfig) int64 {
	return ram.ConsumerBytes(config, len(command.EncodeJSON(config)))
}

// Memory returns the bytes that a cursor holds now. It rounds the part beyond CursorMemory down, so that the number
// does not change with each message.
func (cs *Cursors) Memory(c *Consumer) int64 {
	const step = 1 << 10
	return ram.ConsumerBytes(c.config, len(c.encoded)) + c.position.Memory()/step*step
}
