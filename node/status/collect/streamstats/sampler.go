package streamstats

import (
	"context"
	"math"
	"slices"
	"time"

	"holdfast/internal/mqtt/mqttlog"
	"holdfast/internal/mqtt/natsmap"
	"holdfast/node/machine"
	"holdfast/node/status/findings"
)

// searchRows bounds the messages that one sample inspects to find the next message of consumers with filters.
const searchRows = 1 << 17

// Sampler reads the state for the rules of package findings. One goroutine at a time may use it.
type Sampler struct {
	loop  Loop
	clock Clock
	check DeliveryCheck

	copies             findings.Copies
	rates              rates
	causes             causes
	streams, consumers int // in the last sample
}

// Clock returns the time of the log and its date, in nanoseconds since 1970. Only the loop calls it.
type Clock func() (now, date int64)

// DeliveryCheck returns an error if rights keep a consumer from delivering, as rights.Table.CheckDeliveries
// does. Only the loop calls it.
type DeliveryCheck func(*machine.Consumer) error

// NewSampler returns a Sampler that reaches the state through loop.
func NewSampler(loop Loop, clock Clock, check DeliveryCheck) *Sampler {
	return &Sampler{loop: loop, clock: clock, check: check}
}

// Fill adds the consumers, the MQTT clients and the sizes of the streams to a sample. outage says that an uplink is down.
// It fails if the loop is blocked or has ended.
func (s *Sampler) Fill(sample *findings.Sample, outage bool) error {
	sizes, err := gather(s.loop, (*machine.Machine).EachStream, s.streamSize, s.streams)
	if err != nil {
		return err
	}
	s.rates.observe(sample.Elapsed, sizes)
	var removed []findings.Consumer
	for _, size := range sizes {
		sample.Ledgers, removed = append(sample.Ledgers, size.ledger...), append(removed, size.removed...)
		sample.Sites = append(sample.Sites, size.sites...)
		sample.MisspeltStreams = append(sample.MisspeltStreams, size.misspelt...)
		sample.Space.Streams += size.bytes
		if math.IsInf(size.headroom, 1) {
			sample.Space.Unlimited += size.bytes
		} else {
			sample.Space.Headroom += size.headroom
		}
	}
	sample.MQTT, err = ReadMQTT(s.loop, s.clock)
	if err != nil {
		return err
	}
	if err := s.findCauses(sample.MQTT); err != nil {
		return err
	}
	reader := &consumerReader{clock: s.clock, check: s.check, budget: searchRows}
	rows, err := gather(s.loop, reader.each, reader.read, s.consumers)
	if err != nil {
		return err
	}
	s.streams, s.consumers = len(sizes), len(rows)
	rows = slices.DeleteFunc(rows, func(c findings.Consumer) bool { return isOfMQTT(c.Stream) })
	rows = withoutReplaced(rows)
	groups, err := gather(s.loop, eachGroup, func(g group) findings.Consumer { return g.read(s.clock) }, 0)
	if err != nil {
		return err
	}
	rows = append(rows, slices.DeleteFunc(groups, func(g findings.Consumer) bool { return len(g.Losses) == 0 })...)
	absent, err := s.absentCopies(rows, sample.Elapsed, outage, reader)
	sample.Consumers = append(append(rows, absent...), removed...)
	return err
}

// absentCopies returns the copies that have no consumer. During an outage it finds out what they lack.
func (s *Sampler) absentCopies(present []findings.Consumer, elapsed time.Duration, outage bool, reader *consumerReader) ([]findings.Consumer, error) {
	known := s.copies.Absent(present, elapsed, outage)
	rows := make([]findings.Consumer, len(known))
	for i, c := range known {
		rows[i] = *c
	}
	if !outage || len(rows) == 0 {
		return rows, nil
	}
	ctx, cancel := context.WithTimeout(context.Background(), sliceTimeout)
	defer cancel()
	err := s.loop(ctx, func(m *machine.Machine) {
		for i := range rows {
			reader.follow(&rows[i], m.StreamOf(machine.Incarnation(rows[i].StreamID)))
		}
	})
	if err != nil {
		return nil, err // the visit may still run, and change rows
	}
	for i, c := range known {
		*c = rows[i]
	}
	return rows, nil
}

// streamSize is the size of a stream, and how much it can still grow. Without a limit, that is infinite.
type streamSize struct {
	id       machine.Incarnation
	lastSeq  uint64
	bytes    int64
	headroom float64
	sites    []findings.SiteUse
	misspelt []findings.MisspeltStream // at most one
	ledger   []findings.ConsumerLosses
	removed  []findings.Consumer // whose dead letters the stream has
}

func (s *Sampler) streamSize(stream *machine.Stream) streamSize {
	config := stream.Config()
	messages, bytes := stream.Size()
	full := math.Inf(1)
	if config.MaxBytes > 0 {
		full = float64(config.MaxBytes)
	}
	if config.MaxMsgs > 0 {
		full = min(full, float64(bytes)*float64(config.MaxMsgs)/float64(max(messages, 1)))
	}
	if stream.ServesMQTT() { // the broker bounds its streams
		r := stream.Account().MQTT()
		limit := r.Limits.Bytes
		if stream.Incarnation() == r.RetainedStream {
			_, limit = mqttlog.MaxRetained(r.Limits)
		}
		full = min(full, float64(limit))
	}
	if config.MaxAge > 0 {
		age := int64(1)
		if messages > 0 {
			now, _ := s.clock()
			age = max(now-stream.LogTime(stream.State().FirstSeq), 1)
		}
		full = min(full, float64(bytes)*float64(config.MaxAge)/float64(age))
	}
	size := streamSize{bytes: int64(bytes), headroom: max(full-float64(bytes), 0), sites: s.siteUses(stream), ledger: readLedger(stream, s.clock)}
	size.id, size.lastSeq = stream.Incarnation(), stream.LastSeq()
	size.misspelt = misspelt(stream)
	for names, count := range stream.OrphanedLetters() {
		size.removed = append(size.removed, findings.Consumer{
			Account: accountName(stream), Stream: names[0], Name: names[1], StreamID: uint64(stream.Incarnation()), Removed: true, DeadLetters: count,
		})
	}
	return size
}

// misspelt goes by the last sequence, because a stream that gets messages may be empty most of the time.
func misspelt(stream *machine.Stream) []findings.MisspeltStream {
	config := stream.Config()
	if config.Sealed || stream.LastSeq() >= max(config.FirstSeq, 1) {
		return nil
	}
	for _, subject := range config.Subjects {
		if m, isFound := natsmap.MistakeInStream(subject); isFound {
			return []findings.MisspeltStream{{Account: accountName(stream), Name: stream.Name(), Cause: m.Cause(), Meant: m.Meant}}
		}
	}
	return nil
}
