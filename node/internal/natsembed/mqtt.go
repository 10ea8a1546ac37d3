package natsembed

import (
	"time"

	"github.com/nats-io/nats-server/v2/server"
)

// mqttGrace is how long a stopping node waits for the server to clean up after MQTT clients.
// The server stores their wills and removes their sessions through JetStream. By itself it
// would wait five seconds for a JetStream that has already stopped.
const mqttGrace = 300 * time.Millisecond

func (s *Server) hasMQTT() bool { return s.links.options.MQTT.Port != 0 }

// DisconnectMQTT closes the MQTT connections while JetStream still serves, so that their wills
// are stored.
func (s *Server) DisconnectMQTT() {
	if s.hasMQTT() && s.disconnect(func(c *server.ConnInfo) bool { return c.Type == "mqtt" }) {
		time.Sleep(mqttGrace) // the server does not say when it is done
	}
}
