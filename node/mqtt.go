package node

import (
	"math"
	"time"

	"github.com/nats-io/nats-server/v2/server"
)

// mqttGrace is how long a stopping node waits for the server to clean up after MQTT clients.
// The server stores their wills and removes their sessions through JetStream. By itself it
// would wait five seconds for a JetStream that has already stopped.
const mqttGrace = 300 * time.Millisecond

// disconnectMQTT closes the MQTT connections while JetStream still serves, so that their wills
// are stored.
func disconnectMQTT(srv *server.Server) {
	connections, err := srv.Connz(&server.ConnzOptions{Limit: math.MaxInt32})
	if err != nil {
		return // the shutdown closes them
	}
	var wait time.Duration
	for _, c := range connections.Conns {
		if c.Type == "mqtt" && srv.DisconnectClientByID(c.Cid) == nil {
			wait = mqttGrace
		}
	}
	time.Sleep(wait) // the server does not say when it is done
}

// shutDown stops a server whose JetStream has stopped. With MQTT, it waits for mqttGrace at
// most, and the server then finishes in the background.
func shutDown(srv *server.Server, hasMQTT bool) {
	done := make(chan struct{})
	go func() {
		srv.Shutdown()
		srv.WaitForShutdown()
		close(done)
	}()
	var limit <-chan time.Time
	if hasMQTT {
		limit = time.After(mqttGrace)
	}
	select {
	case <-done:
	case <-limit:
	}
}
