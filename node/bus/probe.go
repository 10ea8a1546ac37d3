package bus

import (
	"crypto/rand"
	"fmt"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/node/internal/natsprivate"
)

// askServer is a request that the server answers itself, in every account.
const askServer = "$SYS.REQ.USER.INFO"

// probe has the server publish a message on a subject of the JetStream API, and waits
// until it arrives over the link. It fails when the server denies the API to the link,
// which would otherwise show only as requests without answers.
//
// The message is the server's answer to a request whose reply is that subject: no client
// is needed, and so no user, whomever the server lets in. Without a system account the
// server answers no requests, and there is no test. One test covers all connections of a link.
func (r *reader) probe() error {
	if !r.link.host.EventsEnabled() || r.link.intake != nil {
		return nil
	}
	// The reload that has dialled the link may still be rebuilding the import that takes the request.
	defer natsprivate.HoldOptions(r.link.host)()
	subject := []byte("$JS.API.HOLDFAST.PROBE." + rand.Text())
	s := subscription{subject: string(subject)}
	if err := r.send(s.appendSubscribe(nil, leastWeight), appendMessage(nil, []byte(askServer), subject, nil, nil, nil)); err != nil {
		return err
	}
	if _, err := r.await(opMessage, subject); err != nil {
		return fmt.Errorf("NATS server %s does not forward JetStream API requests to the link; this server version is not supported: %w", server.VERSION, err)
	}
	return r.send(s.appendUnsubscribe(nil))
}
