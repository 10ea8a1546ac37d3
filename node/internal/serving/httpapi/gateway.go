package httpapi

import "holdfast/internal/feature"

// gatewayNote explains a list that lacks the things which the MQTT gateway of nats-server keeps. It returns "" if the
// broker has them.
func (a *api) gatewayNote(things string) string {
	switch level := a.Status().Level; {
	case a.KeepsGateway:
		return "The MQTT gateway of nats-server serves this node's devices, so " + things + " are not shown here."
	case level > 0 && level < feature.MQTTBroker:
		return "The MQTT gateway of nats-server keeps " + things + " until the upgrade is finalized. " +
			"They are shown here only after that; see holdfast upgrade."
	}
	return ""
}
