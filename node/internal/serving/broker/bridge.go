package broker

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"holdfast/internal/feature"
	"holdfast/internal/mqtt/bridge"
	"holdfast/internal/mqtt/mqttlog"
	"holdfast/node/internal/serving/frontend"
	"holdfast/node/machine"
)

// BridgeOptions are what the bridges need from their member. The zero value stands for no bridges.
type BridgeOptions struct {
	Settings []*bridge.Settings // of all accounts
	// LastRestore returns the log index of the last restore by hand, or 0.
	LastRestore func() uint64
	// IsAlone reports whether the cluster has one member, so that no other file can disagree with the settings.
	IsAlone    func() bool
	MaxPayload func() int
}

const (
	maxRedialPause = 30 * ticksPerSecond
	// A line is stable after stableTicks. The status warns once maxShortLines in a row have ended sooner.
	stableTicks   = 10 * ticksPerSecond
	maxShortLines = 5
)

// dialer keeps one bridge of this member's configuration defined and connected, while the member leads.
type dialer struct {
	broker   *Broker
	settings *bridge.Settings
	clientID string // of its session
	// lastRemoteID outlasts the deletion of that session, because the far side may keep commands under it.
	lastRemoteID string
	// isEdited says that a reload has changed the topics or the ID, and that the log may lack this. isNew says that it has added the bridge.
	isEdited, isNew bool

	dialState
}

// dialState lasts for one tenure and one version of the settings.
type dialState struct {
	isDeclared bool   // the log has the settings
	writtenIn  uint64 // the batch with the last command

	line              *line // nil between two attempts
	address           int   // of the next attempt
	failures          int
	shortLines        int
	dialAt, downSince uint64 // ticks
	reason            string // why the last attempt has ended
	mayEcho           bool   // a new session at the far side may still replay messages of this site
	isPublic          bool   // the far side has refused try_private

	refusals       refusals
	refusedFilters map[string]retry // by pattern
}

// retry is something that the far side has refused.
type retry struct {
	failures int
	dueAt    uint64 // a tick
	reason   string
}

const maxRetryPause = 60 * ticksPerSecond

func (r *retry) fail(now uint64, reason string) {
	r.failures++
	r.dueAt = now + backOff(r.failures, maxRetryPause)
	r.reason = reason
}

// backOff returns a pause in ticks that begins with half a second, and doubles with each further failure.
func backOff(failures int, most uint64) uint64 { return min(ticksPerSecond<<min(failures, 16)/4, most) }

func ticksOf(d time.Duration) uint64 { return uint64(d / frontend.TickInterval) }

func (b *Broker) dialerOf(name string) *dialer {
	for _, d := range b.dialers {
		if d.settings.Name == name {
			return d
		}
	}
	return nil
}

// newDialers returns those of the account, which have not begun.
func (b *Broker) newDialers(all []*bridge.Settings) (dialers []*dialer) {
	for _, s := range all {
		if s.Account == b.Account {
			dialers = append(dialers, &dialer{broker: b, settings: s, clientID: mqttlog.BridgeSession(s.Name)})
		}
	}
	return dialers
}

// SetBridges applies a reload. A leader deletes the session of each bridge that was in its settings and is no longer, so the
// reload needs the operator's consent.
func (b *Broker) SetBridges(all []*bridge.Settings) {
	previous, next := b.dialers, b.newDialers(all)
	for i, d := range next {
		old := b.dialerOf(d.settings.Name)
		if old != nil && old.settings.Digest == d.settings.Digest && slices.Equal(old.settings.Internal, d.settings.Internal) {
			next[i] = old
			continue
		}
		d.downSince = b.ticks
		if old != nil && (old.line == nil || old.line.stage != lineUp) { // the edit may not help
			d.downSince = old.downSince
		}
		if old != nil {
			d.lastRemoteID = old.lastRemoteID
			d.mayEcho = old.mayEcho // the far side goes on with its replay
		}
		d.isNew = old == nil
		d.isEdited = old == nil || old.isEdited || !old.settings.Equal(&d.settings.BridgeDefinition)
	}
	b.dialers = next
	for _, old := range previous {
		successor := b.dialerOf(old.settings.Name)
		if successor != old {
			old.reset("its settings have changed")
		}
		if successor == nil && b.leads && old.session() != nil {
			b.Logger.Warn("MQTT bridge removed", "bridge", old.settings.Name, "messages", old.session().Messages())
			b.needLeader().writeOwn(&mqttlog.Command{Kind: mqttlog.EndSession, ClientID: old.clientID})
		}
	}
	b.declareBridges()
}

// declareBridges comes before any request of a host, so that no acknowledged message precedes the session of a bridge.
func (b *Broker) declareBridges() {
	for _, d := range b.dialers {
		if !d.isDeclared && b.leads && b.Machine.Level() >= feature.Bridges {
			d.declare()
		}
	}
}

// session returns nil unless the log has the bridge.
func (d *dialer) session() *machine.MQTTSession { return d.broker.bridgeSession(d.clientID) }

func (s *shared) bridgeSession(clientID string) *machine.MQTTSession {
	for _, session := range s.registry().Bridges() {
		if session.ClientID == clientID {
			return session
		}
	}
	return nil
}

func (d *dialer) write(step mqttlog.BridgeStep) {
	d.broker.leader.writeOwn(&mqttlog.Command{Kind: mqttlog.Bridge, ClientID: d.clientID, Bridge: &step})
	d.writtenIn = d.broker.batcher.OpenNumber()
}

func (d *dialer) isWriting() bool { return d.writtenIn != 0 && !d.broker.batcher.Decided(d.writtenIn) }

func (d *dialer) declare() {
	l := d.broker.needLeader()
	if d.isWriting() || l.isImporting() {
		return
	}
	s, wanted := d.session(), d.written()
	if s != nil && !d.isEdited && !l.Bridges.IsAlone() { // this member may have missed an edit
		wanted.RemoteID = s.Bridge.RemoteID
		wanted.In = extended(s.Bridge.In, wanted.In)
		wanted.Out = extended(s.Bridge.Out, wanted.Out)
	}
	if s != nil && s.Bridge.Equal(&wanted) {
		d.isDeclared = true
		return
	}
	l.followLevel()
	if !l.sharesQueues() {
		l.writeLimits()
	}
	d.write(mqttlog.BridgeStep{Action: mqttlog.DefineBridge, Definition: wanted})
	l.subscribeIn = d.writtenIn
	if s == nil && d.isNew { // the operator has added it since any restore
		d.write(mqttlog.BridgeStep{Action: mqttlog.ResumeBridge, Number: l.Bridges.LastRestore()})
	}
}

// written returns the definition in this member's files.
func (d *dialer) written() mqttlog.BridgeDefinition {
	written := d.settings.BridgeDefinition
	if s := d.session(); s != nil {
		written.RemoteID = cmp.Or(written.RemoteID, s.Bridge.RemoteID)
	}
	// Every broker takes 23 letters and digits (MQTT-3.1.3-5).
	random := fmt.Sprintf("holdfast%015x", (d.broker.Host^uint64(d.mark()))>>4)
	written.RemoteID = cmp.Or(written.RemoteID, d.lastRemoteID, d.settings.FirstID, random)
	return written
}

// extended adds the routes with new patterns.
func extended(logged, written []mqttlog.Route) []mqttlog.Route {
	isKnown := func(r mqttlog.Route) bool { return mqttlog.FindRoute(logged, r.Pattern) >= 0 }
	return slices.Concat(logged, slices.DeleteFunc(slices.Clone(written), isKnown))
}

// awaitsOperator is true after a restore by hand. A drill must not evict the real site at the far side, and take its commands.
func (d *dialer) awaitsOperator() bool {
	return d.session().Bridge.Resumed != d.broker.Bridges.LastRestore()
}

func (d *dialer) tick() {
	b, s := d.broker, d.session()
	if s != nil {
		d.lastRemoteID = s.Bridge.RemoteID
	}
	if d.isEdited && s != nil && s.Bridge.Equal(new(d.written())) {
		d.isEdited = false
	}
	switch {
	case !b.leads || !d.isDeclared:
	case s == nil:
		d.reset("its session was deleted")
	case d.line != nil:
		d.line.tick()
	case b.ticks < d.dialAt || b.host.stopping || d.isWriting() || b.registry().GatewayStage() != mqttlog.StageIdle:
	case d.awaitsOperator():
		d.dialAt = b.ticks + ticksPerSecond/2
	default:
		b.Gateways.Activate() // this member may have no device
		d.dial(s)
	}
}

// reset hangs up, and forgets all that the log lacks.
func (d *dialer) reset(why string) {
	if d.line != nil {
		d.line.hangUp(why)
	}
	d.dialState = dialState{downSince: d.broker.ticks}
}

// ended follows the end of the line. A connection that has worked is followed by the first address, and any other by the next one.
func (d *dialer) ended(why string) {
	b, l := d.broker, d.line
	if l.stage == lineUp || (why != d.reason && d.failures < 2*len(d.settings.Addresses)) {
		b.Logger.Warn("MQTT bridge is not connected", "bridge", d.settings.Name, "address", l.address, "error", why)
	}
	d.address = (d.address + 1) % len(d.settings.Addresses)
	if l.hasWorked {
		d.address = 0
		d.failures = 0
		d.downSince = b.ticks
	}
	if l.stage == lineUp {
		d.shortLines++
	}
	d.failures++
	d.dialAt = b.ticks + backOff(d.failures, maxRedialPause)
	if d.shortLines >= maxShortLines { // each line costs some writes, and the far side may charge for it
		d.dialAt = max(d.dialAt, b.ticks+stableTicks/2)
	}
	d.reason = why
	d.line = nil
}
