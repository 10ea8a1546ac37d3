package broker

import (
	"testing"
	"time"

	"holdfast/internal/mqtt/natsmap"
	"holdfast/internal/mqtt/packet"
	"holdfast/node/internal/serving/broker/device"
)

// linkedRouter belongs to a cluster that has leaf links.
type linkedRouter struct{ device.Router }

func (linkedRouter) GuardDevices()           {}
func (linkedRouter) Borders() device.Borders { return device.Borders{HasCopies: true} }

func TestAMessageWhoseCopyWasLostSwallowsNoLaterCopy(t *testing.T) {
	r := newRig(t)
	r.broker.Router = linkedRouter{r}
	r.connect("c", expiresAfter(3600)).listen("a", 1).drop(packet.Error{})
	hear := func(subjects ...string) {
		for _, subject := range subjects {
			m := &device.Message{Subject: subject, Header: plainHeaders[1], Payload: []byte("same"), IsOutside: true}
			r.broker.Take(&device.Input{Kind: device.Heard, Group: device.ForQueues, Message: m})
		}
		r.pass(5 * time.Second)
	}
	hear("a")
	const pairs = 6
	for range pairs {
		hear("a", natsmap.CopyPrefix+"a")
	}
	hear(natsmap.CopyPrefix + "a")
	expect(t, "the queued messages", r.broker.registry().Queued(), pairs+2)
}
