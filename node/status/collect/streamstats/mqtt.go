package streamstats

import (
	"cmp"
	"iter"
	"slices"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/internal/mqtt/mqttlog"
	"holdfast/internal/mqtt/natsmap"
	"holdfast/node/machine"
	"holdfast/node/status/findings"
)

// Moment is a reading of a Clock.
type Moment struct{ now, today int64 }

// MomentOf reads a clock. Only the loop may call it.
func MomentOf(clock Clock) (at Moment) {
	at.now, at.today = clock()
	return at
}

// Date converts a time of the log.
func (at Moment) Date(timestamp int64) time.Time {
	return time.Unix(0, timestamp+at.today-at.now).UTC()
}

func accountOf(r *machine.MQTTRegistry) string {
	return cmp.Or(r.Account, server.DEFAULT_GLOBAL_ACCOUNT)
}

func describeCounts(r *machine.MQTTRegistry, counts []machine.MQTTCount, at Moment) (losses []findings.MQTTLoss) {
	for _, c := range counts {
		loss := findings.MQTTLoss{
			MQTTClient: findings.MQTTClient{Account: accountOf(r), Client: c.ClientID, User: c.User},
			Cause:      c.Cause.String(), Kind: c.Cause, Refused: c.Cause.IsRefusal(), Messages: c.Messages, Detail: c.Detail,
			Since: at.Date(c.First), Latest: at.Date(c.Last), Index: c.Index, HasSession: c.HasSession,
		}
		if c.Group != "" {
			loss.Shared = natsmap.Filter{Pattern: c.Pattern, Group: c.Group}.String()
		}
		losses = append(losses, loss)
	}
	return losses
}

// mqttReader finds the losses and the filling queues of all accounts.
type mqttReader struct {
	clock    Clock
	accounts []*findings.MQTT
}

func absentQueue(s *machine.MQTTSession, messages uint64, at Moment) findings.MQTTQueue {
	client := findings.MQTTClient{Account: accountOf(s.Registry()), Client: s.ClientID, User: s.User}
	return findings.MQTTQueue{MQTTClient: client, Messages: messages, AbsentSince: at.Date(s.Since)}
}

func rankAbsence(found *findings.MQTT, s *machine.MQTTSession, at Moment) {
	const named = 3
	if s.Connected || s.IsBridge() {
		return
	}
	ranked := append(found.LongestAbsent, absentQueue(s, 0, at))
	slices.SortFunc(ranked, findings.CompareAbsences)
	found.LongestAbsent = ranked[:min(len(ranked), named)]
}

// queuesPerStep makes a slice of gather take about as long as one of consumers.
const queuesPerStep = 8

// steps reads the state. It yields after every few queues, so that the caller can let the loop go on.
func (reader *mqttReader) steps(m *machine.Machine) iter.Seq[struct{}] {
	return func(yield func(struct{}) bool) {
		at, queues := MomentOf(reader.clock), 0
		goesOn := func() bool {
			queues++
			return queues%queuesPerStep != 0 || yield(struct{}{})
		}
		registries := m.MQTTRegistries()
		for _, r := range registries {
			found := &findings.MQTT{Account: accountOf(r), HasOthers: len(registries) > 1}
			reader.accounts = append(reader.accounts, found)
			if retained := m.StreamOf(r.RetainedStream); retained != nil {
				topics, bytes := retained.Size()
				found.RetainedTopics, found.IsNearRetainedLimit = int(topics), mqttlog.NearsRetainedLimit(r.Limits, topics, bytes)
			}
			for s := range r.EachSession() {
				readSession(found, s, at)
				readLeftQueue(found, s, at)
				rankAbsence(found, s, at)
				if !goesOn() {
					return
				}
			}
			for g := range r.EachGroup() {
				readGroup(found, g, at)
				if !goesOn() {
					return
				}
			}
			// The ledger comes last, because it inherits the losses of a session that ends during the walk.
			found.Losses = append(found.Losses, describeCounts(r, r.OpenLedger(at.now), at)...)
		}
	}
}

func readSession(found *findings.MQTT, s *machine.MQTTSession, at Moment) {
	counts := s.OpenCounts(at.now)
	found.Losses = append(found.Losses, describeCounts(s.Registry(), counts, at)...)
	if !s.Connected && s.Bridge == nil && s.IsHalfFull() && !hasOverflowed(counts) {
		found.Filling = append(found.Filling, absentQueue(s, s.Messages(), at))
	}
	if stranded := s.StrandedShared(); stranded > 0 {
		found.Stranded = append(found.Stranded, absentQueue(s, stranded, at))
	}
}

// readLeftQueue notes the messages that wait in s, if its device may have gone on with another session of its client ID.
func readLeftQueue(found *findings.MQTT, s *machine.MQTTSession, at Moment) {
	clientID := mqttlog.PresentedID(s.ClientID)
	separate := s.Registry().SeparateSessions(clientID)
	if len(separate) == 0 || s.Connected || s.Backlog() == 0 {
		return
	}
	replaces := func(other *machine.MQTTSession) bool {
		switch {
		case other == nil || other == s:
			return false
		case mqttlog.IsSeparate(s.ClientID): // as after a time with release 1.1, or a second change of the user
			return other.Connected || other.Since > s.Since
		}
		return other.User != s.User || !other.IsBlank()
	}
	others := append([]*machine.MQTTSession{s.Registry().Session(clientID)}, separate...)
	if i := slices.IndexFunc(others, replaces); i >= 0 {
		other := findings.MQTTClient{Account: found.Account, Client: others[i].ClientID, User: others[i].User}
		left := findings.MQTTLeftQueue{MQTTQueue: absentQueue(s, s.Backlog(), at), Owner: cmp.Or(s.Owner, s.User), Other: other}
		found.LeftBehind = append(found.LeftBehind, left)
	}
}

func readGroup(found *findings.MQTT, g *machine.MQTTGroup, at Moment) {
	counts := g.OpenCounts(at.now)
	found.Losses = append(found.Losses, describeCounts(g.Registry(), counts, at)...)
	if !g.IsHalfFull() || hasOverflowed(counts) {
		return
	}
	if since, absent := g.AbsentSince(); absent {
		client := findings.MQTTClient{Account: found.Account, Shared: natsmap.Filter{Pattern: g.Pattern, Group: g.Name}.String()}
		found.Filling = append(found.Filling, findings.MQTTQueue{MQTTClient: client, Messages: g.Messages(), AbsentSince: at.Date(since)})
	}
}

// hasOverflowed reports whether a queue has the finding that the warning of a filling queue foretells.
func hasOverflowed(counts []machine.MQTTCount) bool {
	return slices.ContainsFunc(counts, func(c machine.MQTTCount) bool { return c.Cause == mqttlog.FullQueue })
}

// ReadMQTT returns the losses and the filling queues of each account that has had an MQTT client. It visits the sessions
// in many short turns of the loop. It fails if the loop is blocked or has ended.
func ReadMQTT(loop Loop, clock Clock) ([]*findings.MQTT, error) {
	reader := &mqttReader{clock: clock}
	if _, err := gather(loop, reader.steps, func(step struct{}) struct{} { return step }, 0); err != nil {
		return nil, err
	}
	return reader.accounts, nil
}

// ListMQTTLosses returns the losses and refusals of all MQTT clients, in no order. It must run on the loop.
func ListMQTTLosses(m *machine.Machine, clock Clock) (all []findings.MQTTLoss) {
	reader := &mqttReader{clock: clock}
	for range reader.steps(m) {
	}
	for _, account := range reader.accounts {
		all = append(all, account.Losses...)
	}
	return all
}
