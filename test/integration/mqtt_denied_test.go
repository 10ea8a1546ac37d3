package integration

import (
	"fmt"
	"testing"

	"github.com/nats-io/nats.go"

	"holdfast/internal/mqtt/packet"
	"holdfast/test/servers/mqttclient"
)

// This file has the stories of TestDevicesAndProgramsFollowTheRules in which a device may read only a part of its filter.

func deniedUser(name string) string {
	return fmt.Sprintf(`{user: %[1]s, password: %[1]s, permissions: {subscribe: {deny: "plant.secret"}}}`, name)
}

func aDeniedMemberSwallowsNothing(t *testing.T, w world, _ place) {
	const filter = "$share/team/plant/+"
	for _, p := range w.as("deniedMember") {
		p.clean().Subscribes(0, filter)
	}
	reader := w[1].clean().Subscribes(0, filter)
	awaitInterest(w...)
	for _, p := range w {
		d, nc := p.clean(), p.client().nc
		for _, text := range numbered("message", 10) {
			d.Publishes(0, "plant/secret", text)
			reader.Gets("plant/secret " + text)
			must(t, nc.Publish("plant.secret", []byte(text+" of NATS")))
			reader.Gets("plant/secret " + text + " of NATS")
		}
	}
}

func aDeniedDeviceIsNoResponder(t *testing.T, w world, _ place) {
	denied := w.as("deniedViewer")
	narrow := denied[0].clean().Subscribes(0, "plant/#")
	w[:1].awaitNoResponders("plant.secret")
	narrow.Leaves()
	for _, p := range denied {
		p.session(randomWord()).Subscribes(1, "#")
		awaitInterest(w...)
		w.awaitNoResponders("plant.secret")
	}

	responder := w[1].device(mqttclient.Options{Version: packet.V5}).Subscribes(0, "+/secret")
	for _, p := range w {
		nc, inbox := p.client().nc, nats.NewInbox()
		responses, err := nc.SubscribeSync(inbox)
		do(t, err, nc.PublishRequest("plant.secret", inbox, nil))
		responder.Publishes(1, responder.Take().Properties.ResponseTopic, "here")
		hears(t, responses, inbox+" here")
	}
}
