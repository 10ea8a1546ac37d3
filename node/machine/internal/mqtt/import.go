package mqtt

import "holdfast/internal/mqtt/mqttlog"

// requeue gives a session a message as another broker has queued it. A message that the client may have got keeps its packet ID,
// so that the client can tell the repetition (MQTT-4.4.0-1).
func (s *Session) requeue(t mqttlog.Target, m *message) {
	d := Delivery{QoS: t.QoS, Retain: t.Retain, origin: newOrigin(t.SubscriptionID, nil), converted: true}
	if t.PacketID == 0 || s.Connected || len(s.window) >= maxWindow || s.HasPacketID(t.PacketID) {
		s.push(d, m)
		return
	}
	s.skipToID(t.PacketID)
	s.Resend = s.lastNumber
	d.Number = s.lastNumber
	s.refer(&d, m)
	s.window = append(s.window, d)
}
