package bus

import (
	"crypto/rand"
	"fmt"
	"sync"
	"time"

	"github.com/nats-io/nats-server/v2/server"
)

// askServer is a request that the server answers itself, in every account.
const askServer = "$SYS.REQ.USER.INFO"

// probeInterval is the time between two requests of the self-test. The server drops a request while it rebuilds
// the imports of an account: in a reload, and for each new JWT.
const probeInterval = 20 * time.Millisecond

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
	subject := []byte("$JS.API.HOLDFAST.PROBE." + rand.Text())
	s := subscription{subject: string(subject)}
	request := appendMessage(nil, []byte(askServer), subject, nil, nil, nil)
	if err := r.send(s.appendSubscribe(nil, leastWeight), request); err != nil {
		return err
	}
	stop := r.repeat(request)
	err := r.await(opMessage, subject)
	if stop(); err != nil {
		return fmt.Errorf("NATS server %s does not forward JetStream API requests to the link; this server version is not supported: %w", server.VERSION, err)
	}
	return r.send(s.appendUnsubscribe(nil))
}

// repeat sends a request at every probeInterval, until stop is called.
func (r *reader) repeat(request []byte) (stop func()) {
	done := make(chan struct{})
	var sender sync.WaitGroup
	sender.Go(func() {
		for {
			select {
			case <-done:
				return
			case <-time.After(probeInterval):
				_ = r.send(request) // the read fails too
			}
		}
	})
	return func() { close(done); sender.Wait() }
}
