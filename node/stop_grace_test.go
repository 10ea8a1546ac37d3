package node

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/nats-io/nats.go/jetstream"
)

// A publish that is in flight at the close times out. So the close must come after the refusal of the slowest publisher
// that the manual allows, and before nats.go repeats the publish that was refused first.
func TestAStoppingNodeClosesWhileItsPublishersPause(t *testing.T) {
	const promised = 150 * time.Millisecond // for the last response and a round trip together
	for lastResponse := time.Duration(0); lastResponse <= promised; lastResponse += 10 * time.Millisecond {
		synctest.Test(t, func(t *testing.T) {
			refusingSince := time.Now()
			time.Sleep(lastResponse)
			awaitPausedPublishers(refusingSince, func() bool { return true })
			closed := time.Since(refusingSince)
			if closed < promised || closed >= jetstream.DefaultPubRetryWait {
				t.Errorf("with a last response after %v, the node closes after %v", lastResponse, closed)
			}
		})
	}
}
