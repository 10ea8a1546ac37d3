package bridging

import (
	"slices"

	"holdfast/internal/mqtt/mqttlog"
	"holdfast/internal/mqtt/packet"
)

// The rule: a fetched value is delivered only if it differs from the last value that has crossed on its topic, in either direction.
//
// The replicated state has the digests of those values. An incoming message logs its digest in its own command, and an outgoing
// one just before its acknowledgement. Below feature.ReconciledBridges there is no such state, so a bridge does not fetch.

// remembers reports whether the line logs the digests.
func (l *line) remembers() bool { return l.settings.Resubscribes && l.site.reconciles() }

// fetches reports whether the line asks for the retained messages of the filters that its session has already.
func (l *line) fetches() bool { return l.settings.Resubscribes && l.beganFinalized }

// losesRetainFlags reports whether live messages lack that flag, so that the far side may retain any of them.
func (l *line) losesRetainFlags() bool { return l.settings.Version < packet.V5 && !l.isPrivate() }

func (l *line) remember(subject string, digest uint64) {
	l.site.Broker.WriteInOrder(l.dialer.clientID, mqttlog.BridgeStep{Action: mqttlog.NoteCrossed, Subject: subject, Number: digest})
}

func (s *sender) rememberFlight(c *crossing, response packet.Reason) {
	newest, isAwaited := s.unanswered[c.farTopic]
	if isAwaited && !response.Failed() {
		s.line.remember(c.subject, c.digest)
	}
	if newest == c.end {
		delete(s.unanswered, c.farTopic)
	}
}

// recollection is what has crossed on a topic. See LastCrossed of the replicated bridge.
type recollection struct {
	anywhere, here uint64
	lacksFlag      bool
}

// recall also knows the messages that are on their way into the log.
func (in *inbound) recall(farTopic, subject string) (last recollection) {
	if earlier, isWaiting := in.newest[farTopic]; isWaiting {
		return recollection{anywhere: earlier.digest, here: earlier.digest, lacksFlag: earlier.lacksFlag}
	}
	last.anywhere, last.here, last.lacksFlag = in.line.session.Bridge.LastCrossed(subject, in.line.address)
	return last
}

// has needs both digests, because two addresses may lead to one broker or to two.
func (r recollection) has(digest uint64) bool {
	return digest != 0 && (digest == r.anywhere || digest == r.here)
}

// The far side queues a replay with QoS 1 like any message. If the line ends, the rest comes with the waiting commands of the next
// line. So the log knows of a fetch from before its SUBSCRIBE until the far side has all its acknowledgements.

func (f *farSubscriber) needsFetchMark() bool {
	l := f.line
	isQueued := !l.settings.CleanSession && slices.ContainsFunc(l.session.Bridge.In, func(r mqttlog.Route) bool { return r.QoS > 0 })
	return l.fetches() && isQueued && !f.isDraining && !l.session.Bridge.IsFetching
}

func (f *farSubscriber) markFetch(isOpen bool) {
	f.line.dialer.write(mqttlog.BridgeStep{Action: mqttlog.MarkFetch, Number: numberOf(isOpen)})
}

// endFetch follows the end of the replay.
func (f *farSubscriber) endFetch() {
	l := f.line
	isAcknowledged := f.unacknowledged == 0 && l.confirmed >= f.behindAcks.end
	if l.session.Bridge.IsFetching && isAcknowledged && f.id == 0 && !l.dialer.isWriting() {
		f.markFetch(false)
	}
}
