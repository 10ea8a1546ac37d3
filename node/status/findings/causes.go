package findings

import (
	"fmt"
	"slices"
	"strings"

	"holdfast/internal/health"
	"holdfast/internal/holder"
	"holdfast/internal/host/shell"
	"holdfast/internal/mqtt/mqttlog"
	"holdfast/internal/sites/sitereport"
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

// LoweredLimits says which limits of an account have shrunk.
type LoweredLimits struct {
	// These have, because other data on a RAM disk takes the memory budget.
	Retained, Sessions, Queues bool
	// QueuesByStore says that the store has lowered the limit of the queues, and that they use at least half of this limit.
	QueuesByStore bool
	// Largest holds most of the budget. It may be of another account.
	Largest holder.Holder
}

// loweredRemedy names only a stream of this account, because its administrators see the finding.
func (m *MQTT) loweredRemedy(limit string) string {
	cause := "other data on a RAM disk has lowered " + limit
	h := m.lowered.Largest
	if h.Account != m.Account || h.Kind != holder.Messages {
		return cause + ": " + holder.FreeMemory
	}
	return fmt.Sprintf("%s, above all the stream %q with %s: %s; or give the smallest member more memory",
		cause, h.Stream, sitereport.FormatBytes(h.Bytes), memoryRemedy(h))
}

// noteLoweredQueues only adds to a remedy, because the log does not say which of its limits a queue has reached.
func (m *MQTT) noteLoweredQueues() string {
	if !m.lowered.Queues {
		return ""
	}
	return "; " + m.loweredRemedy("the memory for queues, which no setting raises")
}

// queueRemedy names the likely cause of a long queue before the further remedies.
func (m *MQTT) queueRemedy(client MQTTClient, remedies string) string {
	cause := m.nameBusiestTopic(client)
	if m.lowered.QueuesByStore {
		cause = "the leader's disk, or the account's max_file, has too little space for longer queues, whatever max_queued_mb allows: " +
			"free up space on the members' disks, or raise max_file; otherwise "
	}
	return cause + remedies + m.noteLoweredQueues()
}

func (m *MQTT) retainedRemedy(*MQTTLoss) string {
	const raise = raiseQueueLimits + ", from which the limits of retained messages follow; " +
		"if that does not raise them, give the smallest member more memory"
	switch branch := m.LargestBranch; {
	case !m.IsNearRetainedLimit: // the largest branch is now an innocent one
		return "there is space for new topics again, so let the clients publish their retained messages again"
	case m.lowered.Retained:
		return m.loweredRemedy("this limit")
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
