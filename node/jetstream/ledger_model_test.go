package jetstream

import (
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/node/jetstream/internal/outbox"
	"holdfast/node/machine"
	"holdfast/test/tier"
)

// ledgerModel passes the messages of the stream FROM on to the stream INTO, with random limits at both ends, changes of
// leader, and a full disk. A schedule has both ends in FROM.
type ledgerModel struct {
	*fixture
	random     *rand.Rand
	path       passingPath
	from, into server.StreamConfig

	taken  uint64 // messages that FROM has taken
	untold uint64 // plain publishes that FROM has refused
}

// passingPath is one way in which Holdfast passes messages on by itself.
type passingPath struct {
	configure func(m *ledgerModel)
	consumer  *server.ConsumerConfig
	// message returns the subject and the header of the next message.
	message func(m *ledgerModel) (subject, header string)
	// waits says that the path holds a refused message back. It may then count no refusal.
	waits bool
}

var passingPaths = map[string]passingPath{
	"source": {waits: true, configure: func(m *ledgerModel) { m.into.Sources = []*server.StreamSource{{Name: "FROM"}} }},
	"mirror": {waits: true, configure: func(m *ledgerModel) { m.into.Subjects, m.into.Mirror = nil, &server.StreamSource{Name: "FROM"} }},
	"republishing": {configure: func(m *ledgerModel) {
		m.from.RePublish = &server.RePublish{Source: "from.a", Destination: "into"}
	}},
	"relay": {consumer: &server.ConsumerConfig{Durable: "c", AckPolicy: server.AckNone, DeliverSubject: "into"}},
	"dead letters": {waits: true, consumer: &server.ConsumerConfig{
		Durable: "c", AckPolicy: server.AckExplicit, Metadata: map[string]string{machine.DeadLetterKey: "into"},
	}},
	"schedule": {
		configure: func(m *ledgerModel) {
			m.from.AllowMsgSchedules, m.from.AllowMsgTTL = true, true
			m.from.Retention = oneOf(m, server.LimitsPolicy, server.LimitsPolicy, server.InterestPolicy, server.WorkQueuePolicy)
		},
		message: func(m *ledgerModel) (string, string) {
			due := time.Unix(0, m.machine.Date(m.node.now)).Add(oneOf(m, 2*time.Second, 5*time.Second))
			ttl := oneOf(m, "Nats-TTL: never", "Nats-TTL: 3s", "Other: 1", "Other: 2")
			return fmt.Sprint("from.later.", m.taken), scheduleHeader("@at "+due.UTC().Format(time.RFC3339), "Nats-Schedule-Target: from.due", ttl)
		},
	},
}

func oneOf[T any](m *ledgerModel, choices ...T) T { return choices[m.random.IntN(len(choices))] }

func TestWhatIsPassedOnArrivesWaitsOrIsCounted(t *testing.T) {
	tier.Long(t)
	for name, path := range passingPaths {
		t.Run(name, func(t *testing.T) {
			var counted uint64
			for seed := range uint64(40) {
				t.Run(fmt.Sprint(seed), func(t *testing.T) {
					m := newLedgerModel(t, path, seed)
					for range 80 {
						m.step()
					}
					counted += m.finish()
				})
			}
			if counted == 0 && name != "mirror" { // a mirror of a local stream refuses nothing, and seldom lags
				t.Error("no run has lost a message")
			}
		})
	}
}

func newLedgerModel(t *testing.T, path passingPath, seed uint64) *ledgerModel {
	m := &ledgerModel{
		fixture: newFixture(t), random: rand.New(rand.NewPCG(seed, 0)), path: path,
		from: server.StreamConfig{Name: "FROM", Subjects: []string{"from.>"}},
		into: server.StreamConfig{Name: "INTO", Subjects: []string{"into"}},
	}
	if path.configure != nil {
		path.configure(m)
	}
	m.createStream(m.from)
	m.createStream(m.into)
	m.createConsumer("INTO", work()) // it gets nothing, so each arrival stays pending or is counted
	if path.consumer != nil {
		m.createConsumer("FROM", *path.consumer)
	}
	m.wait(time.Second)
	m.limit(m.from)
	m.limit(m.into)
	return m
}

func (m *ledgerModel) limit(config server.StreamConfig) {
	config.MaxMsgs = oneOf[int64](m, 0, 2, 6)
	config.MaxBytes = oneOf[int64](m, 0, 0, 2000)
	config.MaxMsgSize = oneOf[int32](m, 0, 0, 400)
	config.MaxAge = oneOf(m, 0, 3*time.Second)
	if !config.AllowMsgSchedules { // they need discard: old
		config.Discard = oneOf[server.DiscardPolicy](m, server.DiscardOld, server.DiscardNew)
	}
	m.updateStream(config)
}

func (m *ledgerModel) step() {
	switch n := m.random.IntN(100); {
	case n < 55:
		m.publishOne(m.run)
	case n < 60:
		m.publishOne(func() {
			m.flush()
			m.commit()
			m.failAfter(m.random.IntN(2))
		})
	case n < 62:
		m.publishOne(func() {
			m.door.queue.Admit(0)
			m.wait(oneOf(m, time.Second, time.Duration(outbox.SpaceTimeout)+time.Second))
			m.door.queue.Admit(math.MaxInt64)
		})
	case n < 70:
		m.limit(oneOf(m, m.from, m.into))
	case n < 85:
		m.terminateSome()
	default:
		m.wait(time.Second)
	}
}

// publishOne sends a message with or without a reply subject. Then it calls proceed, which must apply that message.
func (m *ledgerModel) publishOne(proceed func()) {
	m.wait(40 * time.Millisecond)
	subject, header := "from.a", ""
	if m.path.message != nil {
		subject, header = m.path.message(m)
	}
	reply := oneOf(m, m.inbox(), "")
	if m.path.message != nil { // firings take sequences too, so only a response tells whether the message was taken
		reply = m.inbox()
	}
	before := m.machine.Stream("FROM").LastSeq()
	m.send(subject, reply, header, strings.Repeat("x", oneOf(m, 1, 200, 390, 500)))
	proceed()
	switch {
	case reply != "":
		if strings.Contains(m.take(reply)[0].payload, `"error"`) {
			return
		}
	case m.machine.Stream("FROM").LastSeq() == before:
		m.untold++
		return
	}
	m.taken++
}

func (m *ledgerModel) terminateSome() {
	if c := m.path.consumer; c == nil || c.DeliverSubject != "" {
		return
	}
	for _, delivery := range m.take(m.pull("FROM", "c", `{"batch":3,"no_wait":true}`)) {
		if delivery.reply != "" {
			m.ack(delivery, "+TERM")
		}
	}
}

func sumLosses(losses ...[]machine.ConsumerLoss) (sum uint64) {
	for _, l := range slices.Concat(losses...) {
		sum += l.Count
	}
	return sum
}

// finish lifts the limits, so that the waiting messages arrive. It checks the account, and returns the counted messages.
func (m *ledgerModel) finish() (counted uint64) {
	m.updateStream(m.from)
	m.updateStream(m.into)
	if m.path.message == nil { // a copy notices a gap at the message behind it
		m.publish("from.a", "last")
		m.taken++
	}
	m.wait(40 * time.Second)

	now, from, into := m.node.now, m.machine.Stream("FROM"), m.machine.Stream("INTO")
	arrived, _ := into.Consumer("work").Backlog()
	arrived += sumLosses(into.Consumer("work").Losses(now))
	refused := sumLosses(from.Ledger(now).Refused, into.Ledger(now).Refused) - m.untold
	counted = refused + sumLosses(from.Ledger(now).Schedules)
	for _, gap := range m.machine.Gaps() {
		counted += gap.Last - gap.First + 1
	}
	if m.from.AllowMsgSchedules {
		arrived = from.LastSeq() - m.taken
	}
	var open uint64
	if c := from.Consumer("c"); c != nil {
		pending, unacked := c.Backlog() // a change of leader can lose a termination
		open = pending + uint64(unacked)
		counted += sumLosses(c.Losses(now))
	}
	if arrived+open+counted != m.taken || (m.path.waits && refused > 0) {
		m.Errorf("of %d messages, %d have arrived, %d are open, and %d are counted, %d of them as refused; the gaps are %v",
			m.taken, arrived, open, counted, refused, m.machine.Gaps())
	}
	return counted
}
