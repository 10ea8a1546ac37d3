package mqttport

import (
	"bytes"
	"sync"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/internal/mqtt/natsmap"
	"holdfast/node/mqtt/broker/device"
	"holdfast/node/nats/natsprivate"
)

const (
	// qosHeader begins the header of a device's message. The digit of the QoS follows.
	qosHeader = "NATS/1.0\r\nNmqtt-Pub:"
	// maxIdleInjectors bounds the injectors that a router keeps for its links.
	maxIdleInjectors = 32
)

// outbox publishes the messages of a link or a router in order. It does so off the loop, because the server may wait for
// a slow subscriber, and an inspector waits for the loop.
type outbox struct {
	mu      sync.Mutex
	waiting []*device.Message
	cost    int           // of the waiting messages
	done    chan struct{} // nil unless a goroutine is publishing
	first   sync.Once
	// unheard is the last message that had no audience. A device mostly repeats its topic. Only the loop uses the field.
	unheard audienceQuery
}

// audienceQuery has all that decides whether a message has an audience.
type audienceQuery struct {
	subject  string
	isLogged bool
	hasCopy  bool
	interest natsprivate.InterestVersion
}

// isUnheard is the opposite of router.hasAudience, and remembers its last true result.
func (o *outbox) isUnheard(r *router, m *device.Message, isFromLink bool) bool {
	a := r.attachment()
	if a == nil {
		return true
	}
	query := audienceQuery{subject: m.Subject, isLogged: m.Logged, hasCopy: mayNeedCopy(m), interest: natsprivate.InterestVersionOf(a.account)}
	if query != o.unheard && r.hasAudience(a, m, isFromLink) {
		return false
	}
	o.unheard = query
	return true
}

// add queues a message. The link is nil for the router's own.
func (o *outbox) add(r *router, from *link, m *device.Message, cost int) {
	if !o.isBusy() && o.isUnheard(r, m, from != nil) && !r.responses.has(m.Subject) {
		if from != nil {
			from.Release(cost)
		}
		return
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	o.waiting = append(o.waiting, m)
	o.cost += cost
	if o.done == nil {
		o.done = make(chan struct{})
		go o.run(r, from)
	}
}

func (o *outbox) run(r *router, from *link) {
	if from != nil {
		o.first.Do(r.outbox.wait) // it may have the will of the device's last connection
	}
	for messages, cost := o.take(); messages != nil; messages, cost = o.take() {
		if a := r.attached.Load(); a != nil {
			r.publish(a, from, messages)
		}
		if from != nil {
			from.Release(cost)
		}
	}
}

// take returns nil if nothing waits. The goroutine must end then.
func (o *outbox) take() (messages []*device.Message, cost int) {
	o.mu.Lock()
	defer o.mu.Unlock()
	messages, cost = o.waiting, o.cost
	o.waiting, o.cost = nil, 0
	if messages == nil {
		close(o.done)
		o.done = nil
	}
	return messages, cost
}

func (o *outbox) isBusy() bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.done != nil
}

// wait returns when all messages are published.
func (o *outbox) wait() {
	o.mu.Lock()
	done := o.done
	o.mu.Unlock()
	if done != nil {
		<-done
	}
}

// hasAudience reports whether publishing a message could have an effect.
func (r *router) hasAudience(a *attachment, m *device.Message, isFromLink bool) bool {
	var who natsprivate.Audience
	if isFromLink || m.Logged {
		who.Ignored = a.subscriber
	}
	if m.Logged {
		who.IgnoredCluster = r.account.LinkCluster
	}
	return a.hasGateways || natsprivate.HasAudience(a.account, m.Subject, who) || a.needsCopy(m)
}

// needsCopy reports whether a foreign broker or gateway may wait for the copy of a message. A subscriber to > is neither.
func (a *attachment) needsCopy(m *device.Message) bool {
	who := natsprivate.Audience{Prefix: natsmap.CopyPrefix, OnlyLeafs: true}
	return mayNeedCopy(m) && (a.hasGateways || natsprivate.HasAudience(a.account, natsmap.CopyPrefix+m.Subject, who))
}

// mayNeedCopy reports whether a device has published a message with QoS 1 or 2.
func mayNeedCopy(m *device.Message) bool {
	qos, isFromDevice := bytes.CutPrefix(m.Header, []byte(qosHeader))
	return isFromDevice && len(qos) > 0 && qos[0] != '0'
}

func (r *router) publish(a *attachment, from *link, messages []*device.Message) {
	injector := a.borrow(from)
	defer a.giveBack(injector)
	limit := int(natsprivate.CurrentOptions(a.server).MaxPayload)
	var marked []byte
	for _, m := range messages {
		header := m.Header
		if m.Logged {
			marked = r.mark.Append(marked[:0], a.server, m.Subject, m.Reply != "", m.Header)
			header = marked
		}
		if size := len(header) + len(m.Payload); size > limit { // a hub would close its connection
			r.port.log.warn("NATS subscribers miss the message of an MQTT device, because its headers make it exceed max_payload",
				"subject", m.Subject, "bytes", size, "max_payload", limit)
			continue
		}
		var assumed natsprivate.AssumedInterest
		if r.goesToAllServers(a, m) {
			assumed = natsprivate.AssumeInterest(a.server, a.account, m.Subject)
		}
		if from != nil && from.record.IsResponse(m.Subject) {
			injector.Respond(m.Subject, m.Reply, header, m.Payload)
		} else {
			injector.Publish(m.Subject, m.Reply, header, m.Payload)
		}
		assumed.Withdraw()
		if a.needsCopy(m) && !covers(r.borders.Load().unsent, m.Subject) {
			// The mark is for the subject without the prefix, as in RetainAtPeers.
			const hasReply = false
			marked = r.mark.Append(marked[:0], a.server, m.Subject, hasReply, m.Header)
			injector.Publish(natsmap.CopyPrefix+m.Subject, "", marked, m.Payload)
		}
	}
	injector.Flush()
}

// injectors are those of one account.
type injectors struct {
	server  *server.Server
	account *server.Account

	mu      sync.Mutex
	own     *natsprivate.Injector // of the router's outbox
	idle    []*natsprivate.Injector
	ofLinks map[natsprivate.Sender]bool
}

// borrow returns an injector that acts for a link, or the router's own for nil.
func (is *injectors) borrow(from *link) (injector *natsprivate.Injector) {
	if from == nil {
		return is.own
	}
	is.mu.Lock()
	if last := len(is.idle) - 1; last >= 0 {
		injector, is.idle = is.idle[last], is.idle[:last]
	}
	is.mu.Unlock()
	if injector == nil {
		injector = natsprivate.NewInjector(is.server, is.account)
		is.mu.Lock()
		is.ofLinks[injector.Sender()] = true
		is.mu.Unlock()
	}
	from.record.ActThrough(injector)
	injector.Vouch(from.Login().VerifiedUser, from.knownID())
	return injector
}

func (is *injectors) giveBack(injector *natsprivate.Injector) {
	is.mu.Lock()
	defer is.mu.Unlock()
	switch {
	case injector == is.own:
	case len(is.idle) < maxIdleInjectors:
		is.idle = append(is.idle, injector)
	default:
		delete(is.ofLinks, injector.Sender())
	}
}

func (is *injectors) isOfLink(sender natsprivate.Sender) bool {
	is.mu.Lock()
	defer is.mu.Unlock()
	return is.ofLinks[sender]
}
