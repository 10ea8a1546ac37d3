package statusbuilder

import (
	"slices"

	"holdfast/internal/feature"
	"holdfast/internal/mqtt/bridge"
	"holdfast/node/internal/status/nodestatus"
	"holdfast/node/machine"
	"holdfast/protocol"
)

// FinalizeEffects says what a finalization does at this site, with the most important first. Only the loop may call it.
func (o *Observer) FinalizeEffects() []string {
	lacks := o.reports.own.Lacks
	for _, m := range o.member.View().Members {
		if m.Name == o.config.Name {
			continue
		}
		report, _ := o.reports.exchange.Of(m.Name)
		lacks &= report.Lacks
		if !m.Connected { // its files may have changed since its report
			lacks = 0
		}
	}
	return append(o.conversionEffects(), feature.Above(o.member.Machine().Level(), lacks)...)
}

// lackingParts returns what this member's files, machine and state are known to lack. It needs the rest of the member's report.
func (o *Observer) lackingParts(s *nodestatus.Status) (lacks feature.Parts) {
	state, settings := o.member.Machine(), o.reports.own.MQTT
	if !s.Serving || state.Level() == protocol.MaxLevel {
		return 0
	}
	_, hasOwnPort := settings["reject_qos2_publish"]
	queuesQoS0, hasFile := settings["queue_qos0_messages"]
	hasBridge := len(o.bridges)+len(o.reports.bridges) > 0
	for part, has := range map[feature.Parts]bool{
		feature.Cluster:         len(s.Members) > 1,
		feature.MQTT:            hasOwnPort || hasFile || hasBridge || state.HasMQTT() || len(o.member.AccountsToConvert()) > 0,
		feature.Bridge:          hasBridge,
		feature.MosquittoFile:   hasFile,
		feature.MosquittoBridge: slices.ContainsFunc(o.bridges, func(b *bridge.Settings) bool { return b.IsBlock }),
		feature.OverruledTopic:  slices.ContainsFunc(o.bridges, func(b *bridge.Settings) bool { return b.HasOverruledTopic }),
		feature.QoS0Queue:       queuesQoS0 == "true",
		feature.Container:       o.member.MayBeInContainer(),
	} {
		if !has {
			lacks |= part
		}
	}
	return lacks | o.streams.lacks
}

// lackingInStreams takes one step for each stream, until the finalization.
func lackingInStreams(m *machine.Machine) feature.Parts {
	if m.Level() == protocol.MaxLevel {
		return 0
	}
	lacks := feature.NoAckStream | feature.RepublishingStream
	for s := range m.EachStream() {
		if s.Config().NoAck {
			lacks &^= feature.NoAckStream
		}
		if s.Config().RePublish != nil {
			lacks &^= feature.RepublishingStream
		}
	}
	return lacks
}
