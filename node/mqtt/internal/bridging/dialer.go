package bridging

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"holdfast/internal/mqtt/bridge"
	"holdfast/internal/mqtt/mqttlog"
	"holdfast/node/machine"
	"holdfast/node/serving/frontend"
)

const (
	maxRedialPause = 30 * ticksPerSecond
	// A line is stable after stableTicks. The status warns once maxShortLines in a row have ended sooner.
	stableTicks   = 10 * ticksPerSecond
	maxShortLines = 5
)

// dialer keeps one bridge of this member's configuration defined and connected, while the member leads.
type dialer struct {
	site     *Bridges
	settings *bridge.Settings
	clientID string // of its session
	// lastRemoteID outlasts the deletion of that session, because the far side may keep commands under it.
	lastRemoteID string
	// isEdited says that a reload has changed the topics or the ID, and that the log may lack this. isNew says that it has added the bridge.
	isEdited, isNew bool
	pace            *pace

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
	ownValuesWin      bool   // a new session at the far side may still replay values that the site is about to replace

	terms       []terms      // by address
	vainReturns int          // to the first address, since that has last had a stable line
	notice      *localNotice // nil before the first

	refusals       refusals
	throttle       throttle
	refusedFilters map[string]retry // by pattern
	suspectFilters map[string]bool  // the patterns of a request that has failed, until each has had a request of its own

	crossedValues map[string]crossedValue // by subject

	echoes echoes
	// The ticks until which the status reports a lost session, and a far side that limits the rate.
	lostUntil, throttledUntil uint64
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

// session returns nil unless the log has the bridge.
func (d *dialer) session() *machine.MQTTSession {
	for _, session := range d.site.registry().Bridges() {
		if session.ClientID == d.clientID && !isOnlyImported(session) {
			return session
		}
	}
	return nil
}

// isOnlyImported reports whether a bridge has its client ID from an import, and no topics from any files yet.
func isOnlyImported(s *machine.MQTTSession) bool { return len(s.Bridge.In)+len(s.Bridge.Out) == 0 }

func (d *dialer) write(step mqttlog.BridgeStep) {
	d.writtenIn = d.site.Broker.Write(&mqttlog.Command{Kind: mqttlog.Bridge, ClientID: d.clientID, Bridge: &step})
}

func (d *dialer) isWriting() bool { return d.writtenIn != 0 && !d.site.Broker.IsDecided(d.writtenIn) }

func (d *dialer) declare() {
	if d.isWriting() || d.site.Broker.IsImporting() {
		return
	}
	s, wanted := d.session(), d.written()
	if s != nil && !d.isEdited && !d.site.IsAlone() { // this member may have missed an edit
		wanted.RemoteID = s.Bridge.RemoteID
		wanted.In = extended(s.Bridge.In, wanted.In)
		wanted.Out = extended(s.Bridge.Out, wanted.Out)
	}
	if s != nil && s.Bridge.Equal(&wanted) {
		d.isDeclared = true
		return
	}
	d.write(mqttlog.BridgeStep{Action: mqttlog.DefineBridge, Definition: wanted})
	// The definition queues the retained values. Replacing one before the first line, such as an imported state, is no loss.
	if s == nil && !d.settings.NoRetain {
		d.write(mqttlog.BridgeStep{Action: mqttlog.TrackRetained, Number: numberOf(true)})
	}
	if s == nil && d.isNew { // the operator has added it since any restore
		d.write(mqttlog.BridgeStep{Action: mqttlog.ResumeBridge, Number: d.site.LastRestore()})
	}
}

// written returns the definition in this member's files.
func (d *dialer) written() mqttlog.BridgeDefinition {
	written := d.settings.BridgeDefinition
	for _, s := range d.site.registry().Bridges() {
		if s.ClientID == d.clientID { // also if it is only imported
			written.RemoteID = cmp.Or(written.RemoteID, s.Bridge.RemoteID)
		}
	}
	// Every broker takes 23 letters and digits (MQTT-3.1.3-5).
	random := fmt.Sprintf("holdfast%015x", (d.site.Seed^uint64(d.mark()))>>4)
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
	return d.session().Bridge.Resumed != d.site.LastRestore()
}

func (d *dialer) tick() {
	b, s := d.site, d.session()
	if s != nil {
		d.lastRemoteID = s.Bridge.RemoteID
	}
	if d.isEdited && s != nil && s.Bridge.Equal(new(d.written())) {
		d.isEdited = false
	}
	if b.leads && s != nil {
		d.logCrossed()
	}
	switch {
	case !b.leads || !d.isDeclared:
	case s == nil:
		d.reset("its session was deleted")
	case d.line != nil:
		d.line.tick()
	case b.ticks < d.dialAt || b.isStopping || d.isWriting() || b.registry().GatewayStage() != mqttlog.StageIdle:
	case !d.pace.mayLogIn(b.ticks):
	case d.awaitsOperator():
		d.dialAt = b.ticks + ticksPerSecond/2
	default:
		b.Broker.Activate()
		d.dial(s)
	}
	if d.isDeclared && !b.isStopping && b.registry().GatewayStage() == mqttlog.StageIdle {
		d.tickLocalState()
	}
}

// reset hangs up, and forgets all that the log lacks, except for the beginning of an outage.
func (d *dialer) reset(why string) {
	downSince := d.downSince
	if d.line != nil {
		if d.line.stage == lineUp {
			downSince = d.site.ticks
		}
		d.line.hangUp(why)
	}
	d.dialState = dialState{downSince: downSince}
}

// ended follows the end of the line. A connection that has worked is followed by the first address, and any other by the next one.
func (d *dialer) ended(why string) {
	b, l := d.site, d.line
	d.line = nil
	if l.sequel == firstAddressNow {
		d.address = 0
		d.failures = 0
		d.downSince = b.ticks
	}
	if l.sequel == firstAddressNow || l.sequel == sameAddressNow {
		b.Logger.Info("MQTT bridge dials again", "bridge", d.settings.Name, "address", l.address, "reason", why)
		d.reason = why
		return
	}
	if l.stage == lineUp || (why != d.reason && d.failures < 2*len(d.settings.Addresses)) {
		b.Logger.Warn("MQTT bridge is not connected", "bridge", d.settings.Name, "address", l.address, "error", why)
	}
	if d.address == 0 && l.isReady && b.ticks-l.began > stableTicks {
		d.vainReturns = 0
	}
	if l.sequel != sameAddress {
		d.address = (d.address + 1) % len(d.settings.Addresses)
	}
	if l.hasWorked && !l.notice.isAwaited {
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
}
