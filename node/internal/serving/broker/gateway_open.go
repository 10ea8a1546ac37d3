package broker

import (
	"slices"

	"holdfast/internal/mqtt/mqttlog"
)

// A member that lags keeps its gateway open after the conversion has begun, so the leader has to refuse that gateway. A request
// shows only the name of its server, and a leaf node may have the same name. So each member reports when its gateway has
// closed, and its name is free from then on. A cluster that has had nothing to convert waits for no report.

// awaitsReport reports whether a member's server has yet to say that its gateway is closed.
func (s *shared) awaitsReport(server string) bool {
	return s.hasConversion() && !slices.Contains(s.registry().Closed.Servers, server)
}

// hasConversion reports whether a conversion is due, runs or has ended.
func (s *shared) hasConversion() bool {
	r := s.registry()
	return r != nil && (r.Gateway.Stage != mqttlog.StageIdle || r.Gateway.Ended != 0)
}

// OpenGateways returns the names of this cluster's servers whose gateways may have connections.
func (b *Broker) OpenGateways() []string {
	if !b.Machine.HasBroker() {
		return b.Gateways.Servers()
	}
	own := b.Gateways.OwnNames()
	return slices.DeleteFunc(b.Gateways.Servers(), func(name string) bool {
		if slices.Contains(own, name) {
			return !b.Gateways.IsOpen()
		}
		return !b.awaitsReport(name)
	})
}

// reportClosedGateway repeats the report once a second, until the log has it.
func (h *host) reportClosedGateway() {
	if h.ticks < h.nextGatewayReport || !h.hasConversion() || h.Gateways.IsOpen() || h.Node.Leader() == "" {
		return
	}
	h.nextGatewayReport = h.ticks + ticksPerSecond
	for _, name := range h.Gateways.OwnNames() {
		if !h.awaitsReport(name) {
			continue
		}
		step := &mqttlog.Step{Action: mqttlog.CloseGateway}
		if h.Gateways.MayHostOthers() {
			step.Numbers = []uint64{1}
		}
		h.outbox.add(&mqttlog.Command{Kind: mqttlog.Convert, From: mqttlog.Connection{Host: h.Host}, ClientID: name, Step: step}, nil)
		h.Gateways.Activate()
	}
}

// mayHostOthers reports whether the gateway of another cluster may keep its state here.
func (s *shared) mayHostOthers() bool {
	r := s.registry()
	return s.Gateways.MayHostOthers() || (r != nil && r.Closed.HostOthers)
}
