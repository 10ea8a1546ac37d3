package mqtt

import (
	"maps"
	"math"
	"slices"

	"holdfast/internal/mqtt/mqttlog"
)

// This file gives the sessions of the NATS server's gateway their state. A client may have connected to the broker before its
// old session is restored from a backup. It then gets only the old messages, because the rest of its state is newer.

// ClosedGateways is what the members have reported after closing the connections of their gateways.
type ClosedGateways struct {
	Servers []string // their names
	At      int64    // the log's time of the last report
	// HostOthers says that a session with the name of a member may be another server's. A member can be linked to other
	// clusters, or a migration has brought the streams.
	HostOthers bool
}

func (r *Registry) closeGateway(server string, hostsOthers bool) {
	if slices.Contains(r.Closed.Servers, server) {
		return
	}
	r.Closed.Servers = append(r.Closed.Servers, server)
	r.Closed.At = r.all.now
	r.Closed.HostOthers = r.Closed.HostOthers || hostsOthers
	r.all.touch(r)
}

// AwaitGateway makes a conversion due. One that runs begins again, because it may have missed a stream. A new
// Registry gets the serial, which no other may have.
func (all *Accounts) AwaitGateway(account string, serial uint64) {
	r := all.byName[account]
	if r == nil {
		r = all.newRegistry(account, serial)
	}
	r.Gateway.Stage = mqttlog.StageDue
	r.Gateway.Unconverted = 0
	all.touch(r)
}

// GatewayStage returns the stage of the conversion. r may be nil.
func (r *Registry) GatewayStage() mqttlog.Stage {
	if r == nil {
		return mqttlog.StageIdle
	}
	return r.Gateway.Stage
}

// IsInherited reports whether the session has come from the gateway, and has had no connection since.
func (s *Session) IsInherited() bool { return s.Holder.Host == 0 }

// IsCopyOf reports whether a session is the unused copy of one in the stream of sessions with that incarnation.
func (s *Session) IsCopyOf(records uint64) bool {
	return records != 0 && s.IsInherited() && s.Holder.Number == records
}

// Convert applies a step that involves no stream.
func (r *Registry) Convert(c *mqttlog.Command) {
	step, s := c.Step, r.sessions[c.ClientID]
	switch {
	case step.Action == mqttlog.Advance && r.Gateway.Stage == step.From:
		r.Gateway = step.To
		r.all.touch(r)
	case step.Action == mqttlog.CloseGateway:
		r.closeGateway(c.ClientID, len(step.Numbers) > 0)
	case step.Action == mqttlog.Adopt && s == nil:
		r.adopt(r.newSession(c.ClientID, uint64(r.all.now)), c)
	case step.Action == mqttlog.Adopt && s.IsCopyOf(c.From.Number): // a second run of a migration has brought it up to date
		r.undoConversion(s)
		r.adopt(s, c)
	case s == nil || !s.Durable:
	case step.Action == mqttlog.CountDropped:
		for i, cause := range [...]mqttlog.Cause{mqttlog.FullQueue, mqttlog.NoTopic} {
			if i < len(step.Numbers) && step.Numbers[i] > 0 {
				s.countLosses(cause, step.Numbers[i])
			}
		}
	case !s.IsInherited():
	case step.Action == mqttlog.AdoptFilters:
		r.adoptFilters(s, step.Subscriptions)
	case step.Action == mqttlog.Claim: // it is no copy any more, even if the CONNECT fails
		s.Holder.Number = 0
		r.all.touch(s)
	case step.Action == mqttlog.Disown:
		s.losses = nil // its original has lost nothing
		r.end(s)
	case step.Action == mqttlog.ReleaseIDs:
		s.releaseUpTo = s.lastNumber + math.MaxUint16 // these numbers have each packet ID once
		r.all.touch(s)
	case step.Action == mqttlog.KeepID:
		s.unreleased.Add(c.PacketID)
		s.measure()
		r.all.touch(s)
	}
}

// undoConversion takes from a copy the messages and the packet IDs that its original has given it. The messages that were
// published here stay, and so do their losses. So do the subscriptions, because such messages go on arriving.
func (r *Registry) undoConversion(s *Session) {
	var own []Delivery
	for i := range s.waiting {
		if d := &s.waiting[i]; d.converted {
			s.letGo(d)
		} else {
			own = append(own, *d)
		}
	}
	s.waiting = nil
	s.clearDeliveries()
	s.waiting = own
	s.releaseUpTo = 0
	s.forgetUnreleased()
}

// adoptFilters completes a session. It replaces the subscriptions, and puts the original's messages before those that
// were published here.
func (r *Registry) adoptFilters(s *Session, subscriptions []mqttlog.Subscription) {
	outdated := map[string]bool{}
	for _, sub := range s.Subscriptions {
		outdated[sub.Pattern] = true
	}
	for i := range subscriptions {
		if sub := &subscriptions[i]; sub.Group == "" && sub.Pattern != "" {
			r.subscribe(s, &mqttlog.Command{Subscription: *sub})
			delete(outdated, sub.Pattern)
		}
	}
	for _, pattern := range slices.Sorted(maps.Keys(outdated)) {
		r.unsubscribe(s, &mqttlog.Subscription{Pattern: pattern})
	}
	own := slices.DeleteFunc(slices.Clone(s.waiting), func(d Delivery) bool { return d.converted })
	converted := slices.DeleteFunc(s.waiting, func(d Delivery) bool { return !d.converted })
	for i := range converted {
		converted[i].order = 0
	}
	s.waiting = append(converted, own...)
	r.all.touch(s)
}

// adopt gives a session the PUBRELs that its client is owed.
func (r *Registry) adopt(s *Session, c *mqttlog.Command) {
	released, lastID := c.Step.Numbers, c.PacketID
	s.Holder.Number = c.From.Number
	s.Durable = true
	s.Expiry = mqttlog.NeverExpires
	s.Since = r.all.now
	for _, id := range released {
		s.skipToID(uint16(id))
		s.window = append(s.window, Delivery{Number: s.lastNumber, QoS: 2, Released: true})
	}
	if lastID != 0 {
		s.skipToID(lastID)
	}
	s.Resend = s.lastNumber
	s.measure()
	r.all.touch(s)
}

// skipToID advances to the next number with that packet ID.
func (s *Session) skipToID(id uint16) {
	s.lastNumber++
	s.lastNumber += (uint64(id) + math.MaxUint16 - uint64(packetID(s.lastNumber))) % math.MaxUint16
}

// Enqueue appends a message to the queues of sessions. Store puts it into the queue stream, if any of them exists.
func (r *Registry) Enqueue(targets []mqttlog.Target, store func() Place) {
	var m *message
	var sessions []*Session
	for _, t := range targets {
		s := r.sessions[t.ClientID]
		if s == nil || !s.Durable {
			continue
		}
		if m == nil {
			m = r.hold(store())
		}
		if m == nil {
			return
		}
		s.requeue(t, m)
		sessions = append(sessions, s)
	}
	for _, s := range sessions {
		r.fill(s)
		s.enforceLimit()
	}
	r.enforceTotals()
}
