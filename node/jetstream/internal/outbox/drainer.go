package outbox

import (
	"fmt"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/node/jetstream/internal/advisory"
	"holdfast/node/jetstream/internal/env"
	"holdfast/node/jetstream/internal/publish"
	"holdfast/node/jetstream/internal/wire"
	"holdfast/node/machine"
	"holdfast/node/serving/frontend"
	"holdfast/node/serving/rights"
)

const (
	// SpaceTimeout is how long messages wait for disk space or memory before they are dropped and counted. They
	// cannot wait for ever, because the log entries that their notices keep may be the missing space.
	SpaceTimeout = int64(30 * time.Second)
	// flushBytes bounds the messages that one Flush builds.
	flushBytes = 4 << 20
	// logInterval is the shortest time between two warnings.
	logInterval = int64(10 * time.Second)
)

// Drainer proposes the messages of one account's outbox while this node leads.
type Drainer struct {
	*env.Env
	advisor   *advisory.Advisor
	publisher *publish.Publisher
	outbox    *machine.Outbox

	cursor    uint64 // number of the last notice whose message is in a batch or blocked
	first     uint64 // number of the first notice in the open batch that no command settles yet; 0 for none
	lastBatch uint64 // number of the last batch that settles notices
	more      bool   // the last Flush reached flushBytes
	waits     bool   // for the next Tick, because the first message lacks space
	fullSince int64  // since when the first message has lacked space; 0 if it does not
	blocked   blockages

	refused      uint64 // messages dropped for lack of space since the last warning
	overflowSeen uint64 // Outbox.Dropped at the last warning
	nextLog      int64
}

// Init prepares the Drainer. It calls no other component.
func (d *Drainer) Init(e *env.Env, advisor *advisory.Advisor, publisher *publish.Publisher) {
	*d = Drainer{Env: e, advisor: advisor, publisher: publisher, outbox: e.Account.Outbox()}
}

// Reset starts again with the first notice, when the node starts or stops leading.
func (d *Drainer) Reset() {
	d.Init(d.Env, d.advisor, d.publisher)
	d.overflowSeen = d.outbox.Dropped()
}

// HasWork reports whether Flush has notices left that it could take at once.
func (d *Drainer) HasWork() bool { return d.more }

// Flush adds the messages of new notices to the open batch.
func (d *Drainer) Flush() {
	if d.Batcher.Decided(d.lastBatch) && (d.blocked.streams == nil || d.blocked.due) {
		d.cursor, d.blocked = 0, blockages{} // every notice that is left still needs its message
	}
	if d.more = false; d.waits || d.blocked.due {
		return
	}
	notices, budget := d.outbox.After(d.cursor), flushBytes
	for i := 0; i < len(notices) && !d.Admission.QueueHalfFull(); i++ {
		if d.more = budget <= 0; d.more {
			break
		}
		n := &notices[i]
		size, done := d.store(n)
		if d.waits = !done; d.waits {
			break
		}
		if d.blocked.holds(n) {
			d.BeforeClose() // the settled range ends before this notice
			d.cursor = n.Number
			continue
		}
		budget -= max(size, wire.MinMessageCost)
		if d.cursor = n.Number; d.first == 0 {
			d.first = n.Number
		}
	}
	d.BeforeClose()
}

// BeforeClose settles the notices whose messages are in the open batch, so that both are applied or
// neither is.
func (d *Drainer) BeforeClose() {
	if d.first == 0 {
		return
	}
	d.Batcher.Builder().SettleNotices(d.first, d.cursor)
	d.first, d.lastBatch = 0, d.Batcher.OpenNumber()
}

// store adds the message of a notice to the open batch, if there is one and a stream or an MQTT queue still takes it.
// It returns the size of the message, and false if the message has to wait for space.
func (d *Drainer) store(n *machine.Notice) (size int, done bool) {
	m, ok := d.message(n)
	if !ok {
		return int(n.Location.Size), true
	}
	subject := m.Subject
	if n.Kind == machine.EventRelayed {
		subject = []byte(n.Subject) // the stream stores a delivery under its original subject
	}
	into, size := d.Account.Match(subject), len(m.Header)+len(m.Payload)
	if into != nil && n.Kind == machine.EventRelayed && !d.admitsRelayed(n, into, &m) {
		d.publisher.CountForbidden(into)
		return size, true
	}
	fits := into == nil || (!d.Incomplete(into) && d.Admission.FreeDiskFor(into) >= frontend.DiskBytes(size, len(m.Subject)) &&
		d.Admission.For(frontend.Nobody, nil).TakeMemory(frontend.MessageMemory(into, m.Subject, m.Header), frontend.ForReplacing))
	if !fits && d.waitsForSpace() {
		return 0, false
	}
	queued := d.admitQueueCopy(n, into, &m) // before any write, because it may close the open batch
	switch {
	case into == nil:
	case fits:
		d.fullSince = 0
		d.publisher.Store(into, &m, senderOf(n, into, m.Header))
	default:
		d.refused++
		d.publisher.CountDropped(into, d.shortage(into, frontend.DiskBytes(size, len(m.Subject))))
	}
	d.addQueueCopy(&queued, n, &m)
	return size, true
}

// waitsForSpace reports whether a message that lacks space may still wait. The first call starts the timeout.
func (d *Drainer) waitsForSpace() bool {
	if d.fullSince == 0 {
		d.fullSince = d.Node.Now()
		return true
	}
	return d.Node.Now()-d.fullSince < SpaceTimeout && !d.outgrowsReserve()
}

// outgrowsReserve reports whether the waiting notices endanger the next checkpoint, which writes all of them again. Clients can
// cause advisories even in a full store.
func (d *Drainer) outgrowsReserve() bool {
	return d.outbox.Bytes() > max(d.Admission.FreeReserve(frontend.ForState), d.Admission.ReserveBytes()/16)
}

// senderOf returns the sender under which the message of a notice is stored. A republished message that returns to a
// stream may be a duplicate there, so that its ID ends a loop.
func senderOf(n *machine.Notice, into *machine.Stream, header []byte) machine.Sender {
	if n.Kind == machine.EventRepublish && !wire.RepublishedBy(header, into.Name()) {
		return machine.SenderRepublisher
	}
	return machine.SenderOutbox
}

// shortage says why a stream cannot take a message that needs so many bytes on disk.
func (d *Drainer) shortage(into *machine.Stream, diskBytes int64) frontend.Shortage {
	switch {
	case d.Incomplete(into):
		return frontend.OfQueue
	case d.Admission.FreeDiskFor(into) < diskBytes:
		return frontend.OfDisk
	}
	return frontend.OfMemory
}

// admitsRelayed checks a push delivery against the rights of the consumer's owner, and removes a rollup that goes beyond them.
// The consumer waits before a forbidden message, but an entry in flight can put another message in the place of a checked one.
func (d *Drainer) admitsRelayed(n *machine.Notice, into *machine.Stream, m *frontend.Message) bool {
	owner := n.Text
	if s := d.Account.Stream(n.Stream); owner == "" && s != nil && s.Consumer(n.Consumer) != nil {
		owner = s.Consumer(n.Consumer).RelayOwner() // below level 7 a notice names no owner
	}
	if !rights.MayRelayRollup(d.Rights, owner, into, m.Subject, m.Header) {
		m.Header = wire.AppendWithout(nil, m.Header, server.JSMsgRollup+":")
	}
	err := d.Rights.CheckRelayed(owner, into, m.Subject)
	if err == nil || d.FormerRights.CheckRelayed(owner, into, m.Subject) == nil {
		return true
	}
	d.LogRefusal(fmt.Errorf("consumer %q of stream %q: %w", n.Consumer, n.Stream, err))
	return false
}

// message builds the message of a notice.
func (d *Drainer) message(n *machine.Notice) (frontend.Message, bool) {
	if n.Kind != machine.EventRepublish && n.Kind != machine.EventRelayed {
		body := d.advisor.Body(n)
		return frontend.Message{Subject: []byte(n.Subject), Payload: body}, body != nil
	}
	m, ok := d.load(n)
	if !ok {
		return frontend.Message{}, false
	}
	switch {
	case n.Kind == machine.EventRepublish:
		return d.publisher.Republished(n, m)
	case n.HeadersOnly:
		m.Header, m.Payload = wire.AppendHeadersOnly(nil, m.Header, len(m.Payload)), nil
	}
	m.Header = d.publisher.WithoutOrigin(m.Header) // or the consumer's owner could repeat a message in the name of its sender
	return frontend.CloneMessage(&frontend.Message{Subject: m.Subject, Header: m.Header, Payload: m.Payload}), true
}

// Tick lets the messages that wait try again, and logs the messages that were dropped.
func (d *Drainer) Tick(now int64) {
	d.waits, d.blocked.due = false, d.blocked.streams != nil && now >= d.blocked.retryAt
	d.advisor.Trim()
	overflow := d.outbox.Dropped() - d.overflowSeen
	if overflow == 0 && d.refused == 0 || now < d.nextLog {
		return
	}
	d.Logger.Warn("advisories, republished messages or push deliveries were not stored in the streams that collect them",
		"account", wire.AccountName(d.Account.Name()), "for_lack_of_disk_or_memory", d.refused, "because_too_many_waited", overflow)
	d.refused, d.overflowSeen, d.nextLog = 0, d.outbox.Dropped(), now+logInterval
}
