package machine

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"math"
	"slices"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/internal/feature"
	"holdfast/internal/heap"
	"holdfast/node/machine/internal/calendar"
	"holdfast/node/machine/internal/checkpoint"
	"holdfast/node/machine/internal/command"
	"holdfast/node/machine/internal/consumerloss"
	"holdfast/node/machine/internal/declared"
	"holdfast/node/machine/internal/declaredloss"
	"holdfast/node/machine/internal/gaps"
	"holdfast/node/machine/internal/logspace"
	"holdfast/node/machine/internal/mqtt"
	"holdfast/node/machine/internal/msgindex"
	"holdfast/node/machine/internal/msgstore"
	"holdfast/node/machine/internal/pubheader"
	"holdfast/node/machine/internal/schema"
	"holdfast/node/machine/internal/streaming"
	"holdfast/node/machine/internal/subjecttable"
	"holdfast/node/machine/internal/workbudget"
	"holdfast/protocol"
)

// Options adjust a Machine.
type Options struct {
	// BlockMessages is the size of an index block, 1 to 1,024; 0 means 1,024.
	// Smaller ones cost memory; tests use them. They do not change what an entry does.
	BlockMessages int
	// SettleWork bounds the work of one entry, in the units of package workbudget; 0 means 160,000.
	// It is part of the meaning of an entry, so all members must always use the same. Tests set it.
	SettleWork int
}

// Machine is the state that the log describes.
type Machine struct {
	applied   uint64
	timestamp int64 // the lowest timestamp that the next entry may have

	accounts  map[string]*Account
	byID      map[Incarnation]*Stream
	consumers map[Incarnation]*Consumer
	space     logspace.Table
	erasures  logspace.Erasures
	shared    msgstore.Shared
	expiry    heap.Heap[*expiryTimes]
	backlog   []*Stream   // the streams that need cleanup, by incarnation; see cleanup.go
	blocked   []*Consumer // see BlockedConsumers
	keyed     keyedConsumers
	memory    memoryEstimate
	outboxes  outboxes
	streaming streaming.Accounts
	mqtt      *mqtt.Accounts
	calendar  calendar.Calendar
	losses    declaredloss.Record
	gaps      gaps.Record
	cleared   consumerloss.Cleared
	declared  declared.Table

	fewConsumers int // see consumerSet.few

	checkpoints *checkpoint.Writer
	changes     changes   // for the next checkpoint
	capturing   []*Stream // the current checkpoint has yet to encode their pages; by incarnation

	// The entry being applied.
	index   uint64
	size    int   // of its data
	version byte  // of its format; see command.Version
	now     int64 // its timestamp
	slot    int   // of the current command
	budget  workbudget.Budget
	overdue bool // more has expired than the entry could remove
	out     *Results
	headers pubheader.Headers // see readHeaders

	channelRemovals streaming.Removals

	// What earlier commands of the entry have declared about the next ones.
	hasPrecondition bool
	precondition    command.Precondition
	nextOrigin      command.OriginCommand
	declaring       nextDeclaration
	senders         declaredSenders
	job             nextJob
	device          devicePublish
	nextReply       string       // the reply subject of the next publish; see mqttlog.ReplyTo
	batch           *atomicBatch // nil outside an atomic batch
	run             fastRun      // valid while run.left is above 0

	// The stream and the consumer that the last commands named, because the next commands mostly
	// name the same. Deleting one clears its field.
	recentStream   *Stream
	recentConsumer *Consumer
}

// New returns the machine of an empty log.
func New(opt Options) *Machine {
	size := opt.BlockMessages
	if size < 1 || size > msgindex.MaxBlockMessages {
		size = msgindex.MaxBlockMessages
	}
	m := &Machine{
		accounts:  make(map[string]*Account),
		byID:      make(map[Incarnation]*Stream),
		consumers: make(map[Incarnation]*Consumer),
		budget:    workbudget.Budget{Limit: cmp.Or(opt.SettleWork, workbudget.Default)},
		// These two are 8 consumers and 4 MiB. They shrink with the blocks, so that small tests reach them.
		fewConsumers: size / 128,
		checkpoints:  checkpoint.NewWriter(4 * size * size),
	}
	m.shared = msgstore.Shared{
		Space: &m.space, Calendar: &m.calendar, Packer: msgindex.NewPacker(size),
		Prefixes: subjecttable.NewPrefixCache(&m.memory), Searches: &msgstore.Searches{},
	}
	m.mqtt = mqtt.NewAccounts((*mqttStreams)(m), m.checkpoints, &m.memory.total)
	m.mqtt.LossesCleared = m.cleared.Index
	m.mqtt.Level = m.Level
	return m
}

// Applied is the last log index that Apply or Skip was called with.
func (m *Machine) Applied() uint64 { return m.applied }

// Stamp returns the lowest timestamp that the next entry may have, in nanoseconds since 1970. It is
// above the times of all messages so far.
func (m *Machine) Stamp() int64 { return m.timestamp }

// Skip notes that the entry at index is neither a batch nor a founding. See Pass.
func (m *Machine) Skip(index uint64) { m.applied = index }

// Apply applies the batch entry at index, and describes the outcome in out. It does not keep data.
//
// It returns an error if the index is not above Applied, or if no Batch of this program could have
// built the data (the error may be protocol.ErrUnknownFormat). The entry may then be half applied, and
// the machine must not be used any more. A malformed body within a well-framed command is not such an
// error: the command's Result reports it.
func (m *Machine) Apply(index uint64, data []byte, out *Results) error {
	if err := command.CheckBatch(data); err != nil {
		return fmt.Errorf("apply entry %d: %w", index, err)
	}
	if index <= m.applied {
		return fmt.Errorf("apply entry %d: entry %d is applied already", index, m.applied)
	}
	m.raiseLevel(int(data[0]))
	if command.IsMove(data) {
		return m.applyMove(index, data, out)
	}
	timestamp := int64(binary.LittleEndian.Uint64(data[1:]))
	if timestamp > MaxStamp {
		return fmt.Errorf("apply entry %d: timestamp %d out of range: %w", index, timestamp, protocol.ErrMalformed)
	}
	m.index, m.size, m.now, m.slot, m.out = index, len(data), max(timestamp, m.timestamp), -1, out
	m.version, m.hasPrecondition, m.batch, m.run.left = data[0], false, nil, 0
	out.reset(index, m.now, m.Date(m.now))
	m.nextOrigin.Set = false
	m.senders = declaredSenders{}
	m.job.set = false
	m.device.copies = 0
	m.nextReply = ""
	m.atSlot()
	m.budget.Reset()
	m.cleanUp()
	m.expire()
	m.mqtt.Continue()

	r := protocol.Reader{Rest: data[command.HeaderSize:]}
	for len(r.Rest) > 0 {
		offset := len(data) - len(r.Rest)
		op := command.Opcode(r.Byte())
		body := protocol.Reader{Rest: r.Bytes(r.Uvarint())}
		m.slot++
		if r.Failed() || m.slot == MaxSlots {
			return fmt.Errorf("apply entry %d: command %d: %w", index, m.slot, protocol.ErrMalformed)
		}
		out.Slots = append(out.Slots, Result{})
		result := &out.Slots[m.slot]
		switch op {
		case command.OpPublish, command.OpPublishHeader:
			m.publish(&body, op, uint32(offset), uint32(len(data)-len(r.Rest)-offset), result)
			m.nextReply = ""
		case command.OpPrecondition:
			m.readPrecondition(&body)
		case command.OpAtomic:
			m.beginBatch(&body, r.Rest, result)
		case command.OpFast:
			m.beginRun(&body)
		default:
			m.hasPrecondition = false
			m.device.copies = 0 // the state that has admitted a publish must last until its last copy
			if !m.command(&body, op, result) {
				return fmt.Errorf("apply entry %d: command %d is of the unknown kind %d: %w", index, m.slot, op, protocol.ErrMalformed)
			}
			m.finishDeclaration(result)
		}
		if body.Done("command") != nil {
			result.Err = server.NewJSBadRequestError()
			m.event(Event{Kind: EventUnread, Text: fmt.Sprintf("command %d of entry %d, of kind %d", m.slot, index, op)})
		}
		m.passSlot()
	}
	m.followFeeds()
	m.settleChannels()
	m.searchTouched()
	m.fillOutboxes()
	m.mqtt.Settle()
	m.applied = index
	m.space.Applied(index, len(data))
	m.timestamp = m.now + int64(m.slot+1)
	m.memory.update()
	m.out = nil
	return nil
}

// command applies a command that is not part of a publish. It returns false for an unknown opcode.
func (m *Machine) command(body *protocol.Reader, op command.Opcode, result *Result) bool {
	if m.nextOrigin.Set || m.run.left > 0 { // a message has to come next
		body.Fail()
	}
	switch op {
	case command.OpCreateStream:
		if account := m.namedAccount(body); account != nil {
			result.Err = account.createStream(rest(body), result)
		}
	case command.OpUpdateStream:
		if account := m.namedAccount(body); account != nil {
			result.Err = account.updateStream(rest(body), result)
		}
	case command.OpDeleteStream:
		if s := m.namedStream(body, result); s != nil {
			m.deleteStream(s)
		}
	case command.OpPurgeStream:
		s, request := m.namedStream(body, result), rest(body)
		if s != nil {
			result.Err = s.purge(math.MaxUint64, request, result)
		}
	case command.OpPurgeStep:
		s, limit, request := m.namedStream(body, result), body.Uvarint(), rest(body)
		if s != nil && !body.Failed() {
			result.Err = s.purge(limit, request, result)
		}
	case command.OpDeleteMessage:
		s, seq := m.namedStream(body, result), body.Uvarint()
		erase := body.Byte() != 0
		if s != nil && !body.Failed() {
			result.Err = s.deleteMessage(seq, erase, result)
		}
	case command.OpCreateConsumer:
		s, action, config := m.namedStream(body, result), body.Uvarint(), rest(body)
		if s != nil && !body.Failed() {
			result.Err = m.createConsumer(s, schema.Action(action), config, result)
		}
	case command.OpDeleteConsumer:
		if c := m.namedConsumer(body, result); c != nil {
			c.removeByRequest()
		}
	case command.OpDeliver, command.OpDeliverNew:
		onlyNew := op == command.OpDeliverNew
		if onlyNew && m.Level() < feature.KeyOrderTurns {
			return false
		}
		c, messages, size := m.namedConsumer(body, result), body.Uvarint(), body.Uvarint()
		if c != nil && !body.Failed() {
			c.deliver(int(min(messages, MaxSlots)), int64(min(size, 1<<62)), onlyNew, result)
		}
	case command.OpUnawaited:
		return m.Level() >= feature.EarlyDeliveries
	case command.OpAcks:
		m.acks(body, nil, result)
	case command.OpReceipts:
		m.out.Receipts = command.ReadReceipts(m.out.Receipts, body, m.slot)
	case command.OpOrigin:
		m.origin(body, result)
	case command.OpBeginIntake:
		if account := m.namedAccount(body); account != nil {
			result.Err = account.beginIntake(body, result)
		}
	case command.OpTakeConsumer:
		if s, backup := m.namedStream(body, result), rest(body); s != nil {
			result.Err = s.takeConsumer(backup, result)
		}
	case command.OpEndIntake:
		if s, last := m.namedStream(body, result), body.Uvarint(); s != nil && !body.Failed() {
			result.Err = s.endIntake(last)
		}
	case command.OpBeginMigration, command.OpRemoveRanges, command.OpSkipCopied, command.OpMigrateConsumer, command.OpEndMigration:
		m.migrationCommand(body, op, result)
	case command.OpLimitAccount:
		if account := m.namedAccount(body); account != nil {
			result.Err = account.limit(rest(body))
		}
	case command.OpSkipTo:
		if s, seq := m.namedStream(body, result), body.Uvarint(); s != nil && !body.Failed() {
			result.Err = s.skipMirror(seq, result)
		}
	case command.OpSettleNotices, command.OpAudit:
		m.outboxCommand(body, op)
	case command.OpEnd:
		m.end(body, result)
	case command.OpEndFast:
		if s, id := m.namedStream(body, result), rest(body); s != nil {
			s.endFast(id, result)
		}
	case command.OpPauseConsumer:
		c, request := m.namedConsumer(body, result), rest(body)
		if c != nil {
			result.Err = c.pause(request)
		}
	case command.OpResetConsumer:
		c, seq := m.namedConsumer(body, result), body.Uvarint()
		if c != nil && !body.Failed() {
			result.Err = c.reset(seq, result)
		}
	default:
		return m.dateCommand(body, op, result) || m.letterCommand(body, op, result) || m.lossCommand(body, op, result) ||
			m.identityCommand(body, op, result) || m.branchCommand(body, op, result) || m.gapCommand(body, op) || m.ledgerCommand(body, op, result) ||
			m.contactCommand(body, op, result) || m.shiftCommand(body, op, result) || m.jobCommand(body, op) || m.mqttCommand(body, op) ||
			m.dropCommand(body, op, result) || m.declareCommand(body, op) || m.reassignCommand(body, op, result) || m.applyStreaming(body, op, result)
	}
	return true
}

// rest reads the remaining bytes.
func rest(r *protocol.Reader) []byte { return r.Bytes(uint64(len(r.Rest))) }

// namedStream reads an incarnation and returns its stream. If the stream does not exist, it returns
// nil, sets the result's error and reports an EventStale.
func (m *Machine) namedStream(body *protocol.Reader, result *Result) *Stream {
	inc := command.ReadIncarnation(body)
	if s := m.recentStream; s != nil && s.incarnation == inc {
		result.Stream = s
		return s
	}
	s := m.byID[inc]
	if s == nil {
		result.Err = server.NewJSStreamNotFoundError()
		m.event(Event{Kind: EventStale, Text: "stream " + inc.String() + " is gone"})
		return nil
	}
	m.recentStream, result.Stream = s, s
	return s
}

// namedConsumer is namedStream for consumers.
func (m *Machine) namedConsumer(body *protocol.Reader, result *Result) *Consumer {
	inc := command.ReadIncarnation(body)
	c := m.recentConsumer
	if c == nil || c.incarnation != inc {
		c = m.consumers[inc]
	}
	if c == nil {
		result.Err = server.NewJSConsumerNotFoundError()
		m.event(Event{Kind: EventStale, Text: "consumer " + inc.String() + " is gone"})
		return nil
	}
	m.recentConsumer, result.Consumer, result.Stream = c, c, c.stream
	return c
}

func (m *Machine) event(e Event) {
	e.Slot = m.slot
	m.out.Events = append(m.out.Events, e)
}

// Stream returns the stream of that name in the default account, or nil.
func (m *Machine) Stream(name string) *Stream { return m.Account(DefaultAccount).Stream(name) }

// StreamOf returns the stream of that incarnation, or nil when it is gone.
func (m *Machine) StreamOf(inc Incarnation) *Stream { return m.byID[inc] }

// StreamCount is the number of streams of all accounts.
func (m *Machine) StreamCount() int { return len(m.byID) }

// Streams returns the streams of all accounts, ordered by account and name.
func (m *Machine) Streams() []*Stream {
	all := make([]*Stream, 0, len(m.byID))
	for _, s := range m.byID {
		all = append(all, s)
	}
	slices.SortFunc(all, func(a, b *Stream) int {
		return cmp.Or(cmp.Compare(a.account.name, b.account.name), cmp.Compare(a.config.Name, b.config.Name))
	})
	return all
}

// Match returns the stream of the default account that stores messages of that
// subject, or nil. It does not allocate.
func (m *Machine) Match(subject []byte) *Stream { return m.Account(DefaultAccount).Match(subject) }

// Consumer returns the consumer of that name on the stream of that name in the
// default account, or nil.
func (m *Machine) Consumer(stream, name string) *Consumer {
	return m.Account(DefaultAccount).Consumer(stream, name)
}

// ConsumerOf returns the consumer of that incarnation, or nil when it is gone.
func (m *Machine) ConsumerOf(inc Incarnation) *Consumer { return m.consumers[inc] }
