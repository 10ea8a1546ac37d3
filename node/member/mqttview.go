package member

import (
	"maps"
	"slices"

	"holdfast/node/mqtt/broker"
)

// Broker returns the MQTT broker of an account, as the machine names it, or nil. The caller uses only its views and Disconnect.
func (m *Member) Broker(account string) *broker.Broker {
	if !m.session.Running() {
		return nil
	}
	return m.session.brokers.byAccount[account]
}

// BrokerAccounts returns the accounts that have a Broker, in order.
func (m *Member) BrokerAccounts() []string {
	if !m.session.Running() {
		return nil
	}
	return slices.Sorted(maps.Keys(m.session.brokers.byAccount))
}

// MQTTTotals sums up the work for this member's connections, since it has opened its store.
func (m *Member) MQTTTotals() (sum broker.Totals) {
	for _, b := range m.session.brokers.active {
		t := b.Totals()
		sum.Connections += t.Connections
		sum.Publishes += t.Publishes
		sum.Deliveries += t.Deliveries
		sum.Missed += t.Missed
	}
	return sum
}
