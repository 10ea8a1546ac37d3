package machine

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"fmt"
	"slices"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/node/machine/internal/checkpoint"
	"holdfast/node/machine/internal/command"
	"holdfast/node/machine/internal/mqtt"
	"holdfast/node/machine/internal/position"
	"holdfast/node/machine/internal/ram"
	"holdfast/node/machine/internal/streaming"
	"holdfast/protocol"
)

// Restore returns the machine that the pairs describe: all that the checkpoints so far have put and
// not deleted. Applied is the last entry that they contain, and timestamp is the result of Stamp at
// that time. Dead entries were reported up to horizon; see Stored for those that the log still has.
// Restore does not keep keys or values. An error means that the pairs are corrupt.
func Restore(opt Options, applied, horizon uint64, timestamp int64, pairs func(yield func(key, value []byte) error) error) (*Machine, error) {
	m := New(opt)
	m.applied, m.timestamp = applied, min(timestamp, MaxStamp)
	m.space.BeginRestore(min(horizon, applied))
	var all []protocol.Pair
	err := pairs(func(key, value []byte) error {
		body, err := checkpoint.CheckValue(key, value)
		if err != nil {
			return err
		}
		all = append(all, protocol.Pair{Key: bytes.Clone(key), Value: body})
		return nil
	})
	if err != nil {
		return nil, err
	}
	slices.SortFunc(all, func(a, b protocol.Pair) int { return bytes.Compare(a.Key, b.Key) })
	if all, err = m.checkpoints.RestoreLevel(all); err != nil {
		return nil, err
	}
	if all, err = m.calendar.Restore(all); err != nil {
		return nil, err
	}
	if all, err = m.losses.Restore(all); err != nil {
		return nil, err
	}
	if all, err = m.gaps.Restore(all); err != nil {
		return nil, err
	}
	if all, err = m.erasures.Restore(all); err != nil {
		return nil, err
	}
	all, err = m.cleared.Restore(all)
	if err != nil {
		return nil, err
	}
	from, to := checkpoint.FindKind(all, checkpoint.KeyLedger), checkpoint.FindKind(all, checkpoint.KeyLedger+1)
	ledgers := slices.Clone(all[from:to])
	all = slices.Delete(all, from, to)
	if all, err = m.declared.Restore(all); err != nil {
		return nil, err
	}
	all, streamingPairs := streaming.Cut(all)
	all, mqttPairs := mqtt.Cut(all)
	if all, err = m.outboxes.Restore(all, m.applied, m.namedOutbox); err != nil {
		return nil, fmt.Errorf("restore the outboxes: %w", err)
	}
	consumers, states, entries, limits := checkpoint.FindKind(all, checkpoint.KeyConsumer), checkpoint.FindKind(all, checkpoint.KeyConsumerState), checkpoint.FindKind(all, checkpoint.KeyEntries), checkpoint.FindKind(all, checkpoint.KeyLimits)
	for _, p := range all[limits:] {
		if err := m.restoreLimits(p); err != nil {
			return nil, fmt.Errorf("restore key %x: %w", p.Key, err)
		}
	}
	for _, p := range all[entries:limits] {
		if err := m.space.RestoreSegments(p, applied); err != nil {
			return nil, fmt.Errorf("restore key %x: %w", p.Key, err)
		}
	}
	for left := all[:consumers]; len(left) > 0; {
		m.reserveSubjects(left)
		p, parts := checkpoint.JoinParts(left)
		if err := m.restoreStream(p, parts); err != nil {
			return nil, fmt.Errorf("restore key %x: %w", p.Key, err)
		}
		clear(left[:1+parts]) // the state and its encoding need not fit into memory together
		left = left[1+parts:]
	}
	for _, s := range m.Streams() {
		if err := s.finishRestore(); err != nil {
			return nil, fmt.Errorf("restore stream %q: %w", s.config.Name, err)
		}
	}
	if err := m.restoreLedgers(ledgers); err != nil {
		return nil, err
	}
	for _, p := range all[consumers:states] {
		if err := m.restoreConsumer(p); err != nil {
			return nil, fmt.Errorf("restore key %x: %w", p.Key, err)
		}
	}
	for _, s := range m.byID {
		s.consumers.matchAll(s.messages.Subjects())
	}
	for left := all[states:entries]; len(left) > 0; {
		p, parts := checkpoint.JoinParts(left)
		if err := m.restoreConsumerState(p, parts); err != nil {
			return nil, fmt.Errorf("restore key %x: %w", p.Key, err)
		}
		clear(left[:1+parts])
		left = left[1+parts:]
	}
	if err := streaming.Restore(streamingPairs, m.streamingOf); err != nil {
		return nil, err
	}
	if err := m.mqtt.Restore(mqttPairs); err != nil {
		return nil, err
	}
	m.space.FinishRestore(func(chunk uint64) { m.checkpoints.Object(chunk).Delete(checkpoint.KeyEntries) })
	m.memory.measureAll(m)
	return m, nil
}

// reserveSubjects tells a stream how many pages of subjects it has, if pairs begins with the first.
func (m *Machine) reserveSubjects(pairs []protocol.Pair) {
	key := pairs[0].Key
	s := m.byID[Incarnation(binary.BigEndian.Uint64(key[1:]))]
	if key[0] != checkpoint.KeyNames || s == nil || s.messages.Subjects().IDs() > 0 {
		return
	}
	pages := 1
	for pages < len(pairs) && bytes.HasPrefix(pairs[pages].Key, key[:9]) {
		pages++
	}
	s.messages.ReserveSubjects(pages)
}

func (m *Machine) restoreStream(p protocol.Pair, parts int) error {
	inc := Incarnation(binary.BigEndian.Uint64(p.Key[1:]))
	if p.Key[0] == checkpoint.KeyStream {
		return m.restoreStreamConfig(inc, p.Value)
	}
	s := m.byID[inc]
	if s == nil {
		return fmt.Errorf("no stream %v: %w", inc, protocol.ErrMalformed)
	}
	number := uint64(0)
	if len(p.Key) == 17 {
		number = binary.BigEndian.Uint64(p.Key[9:])
	}
	r := protocol.Reader{Rest: p.Value}
	switch p.Key[0] {
	case checkpoint.KeyStreamState:
		s.changed.parts = parts
		restoreStreamState(s, &r)
	case checkpoint.KeyNames, checkpoint.KeyBlock, checkpoint.KeyAlive:
		return s.messages.RestorePage(p.Key[0], number, p.Value)
	case checkpoint.KeyDedup:
		return s.dedup.RestorePage(number, &r)
	case checkpoint.KeySchedule:
		return s.schedules.Restore(number, &r)
	default:
		r.Fail()
	}
	return r.Done("stream")
}

func (m *Machine) restoreStreamConfig(inc Incarnation, body []byte) error {
	r := protocol.Reader{Rest: body}
	created := int64(r.Uint64())
	name := string(r.Bytes(r.Uvarint()))
	if r.Failed() {
		return fmt.Errorf("decode stream: %w", protocol.ErrMalformed)
	}
	a, config := m.Account(name), &server.StreamConfig{}
	if err := command.DecodeJSON(r.Rest, config); err != nil {
		return fmt.Errorf("decode stream configuration: %w", err)
	}
	if m.byID[inc] != nil || inc.Index() > m.applied {
		return fmt.Errorf("stream %q: %w", config.Name, protocol.ErrMalformed)
	}
	a.addStream(inc, created, config).changed.saved = true
	return nil
}

// finishRestore registers a restored stream, counts its messages, and schedules its cleanup and expiry.
func (s *Stream) finishRestore() error {
	malformed := fmt.Errorf("index: %w", protocol.ErrMalformed)
	if s.account.taken(s.config.Name) {
		return fmt.Errorf("two streams of that name: %w", protocol.ErrMalformed)
	}
	if s.intake {
		ram.SetIn(&s.account.intakes, s.config.Name, s)
	} else {
		s.account.register(s)
	}
	if !s.messages.FinishRestore(s.machine.applied) {
		return malformed
	}
	for _, p := range [2]pass{s.review.pass, s.review.again} {
		if p.next > p.end || p.end > s.messages.LastSeq()+1 {
			return malformed
		}
	}
	s.updateBacklog()
	s.messages.CollectTTLs()
	for kind := range expiryKinds {
		s.ensureDue(kind)
	}
	return nil
}

func (m *Machine) restoreConsumer(p protocol.Pair) error {
	inc := Incarnation(binary.BigEndian.Uint64(p.Key[1:]))
	r := protocol.Reader{Rest: p.Value}
	s := m.byID[Incarnation(r.Uint64())]
	created := int64(r.Uint64())
	config := &server.ConsumerConfig{}
	if err := command.DecodeJSON(r.Rest, config); err != nil {
		return fmt.Errorf("decode consumer configuration: %w", err)
	}
	name := cmp.Or(config.Durable, config.Name)
	if s == nil || name == "" || s.consumers.byName[name] != nil || m.consumers[inc] != nil {
		return fmt.Errorf("consumer %q: %w", name, protocol.ErrMalformed)
	}
	c := &Consumer{stream: s, incarnation: inc, name: name, created: created, position: position.New(&s.messages)}
	c.setConfig(config)
	c.configureKeys()
	c.changed.saved = true
	m.registerConsumer(c)
	return nil
}

func (m *Machine) restoreConsumerState(p protocol.Pair, parts int) error {
	inc := Incarnation(binary.BigEndian.Uint64(p.Key[1:]))
	c := m.consumers[inc]
	if c == nil {
		return fmt.Errorf("no consumer %v: %w", inc, protocol.ErrMalformed)
	}
	r := protocol.Reader{Rest: p.Value}
	c.changed.parts = max(c.changed.parts, parts)
	return c.restore(p.Key[0], &r)
}

func (c *Consumer) restore(kind byte, r *protocol.Reader) error {
	switch kind {
	case checkpoint.KeyConsumerState:
		if c.position.RestoreState(r); c.hasLetters() {
			c.letters.Restore(r)
			c.setObstacle(c.letters.Obstacle)
		}
	case checkpoint.KeyConsumerCount:
		flags := r.Byte()
		c.migrated = flags&flagMigrated != 0
		c.position.RestoreCount(flags&flagWatches != 0, r.Uint64())
		if flags&flagResumption != 0 {
			c.resumption = readResumption(r)
		}
		if flags&flagReceiver != 0 {
			c.receiver = readReceiverState(r)
		}
		if flags&flagLosses != 0 {
			c.losses.Restore(r)
		}
		if flags&flagRevocable != 0 {
			c.losses.RestoreRevocable(r)
		}
		if flags&flagProgress != 0 {
			c.progress = readProgress(r)
		}
		if flags&flagStanding != 0 {
			c.standing = readStanding(r)
		}
		c.stream.consumers.index(c)
	default:
		r.Fail()
	}
	return r.Done("consumer")
}
