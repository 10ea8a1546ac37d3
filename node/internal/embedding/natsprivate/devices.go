package natsprivate

import (
	"unsafe"

	"github.com/nats-io/nats-server/v2/server"
)

// MQTTPublish describes the packet of an MQTT client that the server is routing.
type MQTTPublish struct {
	Client     string
	Connection uint64
	Packet     uint16
	Repeats    bool // the flag DUP
}

// WatchMQTT shows see each message with a packet ID that an MQTT client publishes to a subject, before any leaf connection
// gets it. The message has its header. see runs on the client's goroutine, and must not block.
//
// The account counts the watcher as interest until stop is called, so somebody else should subscribe for as long.
func WatchMQTT(s *server.Server, a *server.Account, subject string, see func(from MQTTPublish, subject string, message []byte)) (stop func()) {
	const duplicateFlag = 0x08
	l := layout()
	return intercept(s, a, subject, "", func(from Sender, subject string, message []byte) bool {
		state := *at[unsafe.Pointer](from.client, l.mqtt)
		if state == nil {
			return false
		}
		publish := *at[unsafe.Pointer](state, l.mqttPublish)
		if publish != nil && *at[uint16](publish, l.packetID) != 0 {
			see(MQTTPublish{
				Client: *at[string](state, l.mqttClient), Connection: *at[uint64](from.client, l.number),
				Packet: *at[uint16](publish, l.packetID), Repeats: *at[byte](publish, l.packetFlags)&duplicateFlag != 0,
			}, subject, message)
		}
		return false
	})
}
