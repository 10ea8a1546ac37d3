package farbroker

import (
	"maps"
	"slices"
	"strings"
	"time"

	"holdfast/internal/mqtt/packet"
)

// Publish takes the message of another client, and reports whether the bridge has a filter for it.
func (b *Broker) Publish(p packet.Packet) (isQueued bool) {
	b.retain(&p)
	isQueued = slices.ContainsFunc(b.Filters, func(filter string) bool { return matches(filter, p.Topic) })
	if isQueued {
		b.Command(p)
	}
	return isQueued
}

// Crash ends the connection, and forgets the filters and the retained values. The session is still called present.
func (b *Broker) Crash() {
	b.HangUp()
	b.Filters = nil
	clear(b.Values)
}

func (b *Broker) retain(p *packet.Packet) {
	switch {
	case !p.Retain || b.Values == nil:
	case len(p.Payload) == 0:
		delete(b.Values, p.Topic)
	default:
		b.Values[p.Topic] = string(p.Payload)
	}
}

func (c *Conn) replay(filter string, now time.Duration) {
	b := c.Broker
	for _, topic := range slices.Sorted(maps.Keys(b.Values)) {
		if matches(filter, topic) {
			c.copies = append(c.copies, packet.Packet{Topic: topic, Payload: []byte(b.Values[topic]), Retain: true})
		}
	}
	c.copiedAt = now
	c.continueReplay(now)
}

func (c *Conn) continueReplay(now time.Duration) {
	for len(c.copies) > 0 && !c.isClosed && now-c.copiedAt >= c.Broker.ReplayPause {
		c.Broker.Command(c.copies[0])
		c.copies = c.copies[1:]
		c.copiedAt = now
	}
}

// matches knows no wildcard but #.
func matches(filter, topic string) bool {
	prefix, isWild := strings.CutSuffix(filter, "#")
	return filter == topic || (isWild && strings.HasPrefix(topic, prefix))
}
