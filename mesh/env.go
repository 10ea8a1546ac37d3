package mesh

import (
	"fmt"
	"slices"
)

// env is the state that the Core and all its parts share: the options, the clock, the store's state,
// the member list, and the effects that wait for the owner.
type env struct {
	options Options
	off     *switches
	local   *Local // changes in place, because members reads it too
	members memberList
	now     uint64 // ticks since New
	// finished is true once the store is about to be replaced. The core then does nothing more.
	finished bool
	effects  Effects
}

// leader returns the member that leads this store's lineage, which may be this node, or "". The
// replication core must name that member, and the member must say so itself.
func (e *env) leader() string {
	switch {
	case e.local.Blank() || e.local.Frozen():
		return ""
	case e.local.Leader:
		if e.local.InContact {
			return e.options.Self
		}
		return ""
	}
	p := e.members.peer(e.local.LeaderName)
	if p == nil || !p.connected || p.role.Leader != p.name || p.status.Lineage != e.local.Lineage {
		return ""
	}
	return p.name
}

// send queues a message. Every message carries the sender's status.
func (e *env) send(p *peer, m Message) {
	m.Status, m.Archive = e.local.Status, e.members.archive
	m.Record = e.members.record
	e.effects.Messages = append(e.effects.Messages, Envelope{To: p.name, Message: m})
}

// retry returns n × RetryTicks.
func (e *env) retry(n int) uint64 { return uint64(n * e.options.RetryTicks) }

// backOff returns a random tick up to n × RetryTicks from now, so that founders do not collide twice.
func (e *env) backOff(n int) uint64 { return e.now + 1 + e.options.Random.Uint64N(e.retry(n)) }

// fresh draws an ID that is not zero.
func (e *env) fresh() uint64 {
	for {
		if id := e.options.Random.Uint64(); id != 0 {
			return id
		}
	}
}

// event queues a log line. Details alternate between keys and values.
func (e *env) event(level Level, text string, details ...any) {
	line := Event{Level: level, Text: text}
	for i := 0; i+1 < len(details); i += 2 {
		line.Fields = append(line.Fields, Field{Key: fmt.Sprint(details[i]), Value: fmt.Sprint(details[i+1])})
	}
	e.effects.Events = append(e.effects.Events, line)
}

// followNobody applies a StepDown to local, before the owner reports it.
func (e *env) followNobody() {
	if e.local.Leader {
		e.local.Leader, e.local.Ready, e.local.InContact, e.local.LeaderName = false, false, false, ""
	}
}

// seconds formats a number of ticks as seconds.
func (e *env) seconds(ticks uint64) string {
	return fmt.Sprintf("%d s", ticks/uint64(e.options.SecondTicks))
}

// offered reports whether a leader offers this store a snapshot.
func (e *env) offered() bool {
	return slices.ContainsFunc(e.members.peers, func(p *peer) bool { return p.offer != nil })
}
