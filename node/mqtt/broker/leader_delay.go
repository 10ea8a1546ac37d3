package broker

import (
	"time"

	"holdfast/internal/mqtt/mqttlog"
	"holdfast/internal/mqtt/natsmap"
	"holdfast/internal/mqtt/sparkplug"
	"holdfast/node/serving/frontend"
)

// The rule: mqtt.retain_delay changes when a retained update with QoS 0 is stored, but not what any subscriber gets.
//
// Such an update waits in the open batch, so each later command of this account follows it in the log. A new subscription
// ends the wait. The host keeps its request meanwhile, and repeats it to the next leader.
// That repetition can replace a value from the time of the election. A backup lacks the updates that still wait.

// retainDelay is at least frontend.LazyDelay.
func (s *shared) retainDelay() time.Duration {
	if s.RetainDelay == nil {
		return frontend.LazyDelay
	}
	return max(s.RetainDelay(), frontend.LazyDelay)
}

// deferRetained keeps a retained message with QoS 0 for a later commit.
func (l *leader) deferRetained(c *mqttlog.Command, m *frontend.Message) {
	delay := l.retainDelay()
	if delay == frontend.LazyDelay || !l.mayWaitLong(c, m) {
		l.deferCommand(m, frontend.LazyDelay)
		return
	}
	// A request in flight would hold up its origin's window, which all front ends share.
	l.requests.Keep()
	l.batcher.MakeRoomToDefer() // closing a batch clears the map
	l.delayed[string(m.Subject)] = c.From.Host
	l.deferCommand(m, delay)
}

func (l *leader) mayWaitLong(c *mqttlog.Command, m *frontend.Message) bool {
	subject := string(m.Subject)
	topic, _ := natsmap.AppendTopic(nil, subject)
	_, hasCertificate := sparkplug.Certificate(string(topic))
	isBirth := c.Request&birthRequest != 0 || hasCertificate || sparkplug.IsCertificate(string(topic))
	// Admission and delivery ask the applied state whether a topic has a value.
	isUpdate := len(m.Payload) > 0 && l.registry().RetainedOf(subject) != 0
	if isBirth || !isUpdate || l.stopping {
		return false
	}
	// The expiry counts from the commit.
	if _, expires := natsmap.MessageExpiry(m.Header); expires {
		return false
	}
	// Two hosts would repeat their values to the next leader in any order.
	if host, waits := l.delayed[subject]; waits && host != c.From.Host {
		return false
	}
	// A linked cluster gets a value after its commit, and its new subscribers cannot end the wait.
	if c.From.Number == 0 || l.Router.HasPeers() {
		return false
	}
	// Values have no age, so a late one could replace a newer one from elsewhere.
	return !l.isFed(subject) && !l.bridges.BringsIn(string(topic))
}

// shareOtherCommits ends a long wait when another front end causes a sync anyway.
func (l *leader) shareOtherCommits() {
	if len(l.delayed) > 0 && l.batcher.OthersAwaitSync() {
		l.batcher.Hurry()
	}
}
