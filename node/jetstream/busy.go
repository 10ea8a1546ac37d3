package jetstream

import (
	"bytes"
	"encoding/json"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/node/internal/reserved"
	"holdfast/node/jetstream/internal/wire"
)

// prefixes are those of JetStream's own subjects.
var prefixes = []string{wire.APIPrefix, wire.AckPrefix, wire.FlowPrefix, wire.SnapshotPrefix}

// RefuseBusy returns the header and payload of the response to a message that the node is too busy to
// take. A publisher then learns at once that its message was not stored. RefuseBusy returns nothing
// for a client of the API or of a consumer, which asks again by itself. Any goroutine may call it.
func RefuseBusy[M ~struct{ Subject, Reply, Header, Payload []byte }](message M) (header, payload []byte) {
	m := Message(message)
	if reserved.Reply(m.Reply) { // the bus sends this response itself, without the guard
		return nil, nil
	}
	for _, prefix := range prefixes {
		if bytes.HasPrefix(m.Subject, []byte(prefix)) {
			return nil, nil
		}
	}
	response := server.JSPubAckResponse{Error: server.NewJSStreamTooManyRequestsError(), PubAck: &server.PubAck{}}
	payload, err := json.Marshal(&response)
	if err != nil {
		return nil, nil
	}
	return []byte(wire.StatusTooManyRequests), payload
}
