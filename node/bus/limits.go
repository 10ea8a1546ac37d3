package bus

import (
	"github.com/nats-io/nats-server/v2/server"

	"holdfast/node/internal/embedding/natsprivate"
)

// MaxPayload is the largest max_payload that the server may have. It is also its default
// max_pending, above which it takes no max_payload.
const MaxPayload = 64 << 20

// maxOutboundPayload is the most that header and payload of one message to the
// server may have together: an answer that carries a message of MaxPayload, in
// base64, and then some.
const maxOutboundPayload = 96 << 20

// MakeRoom lets an account have a link on each of so many servers, on top of what its
// configuration allows. A server counts the leaf nodes of all servers, and among the
// connections its own leaf nodes. Call it before the server starts.
//
// Deprecated: a reload or a new JWT undoes it, and an attached link takes none of max_connections.
func MakeRoom(account *server.Account, servers int) error {
	if err := natsprivate.Check(); err != nil {
		return err
	}
	natsprivate.RaiseLimits(account, 1, servers)
	return nil
}
