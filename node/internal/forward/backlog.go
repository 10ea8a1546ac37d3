package forward

import (
	"strings"

	"holdfast/node/internal/frontend"
)

// quantum is how many bytes a lane may send in one turn.
const quantum = 16 << 10

// A publisher of large messages may have many bytes in flight before it waits. nats.go puts an object
// with 4,000 chunks of 128 KiB outstanding, and gives up if one is refused. So the backlog may be
// largeFactor times as large for a lane of at most fewMessages.
const (
	fewMessages = 8192
	largeFactor = 10
)

// backlog holds the messages that wait for the window. Lanes take turns by deficit round robin.
type backlog struct {
	first lane // goes before the others; see add
	lanes map[laneKey]*lane
	turns fifo[*lane] // the lanes in the map; none of them is empty
	bytes int
}

type laneKey struct {
	place int
	name  string
}

type lane struct {
	key      laneKey
	messages fifo[message]
	bytes    int
	credit   int // the bytes that it may still send in its turn
}

func (b *backlog) empty() bool { return b.bytes == 0 }

// clear reports whether no waiting message has to go before a new one of that lane.
func (b *backlog) clear(key laneKey) bool {
	if key.name == "" {
		return b.empty()
	}
	return b.first.bytes == 0 && b.lanes[key] == nil
}

// full reports whether the backlog is beyond a limit, and the lane beyond its share of that. The second
// condition keeps other lanes from shutting it out.
func (b *backlog) full(key laneKey, limit int) bool {
	if b.bytes <= limit {
		return false
	}
	l := b.lanes[key]
	if key.name == "" {
		l = &b.first
	}
	return l != nil && l.bytes > limit/(len(b.lanes)+1) && (l.messages.size > fewMessages || b.bytes/largeFactor > limit)
}

// add queues a message. A message of the lane "" may belong to any other lane. So all waiting messages
// go before it, and it goes before all later ones.
func (b *backlog) add(key laneKey, m message) {
	if key.name == "" {
		b.merge()
		b.push(&b.first, m)
		return
	}
	l := b.lanes[key]
	if l == nil {
		if b.lanes == nil {
			b.lanes = make(map[laneKey]*lane)
		}
		l = &lane{key: key, credit: quantum}
		b.lanes[key] = l
		b.turns.push(l)
	}
	b.push(l, m)
}

func (b *backlog) push(l *lane, m message) {
	l.messages.push(m)
	l.bytes += m.cost()
	b.bytes += m.cost()
}

// merge makes all waiting messages go before all later ones. The lanes still take turns among themselves.
func (b *backlog) merge() {
	for b.turns.size > 0 {
		b.push(&b.first, b.nextInTurn())
	}
}

// hasLane reports whether messages wait in a lane of that name, for any front end.
func (b *backlog) hasLane(name string) bool {
	return b.anyLane(func(lane string) bool { return lane == name })
}

// hasSharedLane reports whether messages wait in a lane of several streams.
func (b *backlog) hasSharedLane() bool {
	return b.anyLane(func(lane string) bool { return strings.HasPrefix(lane, frontend.SharedLanePrefix) })
}

func (b *backlog) anyLane(matches func(name string) bool) bool {
	for i := range b.turns.size {
		if matches((*b.turns.at(i)).key.name) {
			return true
		}
	}
	return false
}

// putBack puts messages before all that wait.
func (b *backlog) putBack(messages []message) {
	for b.first.bytes > 0 {
		messages = append(messages, b.take(&b.first))
	}
	for _, m := range messages {
		b.push(&b.first, m)
	}
}

// next removes the message whose turn it is. The backlog must not be empty.
func (b *backlog) next() message {
	if b.first.bytes > 0 {
		return b.take(&b.first)
	}
	return b.nextInTurn()
}

func (b *backlog) nextInTurn() message {
	l := *b.turns.at(0)
	for l.credit <= 0 {
		l.credit += quantum
		b.turns.push(b.turns.pop())
		l = *b.turns.at(0)
	}
	m := b.take(l)
	l.credit -= m.cost()
	if l.bytes == 0 {
		b.turns.pop()
		delete(b.lanes, l.key)
	}
	return m
}

func (b *backlog) take(l *lane) message {
	m := l.messages.pop()
	l.bytes -= m.cost()
	b.bytes -= m.cost()
	return m
}
