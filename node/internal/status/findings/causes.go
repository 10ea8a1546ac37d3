package findings

import (
	"fmt"
	"slices"
	"strings"

	"holdfast/internal/health"
	"holdfast/internal/host/shell"
	"holdfast/internal/mqtt/mqttlog"
)

// Topics stand in remedies only, because a site reports the causes of its findings to its hub.

// Share is the estimated part that a topic or a branch has of some messages. It is zero if it is unknown.
type Share struct {
	Filter  string
	Percent int
}

func (s Share) isReal() bool { return health.IsRealShare(int64(s.Percent), 100) }

// NamedQueues returns the clients for which the findings need MQTT.BusiestTopics.
func (m *MQTT) NamedQueues() (clients []MQTTClient) {
	overflowed := slices.DeleteFunc(slices.Clone(m.Losses), func(l MQTTLoss) bool { return l.Kind != mqttlog.FullQueue })
	if len(overflowed) > 0 {
		clients = append(clients, slices.MinFunc(overflowed, func(a, b MQTTLoss) int { return CompareMQTTLosses(&a, &b) }).MQTTClient)
	}
	if len(m.Filling) > 0 {
		clients = append(clients, slices.MinFunc(m.Filling, compareLengths).MQTTClient)
	}
	return clients
}

// nameBusiestTopic returns the beginning of a remedy for the queue of a client, or "".
func (m *MQTT) nameBusiestTopic(c MQTTClient) string {
	busiest := m.BusiestTopics[c]
	if !busiest.isReal() {
		return ""
	}
	return fmt.Sprintf("the likely cause is the topic %q, which has sent most, about %d %% of the queue: "+
		"if that is too much, find its publisher with `holdfast clients`, and give it a [[rate_limit]]; otherwise ",
		busiest.Filter, busiest.Percent)
}

func (m *MQTT) retainedRemedy(*MQTTLoss) string {
	const raise = raiseQueueLimits + ", from which the limits of retained messages follow; " +
		"if that does not raise them, give the smallest member more memory"
	switch branch := m.LargestBranch; {
	case !m.IsNearRetainedLimit: // the largest branch is now an innocent one
		return "there is space for new topics again, so let the clients publish their retained messages again"
	case !branch.isReal():
		return "clear the retained messages that nobody needs with `holdfast retained clear FILTER`, or " + raise
	default:
		return fmt.Sprintf("the likely cause is the branch %q, which takes most, about %d %%: if nobody needs them, stop their publisher, "+
			"and run `%s`, which asks first; otherwise %s", branch.Filter, branch.Percent, m.command("retained clear", branch.Filter), raise)
	}
}

// command returns a command line about this account, whose argument a client has chosen.
func (m *MQTT) command(name, argument string) string {
	line := "holdfast " + name + " "
	if m.HasOthers {
		line += "--account " + shell.Quote(m.Account) + " "
	}
	if strings.HasPrefix(argument, "-") {
		line += "-- "
	}
	return line + shell.Quote(argument)
}
