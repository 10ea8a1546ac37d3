package broker

import (
	"cmp"
	"slices"

	"holdfast/internal/mqtt/mqttlog"
	"holdfast/internal/mqtt/natsmap"
	"holdfast/internal/mqtt/packet"
	"holdfast/node/serving/frontend"
)

// subscription is a filter of a local connection.
type subscription struct {
	mqttlog.Subscription
	newcomer
	conn  *conn
	place int // in the list of its filter
	// confirmed says that the machine has these options, if the connection is durable. The host changes such a subscription
	// when it applies the command. So it knows exactly which messages the machine has queued.
	confirmed  bool
	isFirst    bool  // no other connection had its filter when it began
	depthBytes int32 // what it has added to matcher.depthMemory
}

// mayRead names no reply subject, so it grants the user no response.
func (s *subscription) mayRead(subject string) bool {
	return s.conn.link.MayReceive(subject, s.Group, "")
}

// filterRequest is the part of a request that belongs to a SUBSCRIBE or an UNSUBSCRIBE.
type filterRequest struct {
	reasons []packet.Reason
	logged  []loggedFilter // wait for their outcomes, in order
	replays []*replay
	synced  bool // this member has the retained messages that the leader had at the request

	isInherited bool // the client has not sent the request, and gets no response
}

type loggedFilter struct {
	options mqttlog.Subscription
	at      int // in reasons
}

func (f *filterRequest) isDone() bool { return len(f.logged) == 0 && f.synced }

// intent is the state that a filter will have after its commands in flight. A client need not wait for their outcomes.
type intent struct {
	commands     int
	isSubscribed bool
}

// subscribes reports whether a connection has a filter, after all its requests so far.
func (c *conn) subscribes(filter *mqttlog.Subscription) bool {
	if pending, found := c.intents[filterKey{filter.Pattern, filter.Group}]; found {
		return pending.isSubscribed
	}
	_, exists := c.findSubscription(filter)
	return exists
}

// logFilter sends a command of the kind Subscribe or Unsubscribe.
func (h *host) logFilter(c *conn, command *mqttlog.Command) {
	if c.intents == nil {
		c.intents = map[filterKey]intent{}
	}
	key := filterKey{command.Subscription.Pattern, command.Subscription.Group}
	c.intents[key] = intent{commands: c.intents[key].commands + 1, isSubscribed: command.Kind == mqttlog.Subscribe}
	h.outbox.add(command, nil)
}

// settleIntent follows the outcome of such a command.
func (c *conn) settleIntent(key filterKey) {
	switch pending := c.intents[key]; {
	case pending.commands > 1:
		pending.commands--
		c.intents[key] = pending
	case len(c.intents) > 1:
		delete(c.intents, key)
	default:
		c.intents = nil
	}
}

func (c *conn) findSubscription(filter *mqttlog.Subscription) (at int, found bool) {
	return slices.BinarySearchFunc(c.subscriptions, filter, func(s *subscription, filter *mqttlog.Subscription) int {
		return mqttlog.CompareFilters(&s.Subscription, filter)
	})
}

// setSubscription adds a subscription, or replaces its options.
func (h *host) setSubscription(c *conn, options *mqttlog.Subscription) *subscription {
	at, exists := c.findSubscription(options)
	if exists {
		c.subscriptions[at].Subscription = *options
		return c.subscriptions[at]
	}
	sub := &subscription{Subscription: *options, conn: c}
	c.subscriptions = slices.Insert(c.subscriptions, at, sub)
	depthBefore := h.matcher.depthMemory()
	h.matcher.add(sub)
	depthBytes := h.matcher.depthMemory() - depthBefore
	sub.depthBytes = int32(max(depthBytes, 0))
	sub.isFirst = h.interest.users[filterKey{sub.Pattern, sub.Group}] == 0
	h.watchSystem(c, sub.Pattern)
	h.interest.add(filterKey{sub.Pattern, sub.Group})
	c.link.Subscribed(sub.Pattern, sub.Group)
	h.admission.ChargeReaders(sub.memory() + depthBytes)
	c.filterMemory += sub.heldMemory()
	return sub
}

// memory estimates the RAM of a subscription at its host.
func (s *subscription) memory() int64 { return int64(mqttlog.SubscriptionMemory + 2*len(s.Pattern)) }

func (h *host) removeSubscription(c *conn, filter *mqttlog.Subscription) {
	at, exists := c.findSubscription(filter)
	if !exists {
		return
	}
	sub := c.subscriptions[at]
	c.subscriptions = slices.Delete(c.subscriptions, at, at+1)
	depthBefore := h.matcher.depthMemory()
	h.matcher.remove(sub)
	h.interest.remove(filterKey{sub.Pattern, sub.Group})
	c.link.Unsubscribed(sub.Pattern, sub.Group)
	h.admission.ChargeReaders(h.matcher.depthMemory() - depthBefore - sub.memory())
	c.filterMemory -= sub.heldMemory()
}

// parseFilters translates the filters of a packet. An invalid one ends the connection.
func (h *host) parseFilters(c *conn, p *packet.Packet) ([]mqttlog.Subscription, bool) {
	all := make([]mqttlog.Subscription, len(p.Filters))
	for i, f := range p.Filters {
		parsed, err := natsmap.ParseFilter(f.Filter)
		if err != nil {
			h.end(c, packet.Error{Reason: packet.MalformedPacket, Text: err.Error(), Topic: f.Filter}, publishWill)
			return nil, false
		}
		// A bridge gets no echo, and needs the retain flag to pass it on.
		all[i] = mqttlog.Subscription{
			Pattern: parsed.Pattern, Group: parsed.Group, QoS: f.QoS,
			NoLocal: f.NoLocal || (c.terms.isBridge && parsed.Group == ""), RetainAsPublished: f.RetainAsPublished || c.terms.isBridge,
		}
		if p.Properties != nil && len(p.Properties.SubscriptionIDs) > 0 {
			all[i].ID = p.Properties.SubscriptionIDs[0]
		}
	}
	return all, true
}

func (h *host) subscribe(c *conn, p *packet.Packet, cost int) {
	filters, ok := h.parseFilters(c, p)
	if !ok {
		return
	}
	if c.local != nil && c.durable && c.changesSession(filters) {
		h.withholdResponse(c, cost)
		return
	}
	f := &filterRequest{reasons: make([]packet.Reason, len(filters))}
	for i := range filters {
		f.reasons[i] = h.subscribeTo(c, f, &filters[i], i, p.Filters[i].RetainHandling)
	}
	// A logged command comes behind all earlier retained messages anyway.
	f.synced = len(f.replays) == 0 || c.durable
	if !f.synced {
		h.outbox.add(&mqttlog.Command{Kind: mqttlog.Sync, From: c.id, Request: c.pipeline.next()}, nil)
	}
	h.push(c, request{response: packet.SubAck, id: p.ID, cost: cost, filters: f, done: f.isDone()})
}

// subscribeTo begins one subscription of a request, and returns its code for the SUBACK.
func (h *host) subscribeTo(c *conn, f *filterRequest, options *mqttlog.Subscription, at int, handling packet.RetainHandling) packet.Reason {
	exists := c.subscribes(options)
	if reason := h.checkSubscription(c, options, exists); reason.Failed() {
		return reason
	}
	command := mqttlog.Command{Kind: mqttlog.Subscribe, From: c.id, Request: c.pipeline.next(), Subscription: *options}
	// MQTT-3.3.1-9 to MQTT-3.3.1-11; a shared subscription gets no retained messages.
	// Nor does a local connection, because this member may lack the commit that has replaced a message.
	if c.local == nil && options.Group == "" && (handling == packet.SendRetained || (handling == packet.SendRetainedIfNew && !exists)) {
		retained := &replay{options: *options, code: &f.reasons[at]}
		f.replays = append(f.replays, retained)
		h.queueReplay(c, retained, c.lastQueued())
		command.Flags = mqttlog.Replay
		h.replaySystem(c, options)
	}
	isLogged := c.logs(options)
	// The subscription and its identifier apply at once, so that no message with QoS 0 falls between the retained ones and the live ones.
	if at, isInForce := c.findSubscription(options); isInForce && isLogged {
		c.subscriptions[at].ID = options.ID
	} else {
		h.setSubscription(c, options)
	}
	if command.Has(mqttlog.Replay) {
		h.expectReplay(c, options)
	}
	if isLogged {
		h.needSession(c)
		f.logged = append(f.logged, loggedFilter{options: *options, at: at})
		h.logFilter(c, &command)
	}
	return packet.Reason(options.QoS)
}

// logs reports whether the changes of a subscription go through the log.
func (c *conn) logs(filter *mqttlog.Subscription) bool {
	return c.local == nil && (c.durable || filter.Group != "")
}

func (h *host) checkSubscription(c *conn, options *mqttlog.Subscription, exists bool) packet.Reason {
	filter := natsmap.Filter{Pattern: options.Pattern, Group: options.Group}
	limit := min(cmp.Or(c.link.Login().MaxSubscriptions, maxSubscriptions), maxSubscriptions)
	switch {
	case !c.link.MaySubscribe(options.Pattern, options.Group):
		h.count(c, mqttlog.ForbiddenFilter, filter.String())
		return packet.NotAuthorized
	case c.outbound.replays >= maxSubscriptions: // the client repeats its subscriptions, and takes no messages
		h.count(c, mqttlog.SubscriptionLimit, filter.String())
		return packet.QuotaExceeded
	case exists:
	case len(c.subscriptions) >= limit:
		h.count(c, mqttlog.SubscriptionLimit, filter.String())
		return packet.QuotaExceeded
	case h.admission.ForClient(frontend.Connections, c.filterMemory).FreeMemory(frontend.ForConnection) < 0:
		h.count(c, mqttlog.NoMemory, "a subscription")
		return packet.QuotaExceeded
	}
	return packet.Success
}

// needSession gives a connection a session in the machine, which chooses among the members of a shared subscription.
func (h *host) needSession(c *conn) {
	if !c.logged {
		command := c.connectCommand()
		command.Flags = mqttlog.Late
		h.outbox.add(&command, nil)
		c.logged = true
	}
}

func (h *host) unsubscribe(c *conn, p *packet.Packet, cost int) {
	filters, ok := h.parseFilters(c, p)
	if !ok {
		return
	}
	f := &filterRequest{reasons: make([]packet.Reason, len(filters)), synced: true}
	for i := range filters {
		switch {
		case !c.subscribes(&filters[i]):
			f.reasons[i] = packet.NoSubscriptionExisted
		case slices.Contains(c.forbidden, filterKey{filters[i].Pattern, filters[i].Group}) && c.session.Owner != c.session.User:
			f.reasons[i] = packet.NotAuthorized
		case c.logs(&filters[i]):
			f.logged = append(f.logged, loggedFilter{options: filters[i], at: i})
			h.logFilter(c, &mqttlog.Command{Kind: mqttlog.Unsubscribe, From: c.id, Request: c.pipeline.next(), Subscription: filters[i]})
		default:
			h.removeSubscription(c, &filters[i])
		}
	}
	h.push(c, request{response: packet.UnsubAck, id: p.ID, cost: cost, filters: f, done: f.isDone()})
}

// filterApplied follows the command for a filter of a request.
func (h *host) filterApplied(c *conn, r *request, pattern, group string) {
	h.moveFence(c)
	one := c.takeLogged(r, pattern, group)
	switch {
	case one == nil || c.state != open:
	case r.response == packet.SubAck:
		if at, exists := c.findSubscription(&one.options); exists { // a later SUBSCRIBE may have changed the identifier
			one.options.ID = c.subscriptions[at].ID
		}
		h.setSubscription(c, &one.options).confirmed = true
	case c.intents[filterKey{pattern, group}].isSubscribed: // QoS 0 goes on, as for any new subscription
		if at, exists := c.findSubscription(&one.options); exists {
			c.subscriptions[at].confirmed = false
		}
	default:
		h.removeSubscription(c, &one.options)
	}
}

// filterRefused takes back a subscription for which the leader has no space.
func (h *host) filterRefused(c *conn, r *request, pattern, group string) {
	one := c.takeLogged(r, pattern, group)
	if one == nil {
		return
	}
	r.filters.reasons[one.at] = packet.QuotaExceeded
	switch at, exists := c.findSubscription(&one.options); {
	case !exists:
	case !c.subscriptions[at].confirmed:
		h.removeSubscription(c, &one.options)
	default:
		for _, kept := range c.session.Subscriptions {
			if mqttlog.CompareFilters(&kept.Subscription, &one.options) == 0 {
				c.subscriptions[at].ID = kept.ID
			}
		}
	}
}

// takeLogged removes the first waiting command for a filter. A refusal can overtake the outcomes of earlier commands.
func (c *conn) takeLogged(r *request, pattern, group string) *loggedFilter {
	f := r.filters
	at := slices.IndexFunc(f.logged, func(one loggedFilter) bool { return one.options.Pattern == pattern && one.options.Group == group })
	if at < 0 {
		return nil
	}
	one := f.logged[at]
	copy(f.logged[1:], f.logged[:at])
	f.logged = f.logged[1:]
	r.done = f.isDone()
	c.settleIntent(filterKey{pattern, group})
	return &one
}
