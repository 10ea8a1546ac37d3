package mqttport

import "holdfast/internal/mqtt/packet"

// withoutIdleFlags takes the first byte of a packet, and clears the flags that MQTT forbids because they mean nothing there.
// Mosquitto 2.0.11 ignores these, so the maker of a device may never have noticed that it sets them.
func withoutIdleFlags(first byte) byte {
	const allFlags, duplicate, qos = 0x0f, 0x08, 0x06
	switch packet.Type(first >> 4) {
	case packet.Publish:
		if first&qos == 0 {
			return first &^ duplicate
		}
	case packet.PubAck, packet.PubRec, packet.PubComp, packet.PingReq:
		return first &^ allFlags
	}
	return first
}
