package streamstats

import (
	"cmp"
	"iter"
	"slices"
	"strconv"
	"time"

	"holdfast/internal/mqtt/mqttlog"
	"holdfast/internal/mqtt/natsmap"
	"holdfast/node/machine"
	"holdfast/node/status/findings"
	"holdfast/node/status/nodestatus"
)

// listedSubscriptions bounds the subscriptions of a session in a list.
const listedSubscriptions = 3

// Sessions reads the MQTT sessions in a member's state. Its methods take an account as the NATS server names it, or ""
// for all. They fail if the loop is blocked or has ended.
type Sessions struct {
	Loop  Loop
	Clock Clock
	// IsViewer, unless it is nil, says which logins are those of the user who asks. The filters of other users are then hidden.
	IsViewer func(login string) bool
}

// RegistriesOf returns the MQTT state of an account as the NATS server names it, or with "" of all.
func RegistriesOf(m *machine.Machine, account string) []*machine.MQTTRegistry {
	return slices.DeleteFunc(m.MQTTRegistries(), func(r *machine.MQTTRegistry) bool { return account != "" && accountOf(r) != account })
}

// List returns the sessions by account and client ID, each with its first subscriptions.
func (v Sessions) List(account string) ([]nodestatus.Session, error) {
	return v.ListSome(account, "", func(string, string) (isWanted, goesOn bool) { return true, true })
}

// ListSome is List for the sessions that choose wants. The loop shows it those of each account by client ID, from first on.
func (v Sessions) ListSome(account, first string, choose func(clientID, login string) (isWanted, goesOn bool)) ([]nodestatus.Session, error) {
	var at Moment
	var ledger []findings.MQTTLoss
	each := func(m *machine.Machine) iter.Seq[*machine.MQTTSession] {
		return func(yield func(*machine.MQTTSession) bool) {
			at = MomentOf(v.Clock)
			for _, r := range RegistriesOf(m, account) {
				ledger = append(ledger, describeCounts(r, r.OpenLedger(at.now), at)...)
				for s := range r.SessionsFrom(first) {
					isWanted, goesOn := choose(s.ClientID, s.User)
					if isWanted && !yield(s) {
						return
					}
					if !goesOn {
						break
					}
				}
			}
		}
	}
	describe := func(s *machine.MQTTSession) nodestatus.Session {
		row := describeSession(s, listedSubscriptions, at)
		if v.IsViewer != nil && v.IsViewer(s.User) { // a viewer's list has no other session
			v.hideForeign(&row, s)
		}
		return row
	}
	rows, err := gather(v.Loop, each, describe, 0)
	if err != nil {
		return nil, err
	}
	slices.SortFunc(rows, compareSessions)
	addLedger(rows, ledger)
	return rows, nil
}

// Find returns the sessions of a client ID with all their subscriptions. Each account has at most one.
func (v Sessions) Find(account, clientID string) ([]nodestatus.Session, error) {
	return VisitOnce(v.Loop, func(m *machine.Machine) (rows []nodestatus.Session) {
		at := MomentOf(v.Clock)
		for _, r := range RegistriesOf(m, account) {
			if s := r.Session(clientID); s != nil {
				row := describeSession(s, len(s.Subscriptions), at)
				if v.IsViewer != nil {
					v.hideForeign(&row, s)
				}
				rows = append(rows, row)
				addLedger(rows[len(rows)-1:], describeCounts(r, r.OpenLedger(at.now), at))
			}
		}
		return rows
	})
}

// hideForeign removes the filters that another user than the viewer has subscribed to.
func (v Sessions) hideForeign(row *nodestatus.Session, s *machine.MQTTSession) {
	isHidden := map[string]bool{}
	for _, sub := range s.Subscriptions {
		if !v.IsViewer(cmp.Or(sub.ForeignMaker(), s.User)) {
			filter := natsmap.Filter{Pattern: sub.Pattern, Group: sub.Group}.String()
			isHidden[filter] = true
			row.HiddenFilters = append(row.HiddenFilters, filter)
		}
	}
	row.SubscriptionCount -= len(row.HiddenFilters)
	row.Subscriptions = slices.DeleteFunc(row.Subscriptions, func(sub nodestatus.Subscription) bool { return isHidden[sub.Filter] })
	row.SharedQueues = slices.DeleteFunc(row.SharedQueues, func(q nodestatus.SharedQueue) bool { return isHidden[q.Filter] })
	row.Losses = slices.DeleteFunc(row.Losses, func(l findings.MQTTLoss) bool { return isHidden[l.Shared] })
}

func compareSessions(a, b nodestatus.Session) int {
	return cmp.Or(cmp.Compare(a.Account, b.Account), cmp.Compare(a.ClientID, b.ClientID))
}

// addLedger gives sorted sessions the refusals of their clients, and the losses of their earlier sessions.
func addLedger(rows []nodestatus.Session, ledger []findings.MQTTLoss) {
	for _, l := range ledger {
		if at, found := slices.BinarySearchFunc(rows, nodestatus.Session{Account: l.Account, ClientID: l.Client}, compareSessions); found {
			rows[at].Losses = append(rows[at].Losses, l)
		}
	}
}

func describeSession(s *machine.MQTTSession, subscriptions int, at Moment) nodestatus.Session {
	r := s.Registry()
	row := nodestatus.Session{
		Account: accountOf(r), ClientID: s.ClientID, User: s.User, Connected: s.Connected, Since: at.Date(s.Since),
		Persistent: s.Durable, ExpirySeconds: s.Lifetime(), HasWill: s.Will != nil, Revision: strconv.FormatInt(s.Since, 36),
		SubscriptionCount: len(s.Subscriptions), Subscriptions: []nodestatus.Subscription{},
		Queue:  nodestatus.Queue{Messages: s.Messages(), Bytes: s.Bytes(), MaxMessages: r.Limits.SessionMessages, MaxBytes: r.Limits.BytesOfOneQueue()},
		Losses: describeCounts(r, s.OpenCounts(at.now), at),
	}
	if s.IsBridge() {
		row.Queue.MaxMessages = nodestatus.UnlimitedMessages
	}
	for _, g := range s.SoleGroups() { // their messages end with the session
		row.Queue.Messages += g.Messages()
		row.Queue.Bytes += g.Bytes()
		row.Losses = append(row.Losses, describeCounts(r, g.OpenCounts(at.now), at)...)
	}
	for _, g := range s.SharedGroups() {
		filter := natsmap.Filter{Pattern: g.Pattern, Group: g.Name}
		shared := nodestatus.SharedQueue{Filter: filter.String(), Messages: g.Messages(), Members: g.Members()}
		for _, c := range g.OpenCounts(at.now) {
			shared.Lost += c.Messages
		}
		if shared.Messages > 0 || shared.Lost > 0 {
			row.SharedQueues = append(row.SharedQueues, shared)
		}
	}
	if !s.Connected {
		row.Absence = time.Duration(max(at.now-s.Since, 0))
	}
	if !s.Connected && s.Lifetime() != mqttlog.NeverExpires {
		row.Expires = at.Date(s.ExpiresAt())
	}
	for _, sub := range s.Subscriptions[:min(len(s.Subscriptions), subscriptions)] {
		filter := natsmap.Filter{Pattern: sub.Pattern, Group: sub.Group}
		row.Subscriptions = append(row.Subscriptions, nodestatus.Subscription{Filter: filter.String(), QoS: sub.QoS})
	}
	return row
}
