package broker

import (
	"holdfast/internal/mqtt/mqttlog"
	"holdfast/internal/mqtt/natsmap"
	"holdfast/node/internal/serving/conversion"
)

// OpenGateways returns the names of this cluster's servers whose MQTT gateways may have connections.
func (b *Broker) OpenGateways() []string { return b.conversion.OpenGateways() }

// Forecast is the conversion.Forecast of one Broker. Step must not be called once that Broker has retired.
type Forecast struct {
	forecast *conversion.Forecast
	of       *Broker
}

// Forecast begins one with this member's state.
func (b *Broker) Forecast() *Forecast { return &Forecast{forecast: b.conversion.Forecast(), of: b} }

// IsOf reports whether b has begun the Forecast.
func (f *Forecast) IsOf(b *Broker) bool { return f.of == b }

// Step reads the next part of the gateway's state.
func (f *Forecast) Step() (isDone bool, err error) { return f.forecast.Step() }

// Losses describes what a conversion would lose. It follows the last Step.
func (f *Forecast) Losses(capacity mqttlog.Capacity) []string { return f.forecast.Losses(capacity) }

// claimGatewayState comes before a client's connect, so that its held messages are published before its new ones.
func (h *host) claimGatewayState(c *conn) {
	permit := func(unmapped, subject string) bool {
		topic, _ := natsmap.AppendTopic(nil, unmapped)
		_, allowed := h.permit(c, string(topic), unmapped)
		return allowed && !isReserved(subject)
	}
	for _, command := range h.conversion.Claim(c.id, c.clientID, permit) {
		h.outbox.add(command, nil)
	}
}

func (h *host) reportClosedGateway() {
	h.conversion.ReportClosed(h.ticks, h.Host, func(c *mqttlog.Command) { h.outbox.add(c, nil) })
}
