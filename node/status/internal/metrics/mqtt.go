package metrics

import "holdfast/internal/mqtt/mqttlog"

// MQTT sums up the broker over all accounts. The first four fields are about this node, and the others about the cluster.
type MQTT struct {
	Connections                   int
	Publishes, Deliveries, Missed uint64

	Sessions, Retained  int
	Queued, QueuedBytes uint64
	Counts              map[mqttlog.Cause]uint64 // of the losses and refusals that have not ended
}

var (
	mqttConnections = describe("mqtt_connections", "The MQTT connections of this node.")
	mqttPublishes   = describe("mqtt_publishes_total", "The messages that MQTT clients have sent to this node.")
	mqttDeliveries  = describe("mqtt_deliveries_total", "The messages that this node has sent to MQTT clients.")
	mqttMissed      = describe("mqtt_missed_messages_total", "The messages with QoS 0 that this node has dropped for slow MQTT subscribers.")
	mqttSessions    = describe("mqtt_sessions", "The MQTT sessions in the log.")
	mqttRetained    = describe("mqtt_retained_messages", "The retained messages of MQTT.")
	mqttQueued      = describe("mqtt_queued_messages", "The messages in the queues of all MQTT sessions.")
	mqttQueuedBytes = describe("mqtt_queued_bytes", "The size of the messages that are stored only for these queues.")
	mqttLost        = describe("mqtt_lost_messages", "The messages that MQTT clients have lost, until they are cleared.", "cause")
	mqttRefusals    = describe("mqtt_refusals", "How often MQTT clients were refused, until that is cleared.", "cause")
)

func collectMQTT(to sink, m *MQTT) {
	to.gauge(mqttConnections, float64(m.Connections))
	to.counter(mqttPublishes, m.Publishes)
	to.counter(mqttDeliveries, m.Deliveries)
	to.counter(mqttMissed, m.Missed)
	to.gauge(mqttSessions, float64(m.Sessions))
	to.gauge(mqttRetained, float64(m.Retained))
	to.gauge(mqttQueued, float64(m.Queued))
	to.gauge(mqttQueuedBytes, float64(m.QueuedBytes))
	for _, cause := range mqttlog.Causes() {
		metric := mqttLost
		if cause.IsRefusal() {
			metric = mqttRefusals
		}
		to.gauge(metric, float64(m.Counts[cause]), cause.String())
	}
}
