package bridging

import (
	"crypto/sha256"
	"maps"
	"math"
	"slices"

	"holdfast/internal/mqtt/mqttlog"
	"holdfast/node/machine"
)

// The rule: soon after the backlog has crossed, the far side has the site's newest retained values.
//
// The log knows which values are unconfirmed. The line goes through those in rounds. It leaves a value alone while that is in the
// backlog. One that has crossed this line with QoS 0 is confirmed by any later response. It queues the others in small portions,
// and only while nothing else waits.
//
// After no_retain is removed, the earlier values cross only with resend_retained.

const (
	// A message with QoS 0 and its retained copy reach the leader by different ways. The line remembers the message for so many rounds,
	// beyond the delay of that copy.
	liveRounds = 3
	// maxLiveValues bounds that memory. A value beyond it crosses twice.
	maxLiveValues = 1 << 16
	// maxPortion bounds the values that one tick reads.
	maxPortion = 256
)

// valueSender is a line's state for the retained values. Its lists have their sequences.
type valueSender struct {
	line    *line
	stream  machine.Incarnation // of these sequences
	round   uint64
	roundAt uint64 // the tick at which the next round may begin
	seen    uint64 // the last sequence at the beginning of this round

	due, later []uint64             // the unconfirmed values for this round, and for the next
	repeats    []uint64             // the confirmed values that this line sends again
	queued     map[string]int64     // see findQueued; nil until a round needs it
	live       map[string]liveValue // by subject
	lastLive   int64                // the end of the receipt of the newest live value
}

// liveValue is the last retained message of a topic, if that has crossed without the queue.
type liveValue struct {
	payload  [sha256.Size]byte
	round    uint64
	end      int64 // of its receipt
	isFlight bool  // crossed.go logs its confirmation at once
}

// isTracked is false if the far side retains nothing. A value that is sent again would only be a duplicate there.
func (v *valueSender) isTracked() bool { return v.line.retains }

// declareTracking follows the far side of each line. It also begins the tracking for a bridge that release 0.9 has stored.
func (v *valueSender) declareTracking() {
	if tracks := v.isTracked(); tracks != (v.line.session.Bridge.Unconfirmed != nil) {
		v.line.dialer.write(mqttlog.BridgeStep{Action: mqttlog.TrackRetained, Number: numberOf(tracks)})
	}
}

func numberOf(flag bool) uint64 {
	if flag {
		return 1
	}
	return 0
}

// begin takes the address of the previous line, or "".
func (v *valueSender) begin(l *line, hasSession bool, previous string) {
	*v = valueSender{line: l, stream: l.site.registry().RetainedStream, live: map[string]liveValue{}}
	l.dialer.crossedValues = nil // this far side may lack them
	v.declareTracking()
	switch {
	case previous == "":
	case v.isTracked() && l.settings.CleanSession:
		v.planRepeats()
	case !hasSession, v.isTracked() && previous != l.address: // another address may be another broker
		l.subscriber.sendsAll = true
		l.dialer.write(mqttlog.BridgeStep{Action: mqttlog.ReplayRetained})
	case v.isTracked() && l.settings.ResendsRetained:
		v.planRepeats()
	}
}

func (v *valueSender) planRepeats() {
	b := v.line.session.Bridge
	var all []uint64
	for _, route := range b.Out {
		for _, one := range v.line.site.registry().RetainedMatching(route.Pattern) {
			if !b.Unconfirmed[one.Seq] {
				all = append(all, one.Seq)
			}
		}
	}
	slices.Sort(all)
	all = slices.Compact(all)
	// It goes on where the last line has stopped, so that short lines reach all values.
	at, _ := slices.BinarySearch(all, b.LastRepeated+1)
	v.repeats = slices.Concat(all[at:], all[:at])
}

func (v *valueSender) tick() {
	l := v.line
	if l.dialer.isWriting() || !l.site.registry().IsOpen() {
		return
	}
	if stream := l.site.registry().RetainedStream; stream != v.stream {
		*v = valueSender{line: l, stream: stream, live: v.live}
	}
	if l.session.Bridge.Unconfirmed == nil || !l.sender.isIdle() {
		return
	}
	if l.sender.hasTwoWay && l.sender.awaitsDrain() { // a command that has waited at the far side may replace a value
		return
	}
	if len(v.due) == 0 && l.site.ticks >= v.roundAt {
		v.beginRound()
	}
	// A new message waits behind at most one portion, which is a small part of what the line carries in a second or two.
	budget := int(l.maxUnconfirmed() / 4)
	for left := maxPortion; left > 0 && budget > 0 && len(v.due)+len(v.repeats) > 0; left-- {
		if len(v.due) > 0 {
			budget -= v.examine(v.due[0])
			v.due = v.due[1:]
		} else {
			budget -= v.repeat(v.repeats[0])
			v.repeats = v.repeats[1:]
		}
	}
}

// hasQueuedAll reports whether the line has gone through the values from before its time.
func (v *valueSender) hasQueuedAll() bool {
	return len(v.line.session.Bridge.Unconfirmed) == 0 || (v.round > 0 && len(v.due) == 0)
}

func (v *valueSender) beginRound() {
	l := v.line
	var fresh []uint64
	if last := l.site.registry().LastRetained(); last > v.seen {
		for seq := range l.session.Bridge.Unconfirmed {
			if seq > v.seen {
				fresh = append(fresh, seq)
			}
		}
		slices.Sort(fresh)
		v.seen = last
	}
	// A value from the time of this line waits for a round, because its message with QoS 0 may still be coming.
	v.due, v.later = v.later, fresh
	if v.round == 0 {
		v.due, v.later = fresh, nil
	}
	if v.lastLive > max(l.confirmed, l.lastPing.end) {
		l.ping()
	}
	v.round++
	v.roundAt = l.site.ticks + ticksPerSecond
	v.queued = nil
	maps.DeleteFunc(v.live, func(_ string, sent liveValue) bool { return v.round-sent.round > l.site.roundsToRemember() })
}

// examine deals with a value that was unconfirmed, and returns the bytes that it has queued.
func (v *valueSender) examine(seq uint64) (bytes int) {
	l := v.line
	if !l.session.Bridge.Unconfirmed[seq] {
		return 0
	}
	subject := l.site.Machine.StreamOf(v.stream).SubjectOf(seq)[mqttlog.RetainedPrefix:]
	var m *Message
	if !v.isQueued(subject, seq) {
		m, _ = l.site.Broker.Read(v.stream, seq)
	}
	sent, isLive := v.live[subject]
	switch {
	case m == nil:
	case isLive && sent.payload != sha256.Sum256(m.Payload): // the far side may have a newer value than the log
	case isLive && sent.isFlight:
	case isLive && sent.end <= l.confirmed:
		l.site.Broker.WriteInOrder(l.dialer.clientID, mqttlog.BridgeStep{Action: mqttlog.ConfirmRetained, Number: seq})
		return 0
	case isLive: // the line remembers it until the ping is back
		sent.round = v.round
		v.live[subject] = sent
	default:
		bytes = v.queue(mqttlog.QueueRetained, seq, m)
	}
	v.later = append(v.later, seq) // a full queue may lose it again
	return bytes
}

// repeat is examine for a confirmed value.
func (v *valueSender) repeat(seq uint64) (bytes int) {
	l := v.line
	m, _ := l.site.Broker.Read(v.stream, seq)
	// Values have no age, so that of a two-way topic could replace a newer one of the far side.
	if m == nil || (l.isTwoWay(m) && !l.settings.CleanSession) {
		return 0
	}
	v.later = append(v.later, seq)
	return v.queue(mqttlog.RepeatRetained, seq, m)
}

// sendAgain queues the stored value of a subject, if it has one.
func (v *valueSender) sendAgain(subject string) {
	if seq := v.line.site.registry().RetainedOf(subject); seq != 0 {
		v.forgetLive(subject)
		v.line.dialer.write(mqttlog.BridgeStep{Action: mqttlog.QueueRetained, Number: seq})
	}
}

func (v *valueSender) queue(action mqttlog.BridgeAction, seq uint64, m *Message) (bytes int) {
	v.line.dialer.write(mqttlog.BridgeStep{Action: action, Number: seq})
	return len(m.Subject) + len(m.Header) + len(m.Payload)
}

// isQueued reports whether a value has to wait for a retained message of its subject, which the window has had in this round.
func (v *valueSender) isQueued(subject string, seq uint64) bool {
	if v.queued == nil {
		v.queued = v.findQueued()
	}
	return v.queued[subject] >= v.line.site.Machine.StreamOf(v.stream).LogTime(seq)
}

// findQueued returns the log's time up to which the values of each subject wait.
func (v *valueSender) findQueued() map[string]int64 {
	queued := map[string]int64{}
	window := v.line.session.Window(0)
	for i := range window {
		d := &window[i]
		if !d.Retain || !d.HasMessage() {
			continue
		}
		subject, upTo := v.line.sender.subjectOf(d), int64(math.MaxInt64)
		if d.Refusal() != 0 { // a dead letter holds no later value back
			upTo = v.line.site.Machine.StreamOf(d.Place().Stream).LogTime(d.Place().Seq)
		}
		queued[subject] = max(queued[subject], upTo)
	}
	return queued
}

// forgetLive follows a newer retained message of a subject.
func (v *valueSender) forgetLive(subject string) {
	delete(v.live, subject)
	delete(v.line.dialer.crossedValues, subject)
}

// noteLive takes the end of the message's receipt.
func (v *valueSender) noteLive(m *Message, end int64, isFlight bool) {
	v.forgetLive(m.Subject)
	if v.isTracked() && len(v.live) < maxLiveValues {
		v.live[m.Subject] = liveValue{payload: sha256.Sum256(m.Payload), round: v.round, end: end, isFlight: isFlight}
		v.lastLive = end
	}
}

func (v *valueSender) acknowledgeLive(c *crossing) {
	if sent := v.live[c.subject]; sent.end == c.end {
		v.line.dialer.noteCrossed(c.subject, sent.payload)
	}
}

// isOvertaken reports whether a delivery is a stored value, and its topic has had a live message since it was queued.
func (v *valueSender) isOvertaken(d *machine.MQTTDelivery, m *Message) bool {
	_, isLive := v.live[m.Subject]
	return isLive && d.Place().Stream == v.stream
}
