package statusbuilder

import (
	"cmp"
	"fmt"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/internal/health"
	"holdfast/internal/holder"
	"holdfast/internal/mqtt/mqttlog"
	"holdfast/node/machine"
	"holdfast/node/status/collect/streamstats"
	"holdfast/node/status/findings"
	"holdfast/node/status/internal/metrics"
	"holdfast/node/status/nodestatus"
)

// Sessions reads the MQTT sessions. Any goroutine may use it.
func (o *Observer) Sessions() streamstats.Sessions {
	return streamstats.Sessions{Loop: o.visitState, Clock: o.LogClock}
}

// measureMQTT returns nil if no device has ever connected to the broker.
func (o *Observer) measureMQTT() (*metrics.MQTT, error) {
	sum, err := streamstats.VisitOnce(o.visitState, o.mqttSizes)
	if sum == nil {
		return nil, err
	}
	accounts, err := streamstats.ReadMQTT(o.visitState, o.LogClock)
	for _, account := range accounts {
		for _, l := range account.Losses {
			sum.Counts[l.Kind] += l.Messages
		}
	}
	return sum, err
}

func (o *Observer) mqttSizes(m *machine.Machine) *metrics.MQTT {
	if !m.HasMQTT() {
		return nil
	}
	own := o.member.MQTTTotals()
	sum := &metrics.MQTT{
		Connections: own.Connections, Publishes: own.Publishes, Deliveries: own.Deliveries, Missed: own.Missed, Counts: map[mqttlog.Cause]uint64{},
	}
	for _, r := range m.MQTTRegistries() {
		sum.Sessions += r.SessionCount()
		sum.Retained += r.RetainedCount()
		sum.Queued += r.Queued()
		sum.QueuedBytes += r.QueuedBytes()
	}
	return sum
}

// loweredLimits must run on the loop. It takes the largest holder of the memory budget.
func (o *Observer) loweredLimits(largest holder.Holder) map[string]findings.LoweredLimits {
	all := map[string]findings.LoweredLimits{}
	for _, r := range o.member.Machine().MQTTRegistries() {
		all[cmp.Or(r.Account, server.DEFAULT_GLOBAL_ACCOUNT)] = findings.LoweredLimits{
			Retained: o.member.IsLoweredByRAMDisk(r.Account, mqttlog.RetainedLimit),
			Sessions: o.member.IsLoweredByRAMDisk(r.Account, mqttlog.SessionLimit),
			Queues:   o.member.IsLoweredByRAMDisk(r.Account, mqttlog.FullQueue),
			Largest:  largest,

			QueuesByStore: r.Limits.SessionBytes < r.Limits.GrantedBytes && r.QueuedBytes() >= r.Limits.SessionBytes/2,
		}
	}
	return all
}

// describeRetained warns before the broker refuses a retained topic.
func (o *Observer) describeRetained(s *nodestatus.Status) {
	for _, r := range o.member.Machine().MQTTRegistries() {
		if warning := o.member.RetainedWarning(r.Account); warning != "" {
			nodestatus.AddWarnings(s, health.MQTTRetained, fmt.Sprintf("account %s: %s", accountTitle(r.Account), warning))
		}
	}
}
