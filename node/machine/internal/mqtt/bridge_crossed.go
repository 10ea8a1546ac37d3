package mqtt

import (
	"encoding/binary"
	"hash/crc32"
	"maps"
	"slices"

	"holdfast/internal/mqtt/mqttlog"
	"holdfast/node/machine/internal/command"
	"holdfast/protocol"
)

// The site's retained value does not show what has crossed a bridge last, because the site may have changed or removed it.
// So a bridge that fetches the far side's values remembers a digest for each incoming topic and address.

const (
	// maxCrossedTopics bounds that to 5 MB of RAM for each bridge.
	maxCrossedTopics    = 1 << 15
	crossedTopicMemory  = 160
	maxCrossedAddresses = 4
)

// crossedTopics are by the digest of their local subject.
type crossedTopics struct {
	bySubject map[uint64]crossedTopic
	lastOrder uint64
}

type crossedTopic struct {
	values []crossedValue // one for each address, the newest first
	order  uint64
	// lacksFlag says that the newest has come without its retain flag, and that the site has retained nothing on the topic since.
	lacksFlag bool
}

type crossedValue struct {
	address uint32 // a checksum
	digest  uint64
}

// LastCrossed returns the mqttlog.ValueDigest of the last value of a local subject that has crossed at any address, and of that at
// one address. Each is 0 for none. lacksFlag says that the site has delivered the former, but could not know that it was retained.
func (b *Bridge) LastCrossed(subject, address string) (anywhere, there uint64, lacksFlag bool) {
	topic, isKnown := b.crossed.bySubject[mqttlog.ValueDigest([]byte(subject))]
	if !isKnown {
		return 0, 0, false
	}
	checksum := crc32.ChecksumIEEE([]byte(address))
	for _, value := range topic.values {
		if value.address == checksum {
			there = value.digest
		}
	}
	return topic.values[0].digest, there, topic.lacksFlag
}

// followPublish takes any publish that was stored.
func (r *Registry) followPublish(c *mqttlog.Command, subject []byte) {
	for _, s := range r.bridges {
		switch topics := s.Bridge.crossed.bySubject; {
		case c.Has(mqttlog.Crossed) && c.ClientID == s.ClientID:
			s.noteCrossed(subject, c.Sent, !c.Has(mqttlog.Retain))
		case c.Has(mqttlog.Retain) && len(topics) > 0:
			key := mqttlog.ValueDigest(subject)
			if topic := topics[key]; topic.lacksFlag {
				topic.lacksFlag = false
				topics[key] = topic
				s.touch()
			}
		}
	}
}

func (s *Session) noteCrossed(subject []byte, digest uint64, lacksFlag bool) {
	newest := crossedValue{address: crc32.ChecksumIEEE([]byte(s.Bridge.Far.Address)), digest: digest}
	s.Bridge.crossed.put(mqttlog.ValueDigest(subject), newest, lacksFlag)
	s.measure()
	s.touch()
}

func (s *Session) forgetCrossed() {
	s.Bridge.crossed = crossedTopics{}
	s.measure()
	s.touch()
}

func (c *crossedTopics) put(key uint64, newest crossedValue, lacksFlag bool) {
	others := slices.DeleteFunc(c.bySubject[key].values, func(v crossedValue) bool { return v.address == newest.address })
	if newest.digest == 0 && len(others) == 0 { // no address has a value that could come back
		delete(c.bySubject, key)
		return
	}
	if c.bySubject == nil {
		c.bySubject = map[uint64]crossedTopic{}
	}
	others = others[:min(len(others), maxCrossedAddresses-1)]
	c.lastOrder++
	c.bySubject[key] = crossedTopic{values: slices.Insert(others, 0, newest), order: c.lastOrder, lacksFlag: lacksFlag}
	if len(c.bySubject) > maxCrossedTopics {
		c.evict()
	}
}

// evict forgets the oldest eighth. Messages without the flag go first, because the far side may not retain them at all.
func (c *crossedTopics) evict() {
	rank := func(t crossedTopic) uint64 {
		if t.lacksFlag {
			return t.order
		}
		return c.lastOrder + t.order
	}
	ranks := make([]uint64, 0, len(c.bySubject))
	for _, topic := range c.bySubject {
		ranks = append(ranks, rank(topic))
	}
	slices.Sort(ranks)
	maps.DeleteFunc(c.bySubject, func(_ uint64, t crossedTopic) bool { return rank(t) < ranks[len(ranks)/8] })
}

func (c *crossedTopics) memory() int64 { return int64(len(c.bySubject)) * crossedTopicMemory }

func (c *crossedTopics) append(dst []byte) []byte {
	dst = appendNumbers(dst, c.lastOrder, uint64(len(c.bySubject)))
	for _, key := range slices.Sorted(maps.Keys(c.bySubject)) {
		topic := c.bySubject[key]
		dst = command.AppendFlag(binary.LittleEndian.AppendUint64(dst, key), topic.lacksFlag)
		dst = appendNumbers(dst, topic.order, uint64(len(topic.values)))
		for _, value := range topic.values {
			dst = binary.LittleEndian.AppendUint64(appendNumbers(dst, uint64(value.address)), value.digest)
		}
	}
	return dst
}

func (c *crossedTopics) read(in *protocol.Reader) {
	*c = crossedTopics{bySubject: map[uint64]crossedTopic{}, lastOrder: in.Uvarint()}
	each(in, func() {
		key := in.Uint64()
		topic := crossedTopic{lacksFlag: in.Byte() != 0, order: in.Uvarint()}
		each(in, func() {
			topic.values = append(topic.values, crossedValue{address: uint32(in.Uvarint()), digest: in.Uint64()})
		})
		if len(topic.values) == 0 {
			in.Fail()
		}
		c.bySubject[key] = topic
	})
}
