package machine

import (
	"github.com/nats-io/nats-server/v2/server"

	"holdfast/node/machine/internal/mqtt"
)

// Delivery is one delivery of a message to a consumer.
type Delivery struct {
	StreamSeq   uint64
	ConsumerSeq uint64
	Deliveries  uint64 // 1 the first time
	Pending     uint64 // matching messages after this one that are not delivered yet
	Unacked     int    // unacknowledged messages before this delivery
	Stamp       int64  // of the message, nanoseconds since 1970
	Location
}

// Result is the outcome of one command. Which fields are set depends on the
// command; Stream and Consumer are those the command was about, if they exist.
type Result struct {
	Err       *server.ApiError
	Stream    *Stream
	Consumer  *Consumer
	Seq       uint64 // publish, end of a fast-ingest batch: the last sequence stored; purge and end: the number of removed messages; reset: the new position
	Last      uint64 // purge in steps: the stream's last sequence; end of a fast-ingest batch: the number of its last message
	Duplicate bool   // publish: Seq is that of the earlier message with this ID
	Unmet     bool   // nothing happened: the precondition of a publish does not hold, or a purge with Keep met an unfinished rollup
	Over      bool   // nothing happened: the fast-ingest batch of the publish has ended
	Acked     bool   // publish: it has acknowledged its job; see Batch.AckJob
	Created   bool   // create: it did not exist before

	Refusal    StanRefusal // of a command of NATS Streaming
	Deliveries []Delivery
}

// EventKind says what happened.
type EventKind uint8

const (
	EventStored          EventKind = 1 // Stream got messages in this entry: once per stream and entry
	EventStreamCreated   EventKind = 2
	EventStreamUpdated   EventKind = 3
	EventStreamDeleted   EventKind = 4 // after an EventConsumerDeleted for each of its consumers
	EventConsumerCreated EventKind = 5
	EventConsumerUpdated EventKind = 6
	EventConsumerDeleted EventKind = 7
	EventMaxDeliveries   EventKind = 8 // Consumer gave Seq up after Deliveries tries
	EventStale           EventKind = 9 // a command named a deleted stream or consumer, which Text identifies
	// EventUnread: Text names a command that cannot be read and did nothing. It is a
	// defect of this program, or of the one that proposed it.
	EventUnread EventKind = 12
	// EventTerminated: Seq was removed from Stream while Consumer waited for its ack. It will not
	// be delivered again.
	EventTerminated EventKind = 10
	// EventRepublish: Stream, which republishes, stored Seq at Location. The last
	// message of its subject was Previous, 0 for none.
	EventRepublish EventKind = 40
	// EventConsumerPaused: the time until which Consumer is paused changed.
	EventConsumerPaused EventKind = 11
	// EventMirrorReady: Stream, a mirror, is close enough to its origin's end to
	// serve direct reads for it from now on.
	EventMirrorReady EventKind = 20
	// EventRelayed: Consumer delivered Seq, at Location, to a subject that another stream stores.
	EventRelayed EventKind = 64
	// EventAudit: see Batch.Audit. Text is the request, and Seq is 1 if the request failed.
	EventAudit EventKind = 65
	// EventLettersWait: Consumer has dead letters that need a copy.
	EventLettersWait EventKind = 120
	// EventLettersLost: Seq dead letters of Consumer get no copy, because their messages or the
	// consumer were removed.
	EventLettersLost EventKind = 121
	// EventKeysChanged: Consumer, which has keys, may have a message Ready now, or be Searching.
	EventKeysChanged EventKind = 122
	// EventKeysGone: Stream, a mirror, has dropped the last messages of GoneSubjects. If one has expired instead,
	// Location is that of the message, which may be a marker.
	EventKeysGone EventKind = 132
)

// Event is an effect of an entry besides its results. The Stream and Consumer of a deletion still
// have their name and configuration.
type Event struct {
	Kind        EventKind
	Slot        int // of the command; -1 when the passing of time was the cause
	Stream      *Stream
	Consumer    *Consumer
	Seq         uint64
	ConsumerSeq uint64
	Deliveries  uint64
	Previous    uint64
	Stamp       int64 // of the message, nanoseconds since 1970
	Location    Location
	Text        string

	gone    *[]string // a pointer keeps events comparable
	account *Account  // of an EventAudit, or the account that Stream has left

	forSessions bool // of an EventRepublish; see Notice.ForSessions
}

// GoneSubjects returns the subjects of an EventKeysGone. The caller may keep them, and must not change them.
func (e *Event) GoneSubjects() []string { return *e.gone }

// Account returns the account that the event concerns, or nil. For a stream that has moved to another
// account, the events of its deletion concern the old one.
func (e *Event) Account() *Account {
	if e.account == nil && e.Stream != nil {
		return e.Stream.account
	}
	return e.account
}

// Results is the outcome of one entry. Apply reuses its memory, so each call overwrites the previous
// results, including their Deliveries.
type Results struct {
	// StanDeliveries are the messages that the entry has handed to subscriptions of NATS Streaming.
	StanDeliveries StanDeliveries
	// MQTT has the effects on the sessions of MQTT, in order.
	MQTT []mqtt.Event

	Index  uint64
	Stamp  int64    // of the entry, after Apply raised it if necessary
	Slots  []Result // one per command
	Events []Event
	Tally  Tally
	// Receipts name the forwarded messages of clients that the entry has carried out.
	Receipts []Receipt
	// DateCorrected says that the entry has changed Machine.DateCorrection.
	DateCorrected bool

	date       int64 // of Stamp
	deliveries []Delivery
}

func (r *Results) reset(index uint64, timestamp, date int64) {
	r.StanDeliveries.Reset()
	r.Index, r.Stamp, r.date, r.DateCorrected = index, timestamp, date, false
	r.Slots, r.Events, r.deliveries = r.Slots[:0], r.Events[:0], r.deliveries[:0]
	r.Receipts = r.Receipts[:0]
	r.MQTT = r.MQTT[:0]
	r.Tally = Tally{Refusals: r.Tally.Refusals[:0]}
}
