package counter

import (
	"encoding/json"
	"errors"
	"math"
	"math/big"
	"slices"
	"strings"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/node/internal/frontend"
	natsheader "holdfast/node/internal/header"
	"holdfast/node/jetstream/internal/wire"
	"holdfast/node/machine"
)

// Totals holds the counters of one account that have increments in flight.
type Totals struct {
	batcher    *frontend.Batcher
	reader     *frontend.Reader
	maxPayload int

	totals map[totalKey]*Total
}

// Reset forgets all totals.
func (ts *Totals) Reset() { ts.totals = make(map[totalKey]*Total) }

// Broken reports whether new increments have to wait until the total is computed again. It is false for nil.
func (t *Total) Broken() bool { return t != nil && t.broken }

// Retry calls again once no message of the total is in flight. It is for an increment that the machine did not store.
func (t *Total) Retry(again func()) { t.again = append(t.again, again) }

// RunLater calls resume after the functions passed to Retry. It is for an increment that found the total broken.
func (t *Total) RunLater(resume func()) { t.behind = append(t.behind, resume) }

// A counter (ADR-49) is a subject of which each message has the sum of all
// increments so far as its payload. The log is the store, so the sum is made
// before a message is proposed, here; the machine only stores it if the message
// from which it was made is still the last one of its subject. If it is not, for
// example because an increment in between was a duplicate, the sum is made anew
// once everything that was on its way has come back.

// totalKey names a counter.
type totalKey struct {
	stream  machine.Incarnation
	subject string
}

// Total is what a counter will be once everything on its way is applied.
// It is forgotten when nothing is.
type Total struct {
	key     totalKey
	sum     big.Int
	sources server.CounterSources // what other streams have contributed
	corrupt bool                  // the last message is not the value of a counter

	// What the next value is computed from: the last message on its way, or, with
	// a nil proposal, the last one stored.
	seq      uint64
	position frontend.Position

	inFlight int  // messages on their way
	broken   bool // one of them was not stored: those behind it will not be either
	// What begins anew when nothing is on its way: increments that were not stored,
	// and those that came after.
	again, behind []func()
}

// find returns the running total of a counter.
func (ts *Totals) find(s *machine.Stream, subject []byte) (*Total, bool) {
	key := totalKey{s.Incarnation(), string(subject)}
	if t := ts.totals[key]; t != nil {
		return t, true
	}
	t := &Total{key: key}
	if stored, ok := s.LastOfLiteral(key.subject); ok {
		m, ok := ts.reader.Read(stored.Location)
		if !ok {
			return nil, false
		}
		t.seq = stored.Seq
		var value server.CounterValue
		t.corrupt = json.Unmarshal(m.Payload, &value) != nil
		if sources := natsheader.Value(m.Header, server.JSMessageCounterSources); len(sources) > 0 && !t.corrupt {
			t.corrupt = json.Unmarshal(sources, &t.sources) != nil
		}
		setNumber(&t.sum, value.Value)
	}
	ts.totals[key] = t
	return t, true
}

// Discard forgets a total that has changed for nothing: it is made anew.
func (ts *Totals) Discard(t *Total) {
	if t == nil {
		return
	}
	if t.broken = true; t.inFlight == 0 {
		delete(ts.totals, t.key)
	}
}

// setNumber makes what is no number zero.
func setNumber(n *big.Int, text string) {
	if _, ok := n.SetString(text, 10); !ok {
		n.SetInt64(0)
	}
}

// summed is a message for a stream of counters as it is stored.
type Sum struct {
	Header, Payload []byte
	Total           *Total // nil: the machine refuses it as it is
	Value           string // of the counter
}

func (m *Sum) Size() int { return len(m.Header) + len(m.Payload) }

// Add adds the increment in a message to its counter. The total says itself if
// the message has to wait (runningTotal.broken).
func (ts *Totals) Add(s *machine.Stream, subject, header, payload []byte) (Sum, *server.ApiError) {
	m := Sum{Header: header, Payload: payload}
	var step big.Int
	if len(header) > math.MaxUint16 || len(payload) > 0 {
		return m, nil
	}
	if _, ok := step.SetString(string(natsheader.Value(header, server.JSMessageIncr)), 10); !ok {
		return m, nil
	}
	t, ok := ts.find(s, subject)
	if !ok {
		return m, server.NewJSStreamStoreFailedError(errors.New("the counter cannot be read"))
	}
	if m.Total = t; t.broken || t.corrupt {
		return m, nil
	}
	t.sum.Add(&t.sum, &step)
	m.Value = t.sum.String()
	m.Header, m.Payload = t.encode(header, m.Value)
	if m.Size() > ts.maxPayload {
		ts.Discard(t)
		return m, server.NewJSStreamMessageExceedsMaximumError()
	}
	return m, nil
}

// AddToBatch adds a message to the open batch, which has room for it. The caller
// notes who waits for it, and tells its total when it is applied, or lost.
func (ts *Totals) AddToBatch(s *machine.Stream, subject []byte, m *Sum) {
	t := m.Total
	if t == nil {
		ts.batcher.Builder().Publish(s.Incarnation(), subject, m.Header, m.Payload)
		return
	}
	preface := machine.PrefaceCounter
	if t.corrupt {
		preface = machine.PrefaceBroken
	}
	a, b := ts.Base(t)
	ts.batcher.AddPreface(frontend.Preface{Kind: preface, A: a, B: b})
	ts.Proposed(t, ts.batcher.Builder().Publish(s.Incarnation(), subject, m.Header, m.Payload))
}

// encode makes the message that has the value of a counter.
func (t *Total) encode(header []byte, value string) (withSources, payload []byte) {
	if len(t.sources) > 0 {
		sources, err := json.Marshal(t.sources)
		if err == nil {
			header = wire.WithHeader(header, server.JSMessageCounterSources, string(sources))
		}
	}
	payload = append(append([]byte(`{"val":"`), value...), `"}`...)
	return header, payload
}

// base names the message from which the next value is computed, for a batch.
func (ts *Totals) Base(t *Total) (a, b uint64) {
	if t.position == (frontend.Position{}) {
		return t.seq, uint64(machine.BaseSequence)
	}
	return ts.batcher.Base(t.position)
}

// onTheWay takes note that a message was added to the open batch.
func (ts *Totals) Proposed(t *Total, slot int) {
	t.inFlight++
	if !t.corrupt {
		t.position = ts.batcher.Position(slot)
	}
}

// AddSourced makes of a message of a source what the counter has to store: the
// source's part of the sum grows to the value that the message has. It changes
// nothing in what the machine will refuse. It reports false when the message has
// to come again later.
func (ts *Totals) AddSourced(s *machine.Stream, subject, header, payload []byte) (Sum, bool) {
	unchanged := Sum{Header: header, Payload: payload}
	var step, there, before big.Int
	var value server.CounterValue
	if _, ok := step.SetString(string(natsheader.Value(header, server.JSMessageIncr)), 10); !ok || json.Unmarshal(payload, &value) != nil {
		return unchanged, true
	}
	t, ok := ts.find(s, subject)
	if !ok || t.broken {
		return unchanged, false
	}
	if t.corrupt {
		ts.Discard(t)
		return unchanged, true
	}
	stream, origin := originOf(header, subject)
	setNumber(&there, value.Value)
	setNumber(&before, t.sources[stream][origin])
	if t.sources == nil {
		t.sources = make(server.CounterSources)
	}
	if t.sources[stream] == nil {
		t.sources[stream] = make(map[string]string)
	}
	t.sources[stream][origin] = there.String()
	step.Sub(&there, &before)
	t.sum.Add(&t.sum, &step)
	header = wire.WithHeader(header, server.JSMessageIncr, step.String())
	header, payload = t.encode(header, t.sum.String())
	return Sum{Header: header, Payload: payload, Total: t}, true
}

// originOf is the stream and the subject that a message had at its source.
func originOf(header, subject []byte) (stream, origin string) {
	fields := strings.Split(string(natsheader.Value(header, server.JSStreamSource)), " ")
	if len(fields) < 5 {
		return fields[0], string(subject)
	}
	return fields[0], fields[4]
}

// Applied takes note that a message is not on its way any more.
func (ts *Totals) Applied(t *Total, result *machine.Result) {
	if t == nil {
		return
	}
	t.inFlight--
	t.broken = t.broken || result.Unmet || result.Err != nil || result.Duplicate || result.Over || result.Stream == nil
	if t.inFlight > 0 {
		return
	}
	delete(ts.totals, t.key)
	for _, begin := range slices.Concat(t.again, t.behind) {
		begin()
	}
}

// Lost takes note that a message never reached the log. Those that wait
// behind it get no answer either.
func (ts *Totals) Lost(t *Total) {
	if t == nil {
		return
	}
	t.broken, t.again, t.behind = true, nil, nil
	if t.inFlight--; t.inFlight == 0 {
		delete(ts.totals, t.key)
	}
}
