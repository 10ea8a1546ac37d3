package simulation

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"slices"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/protocol"
)

// probe is a client at one host. It publishes one message after the other, and creates its stream
// wherever that is missing.
type probe struct {
	*operated
	client *client
	sent   int
}

// acknowledgement is a publish that a probe knows to be stored.
type acknowledgement struct {
	text  string
	entry protocol.Mark
	at    int64
	// reported is true once a founding has said that the message may be lost.
	reported bool
}

func (p *probe) publish() {
	p.sent++
	h := p.client.home
	text, before := fmt.Sprintf("<%s/%d>", h.name, p.sent), settledStore(h)
	p.pending[text] = protocol.Mark{}
	r := &request{subject: "probe", payload: []byte(text)}
	r.answer = func(m *outgoing) bool {
		var ack server.JSPubAckResponse
		switch {
		case m != nil && m.status() != "":
			call(p.client, "STREAM.CREATE.PROBE", server.StreamConfig{Name: "PROBE", Subjects: []string{"probe"}, Storage: server.FileStorage},
				func(*server.JSApiStreamCreateResponse, bool) {})
		case m != nil && json.Unmarshal(m.payload, &ack) == nil && ack.Error == nil:
			p.acknowledged(h, text, before)
		}
		delete(p.pending, text)
		p.after(p.between(50*millisecond, 300*millisecond), p.publish)
		return true
	}
	p.client.ask(r, second)
}

// settledStore returns the identity of a running host's store, or zero if it is blank or frozen.
func settledStore(h *host) protocol.Identity {
	if h.process == nil {
		return protocol.Identity{}
	}
	if local := h.process.member.Local(); local.Blank() || local.Frozen() {
		return protocol.Identity{}
	}
	return h.process.member.Identity()
}

// acknowledged checks that the clients of a node with data are served by its own lineage.
func (o *operated) acknowledged(h *host, text string, before protocol.Identity) {
	entry := o.pending[text]
	if entry.Index == 0 {
		o.fail("%s acknowledges %s, which no member has applied", h.name, text)
	}
	o.acks = append(o.acks, acknowledgement{text: text, entry: entry, at: o.now})
	if own := before.Lineage; !own.Blank() && settledStore(h) == before && entry.Lineage != own {
		o.fail("foreign leader: %s holds lineage %s, and its client's %s was stored in lineage %s", h.name, own, text, entry.Lineage)
	}
}

// entryApplied records the log position of each probe message. It also checks that a founding
// reports a loss if its log lacks an acknowledged message.
func (o *operated) entryApplied(p *process, e *protocol.Entry) {
	for text, stored := range o.pending { // the order does not show
		if stored.Index == 0 && e.Kind == protocol.KindBatch && bytes.Contains(e.Data, []byte(text)) {
			o.pending[text] = protocol.Mark{Index: e.Index, Term: e.Term, Lineage: e.Lineage}
		}
	}
	if _, known := o.parents[e.Lineage]; e.Kind != protocol.KindFound || known {
		return
	}
	founding, _ := protocol.DecodeFounding(e.Data, e.Index)
	if founding.Loss.Absent != "" {
		o.overriders[e.Lineage] = founding.Voter.Name
	}
	base, _ := p.member.Store().Mark(e.Index - 1)
	if o.parents[e.Lineage] = base.Lineage; founding.Voter.IsBackup() {
		o.parents[e.Lineage] = protocol.Lineage{}
		return
	}
	for i := range o.acks {
		a := &o.acks[i]
		mark, _ := p.member.Store().Mark(a.entry.Index)
		kept := mark.Term == a.entry.Term && mark.Lineage == a.entry.Lineage
		if kept || a.reported || a.entry.Lineage != base.Lineage && !o.descends(a.entry.Lineage, base.Lineage) {
			continue
		}
		if a.reported = true; founding.Loss == (protocol.Loss{}) && !o.misled() {
			o.fail("not reported: %s founds lineage %s without %s, and reports no loss", founding.Voter.Name, e.Lineage, a.text)
		}
	}
}

// descends reports whether a lineage was founded on another, directly or not, with no restore between them.
func (o *operated) descends(lineage, ancestor protocol.Lineage) bool {
	for !lineage.Blank() {
		if lineage = o.parents[lineage]; lineage == ancestor {
			return !lineage.Blank()
		}
	}
	return false
}

// succeeds reports whether a host has to give way to a lineage: that lineage descends from the host's, and
// not through an override on a node that is no member there.
func (o *operated) succeeds(lineage protocol.Lineage, h *host) bool {
	own := h.process.member.Identity().Lineage
	if !o.descends(lineage, own) {
		return false
	}
	for o.parents[lineage] != own {
		lineage = o.parents[lineage]
	}
	founder, overridden := o.overriders[lineage]
	return !overridden || slices.Contains(h.process.member.Members(), founder)
}

// holders returns the running hosts whose stores hold a lineage.
func (o *operated) holders(lineage protocol.Lineage) []*host {
	return slices.DeleteFunc(slices.Clone(o.hosts), func(h *host) bool { return h.process == nil || h.process.member.Identity().Lineage != lineage })
}

// checkSplit starts all nodes, ends all partitions, and gives the nodes time to meet. If two lineages
// then acknowledge, and a node of one dials a node of the other, both must raise an alarm. An old lineage
// whose leader dials its successor must not acknowledge at all. It returns the lineages that acknowledge.
func (o *operated) checkSplit() []protocol.Lineage {
	o.heal()
	o.pass(12 * second)
	from := len(o.acks)
	o.pass(2 * second)
	var serving []protocol.Lineage
	for _, a := range o.acks[from:] {
		if !slices.Contains(serving, a.entry.Lineage) {
			serving = append(serving, a.entry.Lineage)
		}
	}
	alarmed := func(l protocol.Lineage) bool {
		return slices.ContainsFunc(o.holders(l), func(h *host) bool { return len(h.process.member.View().Alarms) > 0 })
	}
	for _, a := range serving {
		for _, h := range o.holders(a) {
			for _, b := range serving {
				switch {
				case a == b || !slices.ContainsFunc(o.holders(b), func(other *host) bool { return slices.Contains(h.process.contacts, other.name) }):
				case o.succeeds(b, h) && h.process.member.Local().Leader:
					o.fail("split: %s acknowledges in %s, although it reaches the successor %s\n%s", h.name, a, b, o.standing())
				case !alarmed(a) || !alarmed(b):
					o.fail("split: %s acknowledges (alarm: %v), and so does %s (alarm: %v)\n%s", a, alarmed(a), b, alarmed(b), o.standing())
				}
			}
		}
	}
	return serving
}

// checkRecovery gives every node the list of all, and follows the advice until all vote in one lineage.
func (o *operated) checkRecovery() {
	var all []string
	for _, h := range o.hosts {
		all = append(all, h.name)
	}
	for _, h := range o.hosts {
		h.edit(all, nil)
	}
	for deadline := o.now + 90*second; !o.whole(all); o.pass(3 * second) {
		if o.now > deadline {
			o.fail("no recovery\n%s", o.standing())
		}
		o.followAdvice()
	}
	from := len(o.acks)
	if !o.runUntil(o.now+10*second, func() bool { return len(o.acks) > from }) {
		o.fail("nothing is acknowledged after the recovery\n%s", o.standing())
	}
	recovered := o.now
	if !o.runUntil(o.now+10*second, func() bool { return o.checks.responses.missing(recovered) == "" }) {
		o.fail("%s", o.checks.responses.missing(recovered))
	}
}

// whole reports whether exactly the named hosts are the voters of one lineage that has a leader.
func (o *operated) whole(names []string) bool {
	return slices.ContainsFunc(o.hosts, func(h *host) bool {
		if h.process == nil {
			return false
		}
		status, _ := h.process.member.Raft()
		return status.Ready && status.ConfigurationCommitted && len(status.Configuration.Voters) == len(names) && !slices.ContainsFunc(names, func(name string) bool {
			return !status.Configuration.Contains(protocol.Voter{Name: name, Store: settledStore(o.host(name)).Store})
		})
	})
}

// followAdvice runs `found` where a node waits for it. It also discards one alarmed store outside
// the lineage that is worth keeping: the one whose leader has the most voters, or else the latest.
func (o *operated) followAdvice() {
	voters := map[protocol.Lineage]int{}
	for _, h := range o.hosts {
		if p := h.process; p != nil {
			if order := advice.FindStringSubmatch(p.member.View().Waiting); order != nil && order[1] == "" && order[2] == h.name {
				o.found(h)
			}
			if local := p.member.Local(); local.Leader && local.InContact {
				voters[local.Lineage] = len(local.Configuration.Voters)
			} else {
				voters[local.Lineage] += 0
			}
		}
	}
	keep := slices.MaxFunc(append(slices.Collect(maps.Keys(voters)), protocol.Lineage{}), func(a, b protocol.Lineage) int {
		return slices.Compare([]uint64{uint64(voters[a]), a.Epoch, uint64(a.ID)}, []uint64{uint64(voters[b]), b.Epoch, uint64(b.ID)})
	})
	if !slices.ContainsFunc(o.hosts, func(h *host) bool {
		return h.process != nil && h.process.member.Identity().Lineage != keep && o.discard(h)
	}) && voters[keep] == 0 {
		_ = slices.ContainsFunc(o.hosts, o.discard)
	}
}
