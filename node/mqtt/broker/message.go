package broker

import (
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"holdfast/internal/mqtt/mqttlog"
	"holdfast/internal/mqtt/natsmap"
	"holdfast/internal/mqtt/packet"
	"holdfast/node/machine"
	"holdfast/node/serving/frontend"
)

// message is a message on its way to local connections, which share it.
type message struct {
	subject, reply  string
	header, payload []byte
	born            int64 // the log's time from which its expiry counts
	queues          int   // the connections that have it in their queue
	retain          bool  // it is the retained message of its topic, or is about to be
	keepsOrder      bool  // it overtakes nothing, and is a fence; see overtake.go
	isDirect        bool  // it has come from this member or through NATS, so this member knows its publisher's subscriptions
	position        position
	location        machine.Location // of a message that was read from the entry being applied
	isBehind        bool             // sessions may have older messages on its topic; unless logged, it has the location that it has waited for
	// isPassing says that the next message will overwrite this one. isBorrowed says that its bytes lie in a larger buffer.
	isPassing, isBorrowed bool

	// translate sets these for the first delivery.
	translated bool
	topic      string // "" if the subject has none
	properties *packet.Properties
}

// messageOverhead is about the RAM of a message besides its bytes.
const messageOverhead = 192

func (m *message) size() int {
	return len(m.subject) + len(m.header) + len(m.payload) + messageOverhead
}

// kept returns the message in a form that outlasts the present call.
func (m *message) kept() *message {
	if !m.isPassing {
		return m
	}
	own := *m
	own.isPassing = false
	if m.isBorrowed {
		bytes := slices.Concat(m.header, m.payload)
		own.header, own.payload = bytes[:len(m.header)], bytes[len(m.header):]
	}
	return &own
}

// importedReply begins the reply subject of a request that has passed a service import.
const importedReply = "_R_."

func (m *message) translate() {
	if m.translated {
		return
	}
	m.translated = true
	var space [128]byte
	if m.topic == "" {
		topic, _ := natsmap.AppendTopic(space[:0], m.subject)
		m.topic = string(topic)
	}
	m.properties = sendableProperties(m.header, m.payload)
	// The response topic of another account means nothing here.
	hasResponseTopic := m.properties != nil && m.properties.ResponseTopic != "" && !strings.HasPrefix(m.reply, importedReply)
	if m.reply == "" || hasResponseTopic {
		return
	}
	if topic, ok := natsmap.AppendTopic(space[:0], m.reply); ok { // the request of a NATS client
		if m.properties == nil {
			m.properties = &packet.Properties{}
		}
		m.properties.ResponseTopic = string(topic)
	}
}

// sendableProperties returns the properties in a header without anything that MQTT lets a receiver refuse. Such a receiver hangs up,
// and its session would get the same message at each connect. It returns nil if there are none.
func sendableProperties(header, payload []byte) *packet.Properties {
	p := natsmap.ReadHeader(header)
	packet.ReplaceControls(p)
	if claimsText := p != nil && p.PayloadFormat != nil && *p.PayloadFormat == 1; claimsText && !utf8.Valid(payload) {
		p.PayloadFormat = nil // MQTT 5, section 3.3.2.3.2
	}
	return p
}

// timeLeft returns the seconds until the message expires (MQTT-3.3.2-6), or nil if it never does.
func (m *message) timeLeft(now func() int64) (seconds *uint32, isExpired bool) {
	if m.properties == nil || m.properties.MessageExpiry == nil {
		return nil, false
	}
	lifetime := int64(*m.properties.MessageExpiry)
	if lifetime == 0 && natsmap.HasExpired(m.header) {
		return new(uint32(0)), true
	}
	waited := max(now()-m.born, 0) / int64(time.Second)
	return new(uint32(max(lifetime-waited, 0))), waited > 0 && waited >= lifetime
}

// storeReader reads stored messages. It keeps them until the end of a pump, because many sessions get the same one.
type storeReader struct {
	*shared
	reader *frontend.Reader
	cache  map[place]*message
	bytes  []byte // of the cached messages
	last   message
}

type place struct {
	stream machine.Incarnation
	seq    uint64
}

// read returns nil and true if the message is gone, and nil and false if it waits for a repair.
func (s *storeReader) read(at place) (m *message, readable bool) {
	if m = s.cache[at]; m != nil {
		return m, true
	}
	stream := s.Machine.StreamOf(at.stream)
	if stream == nil {
		return nil, true
	}
	stored, exists := stream.Message(at.seq)
	if !exists {
		return nil, true
	}
	s.needReader()
	raw, ok := s.reader.ReadInto(&s.bytes, stored.Location)
	if !ok {
		return nil, false
	}
	if r := s.registry(); r != nil && at.stream == r.RetainedStream {
		raw.Subject = raw.Subject[mqttlog.RetainedPrefix:]
	}
	m = &message{subject: string(raw.Subject), header: raw.Header, payload: raw.Payload, born: stream.LogTime(at.seq)}
	s.cache[at] = m
	return m, true
}

// readOffered keeps a message of the entry that is being applied until the next pump, even if its stream does not.
func (s *storeReader) readOffered(e *machine.MQTTEvent, timestamp int64) {
	s.needReader()
	if len(s.bytes) >= maxPumpBytes {
		return
	}
	if raw, ok := s.reader.ReadInto(&s.bytes, e.Location); ok {
		s.cache[place{e.Place.Stream, e.Place.Seq}] = &message{subject: string(raw.Subject), header: raw.Header, payload: raw.Payload, born: timestamp}
	}
}

// readCommitted returns the message of an entry that is being applied, and so is in RAM. It is valid until the next call.
func (s *storeReader) readCommitted(e *machine.MQTTEvent, timestamp int64) *message {
	s.needReader()
	raw, ok := s.reader.Read(e.Location)
	if !ok {
		return nil
	}
	s.last = message{subject: string(raw.Subject[e.SubjectAt:]), header: raw.Header, payload: raw.Payload, born: timestamp, isPassing: true, isBorrowed: true}
	s.last.location = e.Location
	s.last.reply = e.Reply
	return &s.last
}

func (s *storeReader) needReader() {
	if s.reader == nil {
		s.reader = frontend.NewReader(s.Node, s.Logger)
		s.cache = map[place]*message{}
	}
}

func (s *storeReader) forget() {
	const maxKeptBytes = 256 << 10
	if s.reader == nil {
		return
	}
	clear(s.cache)
	s.reader.Trim()
	s.bytes = s.bytes[:0]
	if cap(s.bytes) > maxKeptBytes {
		s.bytes = nil
	}
}
