package findings

import (
	"cmp"
	"fmt"
	"slices"
	"time"
)

// MQTTSlowSubscriber is the kind of finding for clients that miss messages with QoS 0, because their queue in RAM is full.
const MQTTSlowSubscriber = "mqtt_slow_subscriber"

// MissPeriod returns how long a missed message stays a finding, if its client has caught up or left.
func (w *Watcher) MissPeriod() time.Duration { return min(w.after, time.Minute) }

const slowSubscriberRemedy = "let the client read faster or subscribe to fewer topics, or use QoS 1 at both ends and a persistent session, " +
	"whose queue is on disk; a client that reads promptly lacks the space that stalled clients hold, so disconnect those; " +
	"`holdfast clients --all` counts the missed messages; this finding ends within a minute once the client has caught up or left"

// slowSubscribers has the accounts with that finding. Each has its own, because its administrators may not see other accounts' clients.
type slowSubscribers map[string]condition

func (last slowSubscribers) observe(s *Sample, member string, add report) (next slowSubscribers) {
	byAccount := map[string][]MQTTClient{}
	for _, c := range s.SlowSubscribers {
		byAccount[c.Account] = append(byAccount[c.Account], c)
	}
	next = slowSubscribers{}
	for account, clients := range byAccount {
		c := last[account]
		c.lasts(true, s.Elapsed, 0)
		next[account] = c
		add(Finding{
			Kind: MQTTSlowSubscriber, Account: account, Member: member, Remedy: slowSubscriberRemedy,
			Cause: fmt.Sprintf("%s has dropped messages with QoS 0 in account %s, because %s fell too far behind", member, account, titleOfAll(clients)),
		}, c.began)
	}
	return next
}

// titleOfAll sorts the clients, so that the text changes only with them.
func titleOfAll(clients []MQTTClient) string {
	slices.SortFunc(clients, func(a, b MQTTClient) int { return cmp.Or(compareClients(&a, &b), cmp.Compare(a.User, b.User)) })
	var distinct distinctClients
	for _, c := range clients {
		distinct.add(c)
	}
	if len(distinct.seen) == 1 {
		return clients[0].Title()
	}
	return distinct.title()
}
