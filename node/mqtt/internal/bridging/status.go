package bridging

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"holdfast/internal/host/shell"
	"holdfast/internal/mqtt/bridge"
	"holdfast/internal/mqtt/mqttlog"
	"holdfast/internal/mqtt/natsmap"
	"holdfast/internal/mqtt/packet"
	"holdfast/node/machine"
)

// Status describes the bridges of the settings and those of the log, without their account. Only a leader knows of their lines.
func (b *Bridges) Status() (all []bridge.Status) {
	for _, d := range b.dialers {
		status := d.status()
		status.Checksum = d.settings.Checksum()
		all = append(all, status)
	}
	for _, s := range b.registry().Bridges() {
		if name, _ := mqttlog.BridgeName(s.ClientID); b.dialerOf(name) == nil && !isOnlyImported(s) {
			status := b.backlogStatus(name, s)
			status.Reason = "the leader's files lack it"
			complain(&status, "is not in the leader's files, and still collects messages: add it there and reload, "+
				"or drop its backlog with `holdfast sessions delete %s`", shell.Quote(s.ClientID))
			all = append(all, status)
		}
	}
	return all
}

func complain(s *bridge.Status, format string, args ...any) {
	s.Problems = append(s.Problems, "the bridge "+s.Name+" "+fmt.Sprintf(format, args...))
}

func (b *Bridges) backlogStatus(name string, s *machine.MQTTSession) bridge.Status {
	const leastSeconds, mostSeconds = 5, 3650 * 24 * 60 * 60 // for a rate, and for its forecast
	status := bridge.Status{Name: name, ClientID: s.Bridge.RemoteID}
	status.DeadLetters = countLetters(s)
	status.Backlog = s.Messages() - uint64(status.DeadLetters)
	if oldest := s.OldestWaiting(); oldest != 0 {
		status.OldestSeconds = max(b.Now()-oldest, 0) / int64(time.Second)
	}
	if status.OldestSeconds >= leastSeconds {
		status.SpaceSeconds = new(int64(min(s.Headroom()*float64(status.OldestSeconds), mostSeconds)))
	}
	if status.DeadLetters > 0 {
		complain(&status, "has dead letters (%d): read them with `holdfast bridges letters %s`, "+
			"and then run `holdfast bridges resend %[2]s` or `holdfast bridges discard %[2]s`", status.DeadLetters, shell.Quote(name))
	}
	if s.IsHalfFull() {
		complain(&status, "has used more than half of the space for queues, and a full queue loses its oldest messages: "+
			"let it send faster, raise max_queued_mb in [mqtt], or give the members more memory")
	}
	return status
}

func countLetters(s *machine.MQTTSession) (count int) {
	window := s.Window(0)
	for i := range window {
		if d := &window[i]; d.Refusal() != 0 && d.HasMessage() {
			count++
		}
	}
	return count
}

func (d *dialer) status() bridge.Status {
	b, s, name := d.site, d.session(), d.settings.Name
	if s == nil {
		status := bridge.Status{Name: name, Reason: "its session is not stored yet"}
		if b.leads {
			status.DownSeconds = d.downSeconds()
		}
		return status
	}
	status := b.backlogStatus(name, s)
	switch l := d.line; {
	case !b.leads:
		status.Reason = "this node has no report from a leader"
	case l != nil && l.stage == lineUp:
		status.Connected = true
		status.Address = l.address
		l.describeTerms(&status)
		if in := &l.receiver; in.retry.failures > 0 {
			complain(&status, "cannot store an incoming message (%s), so the far side keeps it and all later ones: "+
				"free up space, or raise the limit", in.retry.reason)
		}
	case d.awaitsOperator():
		status.Reason = "it waits after a restore"
		complain(&status, "waits, because the cluster was restored: unless this is a drill, run `holdfast bridges resume %s`", shell.Quote(name))
		// A retained value with QoS 0 waits outside the backlog.
		status.MayOverwrite = !d.settings.NoRetain && (status.Backlog > 0 || len(s.Bridge.Unconfirmed) > 0)
		if status.MayOverwrite {
			complain(&status, "%s", bridge.OverwriteRisk)
		}
	default:
		status.Reason = cmp.Or(d.reason, "it is dialling")
		status.DownSeconds = d.downSeconds()
	}
	if d.isDeclared && !s.Bridge.Equal(new(d.written())) {
		complain(&status, "has other topics or another client ID than the leader's files: give all members the same files, "+
			"reload them, and run `holdfast bridges apply %s`", shell.Quote(name))
	}
	if d.shortLines >= maxShortLines {
		complain(&status, "keeps losing its connection (%s): check the far side's policy, and that nobody else has its client ID", d.reason)
	}
	d.describeRefusals(&status)
	d.describeFarSession(&status)
	return status
}

func (d *dialer) downSeconds() int64 { return int64((d.site.ticks - d.downSince) / ticksPerSecond) }

func (d *dialer) describeRefusals(status *bridge.Status) {
	r := &d.refusals
	discard := "`holdfast bridges discard " + shell.Quote(status.Name) + " --refused`"
	var first *hold
	for _, h := range r.holds {
		if len(h.numbers) > 0 && d.isHeld(h) {
			first = cmp.Or(first, h)
			status.Held += len(h.numbers)
		}
	}
	if first != nil {
		remedy := "correct its policy or its quota"
		if packet.Reason(first.refusal.Reason) == packet.QuotaExceeded {
			remedy = "raise its quota or set " + bridge.RateKey(d.settings)
		}
		complain(status, "holds messages back (%d), because the far side refuses topics such as %.200q (%s): "+
			"%s, and they follow within a minute; or give them up with %s", status.Held, shownTopic(first.subject), describeRefusal(first.refusal), remedy, discard)
	}
	// On MQTT 5, a far side announces that it retains nothing.
	if r.endedAtRetained && d.settings.Version < packet.V5 && status.Held+status.DeadLetters > 0 {
		complain(status, "has lost its connection while a retained message was in flight; "+
			"the cause may be the network, the far side's policy for that topic, or the retain flag: "+
			"check the far side's log, and only if it supports no retained messages, set `%s`, and reload", noRetainSetting(d.settings))
	}
	if d.throttle.isActive {
		complain(status, "sends its backlog slowly or out of order, because the far side limits the rate (%s): "+
			"set %s below that limit, and reload", packet.QuotaExceeded, bridge.RateKey(d.settings))
	}
	if d.site.ticks < d.throttledUntil {
		complain(status, "has had to repeat messages in the last hour, because the far side discards some, as a cloud does above its rate limit: "+
			"set %s below that limit, and reload", bridge.RateKey(d.settings))
	}
	if r.ignored.lines >= strikesBeforeBlame && findDelivery(d.session(), r.ignored.number) != nil {
		complain(status, "has got no acknowledgement for one message on %d connections: check the far side's policy and limits, "+
			"and set %s or a maximum packet size", r.ignored.lines, bridge.RateKey(d.settings))
	}
	if d.session().IsBlockedByRefusals() && status.Held+status.DeadLetters >= d.site.registry().MaxBridgeWindow() {
		complain(status, "has no memory for more refused messages, so all topics wait: correct the far side, or run %s", discard)
	}
}

// findingTicks is how long the status reports an event that leaves no state behind.
const findingTicks = 60 * 60 * ticksPerSecond

func (d *dialer) describeFarSession(status *bridge.Status) {
	for _, pattern := range slices.Sorted(maps.Keys(d.refusedFilters)) {
		// Any outage can end a line during a subscription.
		if r := d.refusedFilters[pattern]; status.Connected || r.failures > 1 {
			complain(status, "cannot change its subscription to %.200q (%s): correct the far side's policy, or the filter",
				natsmap.Filter{Pattern: pattern}, r.reason)
			break
		}
	}
	if d.line != nil && d.line.subscriber.downgraded != "" {
		complain(status, "gets %.200q only with QoS 0, so the far side keeps none of those messages during an outage: "+
			"let the far side grant QoS 1, or give the topic QoS 0", d.line.subscriber.downgraded)
	}
	if d.site.ticks < d.lostUntil {
		complain(status, "has found in the last hour that the far side had lost its session, with any messages that waited for this site: "+
			"send those again, and let the far side store its sessions for longer than an outage")
	}
}

// Letters reads the next few dead letters of a bridge's session, after the one with some number.
func (b *Bridges) Letters(s *machine.MQTTSession, after uint64) (letters []bridge.Letter, err error) {
	const pageBytes = 256 << 10
	window := s.Window(after)
	for i, bytes := 0, 0; i < len(window) && bytes < pageBytes; i++ {
		d := &window[i]
		if d.Refusal() == 0 || !d.HasMessage() {
			continue
		}
		m, _ := b.Broker.Read(d.Place().Stream, d.Place().Seq)
		if m == nil {
			return nil, errors.New("a dead letter waits for its repair; try another node")
		}
		bytes += len(m.Subject) + len(m.Header) + len(m.Payload) + messageOverhead
		letters = append(letters, bridge.Letter{
			Number: d.Number, Time: time.Unix(0, b.Machine.Date(m.Born)).UTC(), Topic: shownTopic(m.Subject),
			Reason: packet.Reason(d.Refusal()).String(), Payload: slices.Clone(m.Payload),
		})
	}
	return letters, nil
}

// Complete fills in an operator's order: the definition from this member's files, or the last restore.
func (b *Bridges) Complete(name string, step *mqttlog.BridgeStep) error {
	switch d := b.dialerOf(name); {
	case step.Action == mqttlog.DefineBridge && d == nil:
		return fmt.Errorf("this node has not loaded a bridge %q; add it to its files, and reload it", name)
	case step.Action == mqttlog.DefineBridge:
		step.Definition = d.written()
	case step.Action == mqttlog.ResumeBridge:
		step.Number = b.LastRestore()
	}
	return nil
}
