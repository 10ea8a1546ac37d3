package mqttport

import (
	"cmp"
	"strings"
	"sync/atomic"
	"time"

	"holdfast/internal/mqtt/natsmap"
	"holdfast/internal/mqtt/packet"
	"holdfast/internal/mqtt/sparkplug"
	"holdfast/node/mqtt/broker/device"
	"holdfast/node/serving/ratelimit"
)

// A message above a device's rate limit waits in the reader, and TCP slows the device down. But a plain message with QoS 0 is
// dropped. Its sender awaits nothing, so its pings and its newer readings would wait behind a backlog without end.
//
// A message that tells a state is never dropped, because no later one may correct it. That is a retained message, one on the
// will's topic, and any message of Sparkplug, whose host asks for all births again after a gap.
//
// States come in bursts, as when a gateway connects. The device's pings would wait behind such a burst, and its next readings would
// find the bucket empty. Therefore states spend the device's savings first. A loop on one retained topic gets no savings, because each
// of its values only replaces the one before.

// throttle is a link's state for that.
type throttle struct {
	client     atomic.Pointer[ratelimit.Client] // nil until the node has a rule
	assignedID string                           // the link's lock guards it
	willTopic  string
	isBridge   bool // it carries the messages of many devices
	// These have a bit for each topic alias. The reader keeps them without a rule too, because a reload may bring one.
	stateAliases, inboxAliases uint64
	lastRetained               topicName // of the last retained message that has passed the limit
	// The reader keeps these for backlog.go.
	hasGone  bool
	probedAt time.Time // zero until a backlog has begun, and after a message that gets an ack
	states   []int     // the places in the present batch of those that are not charged yet
}

// topicName is the way in which a PUBLISH names its topic. One of the fields may be empty.
type topicName struct {
	topic string
	alias uint16
}

func topicNameOf(p *packet.Packet) topicName {
	if p.Properties == nil {
		return topicName{topic: p.Topic}
	}
	return topicName{p.Topic, p.Properties.TopicAlias}
}

func (n topicName) repeats(last topicName) bool {
	if n.topic == "" {
		return n.alias == last.alias
	}
	return n.topic == last.topic
}

func (t *throttle) logIn(connect *packet.Login) {
	t.isBridge = connect.Bridge
	if connect.Will != nil {
		t.willTopic = connect.Will.Topic
	}
}

func (l *link) AssignID(clientID string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.throttle.assignedID = clientID
	l.throttle.client.Store(nil)
}

// knownID returns the client ID that the device has sent, or else the one that it was assigned.
func (l *link) knownID() string {
	if l.clientID != "" {
		return l.clientID
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.throttle.assignedID
}

// rateClient returns nil if no limit can apply.
func (l *link) rateClient() *ratelimit.Client {
	t, limits := &l.throttle, l.port.opts.RateLimits
	if client := t.client.Load(); client != nil || !limits.HasRules() || t.isBridge {
		return client
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	login := l.Login()
	who := ratelimit.Identity{Protocol: ratelimit.MQTT, Account: login.Account, Login: login.User, Name: l.clientID}
	if l.clientID == "" || login.File != nil && login.File.HasRandomID {
		who.Name, who.AssignedName, who.Host = "", cmp.Or(l.clientID, t.assignedID), hostOf(login.Address)
	}
	t.client.CompareAndSwap(nil, limits.NewClient(who))
	return t.client.Load()
}

func (l *link) RateLimit() device.RateLimit {
	client := l.rateClient()
	if client == nil {
		return device.RateLimit{}
	}
	counts := client.Counts()
	return device.RateLimit{PerSecond: client.Rate(), Slowed: counts.Slowed, Dropped: counts.Dropped}
}

// definesAlias reports whether a PUBLISH gives a topic alias its meaning.
func definesAlias(p *packet.Packet) bool {
	return p.Properties != nil && p.Properties.TopicAlias != 0 && p.Topic != ""
}

// classify describes the topic of a PUBLISH, and records the result for its alias.
func (t *throttle) classify(p *packet.Packet) (isState, isInbox bool) {
	var bit uint64 // it stays 0 for an alias above 64, which the broker refuses
	if p.Properties != nil && p.Properties.TopicAlias != 0 {
		bit = 1 << (p.Properties.TopicAlias - 1)
	}
	if p.Topic == "" {
		return t.stateAliases&bit != 0, t.inboxAliases&bit != 0
	}
	t.stateAliases &^= bit
	t.inboxAliases &^= bit
	if sparkplug.IsTopic(p.Topic) || p.Topic == t.willTopic {
		isState = true
		t.stateAliases |= bit
	}
	if strings.HasPrefix(p.Topic, "_") {
		if subject, err := natsmap.Subject(p.Topic); err == nil && natsmap.IsInbox(subject) {
			isInbox = true
			t.inboxAliases |= bit
		}
	}
	return isState, isInbox
}

// limit charges the PUBLISH at a place of the batch. If it returns a delay, the reader calls awaitRate and asks again.
func (l *link) limit(p *packet.Packet, place int) (delay time.Duration, isDropped bool) {
	client := l.rateClient()
	isLimited := client != nil && client.Rate() > 0
	if !isLimited && !definesAlias(p) {
		return 0, false
	}
	isState, isInbox := l.throttle.classify(p)
	// A request has correlation data too, but also a response topic (MQTT 5, section 4.10.1).
	isResponse := isInbox || p.Properties != nil && p.Properties.CorrelationData != nil && p.Properties.ResponseTopic == ""
	if !isLimited || isResponse {
		return 0, false
	}
	isState = isState || p.Retain
	if l.throttle.hasGone {
		if isState {
			l.throttle.states = append(l.throttle.states, place)
			return 0, false
		}
	} else if delay = l.throttle.take(client, p, isState); delay == 0 || p.QoS > 0 || isState {
		return delay, false
	}
	client.Drop()
	return 0, true
}

// take is like ratelimit.Client.Take, but lets a state spend the savings.
func (t *throttle) take(client *ratelimit.Client, p *packet.Packet, isState bool) (delay time.Duration) {
	name := topicNameOf(p)
	isLoop := p.Retain && name.repeats(t.lastRetained)
	isPaid := false
	if isState && !isLoop {
		isPaid = client.TakeSaved()
	}
	if !isPaid {
		delay = client.Take()
	}
	if delay == 0 && p.Retain { // a message that waits comes here again, and does not repeat itself
		t.lastRetained = name
	}
	if p.QoS > 0 {
		t.probedAt = time.Time{} // its ack finds a hidden close
	}
	return delay
}

func (l *link) awaitRate(delay time.Duration) {
	if client := l.rateClient(); client != nil {
		l.probe()
		client.Wait(delay, l.interrupted)
		l.throttle.hasGone = l.hasGone()
	}
	l.heardAt = time.Now() // the silence was ours
}

// awaitBucket delays a CONNECT while the device's bucket is empty. A device that publishes and hangs up awaits nothing else.
func (l *link) awaitBucket() {
	if client := l.rateClient(); client != nil {
		client.AwaitTurn(l.port.stopping)
	}
}
