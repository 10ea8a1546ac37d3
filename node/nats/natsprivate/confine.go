package natsprivate

import (
	"reflect"
	"slices"

	"github.com/nats-io/nats-server/v2/server"
)

// Confine keeps the present message from the leaf connections to other clusters, at every server of this cluster. The node's own
// links have the leaf cluster own. Gateways and service imports still get the message. Only an inspector in the sender's account
// may call it, before anybody has called RouteTo.
//
// Another server passes a routed message to its leaf nodes. So the message takes a route only for a link of the node at its end.
func (s Sender) Confine(subject, own string) {
	client := reflect.NewAt(layout().client, s.client)
	// The server is walking through this result. The accounts cache none, so it belongs to this sender alone.
	results := *field[map[string]*server.SublistResult](client, "in", "results")
	matched := results[subject]
	if matched == nil {
		return
	}
	delete(results, subject)            // the next message on this subject may be free to leave
	open(client, "in", "rts").SetLen(0) // the server may have passed some subscriptions to > before the inspector

	leadsOut := func(sub reflect.Value) bool {
		switch owner := open(sub, "client"); kindOf(owner) {
		case server.LEAF:
			return !isOwnLink(owner)
		case server.ROUTER:
			return text(sub, "origin") != own
		}
		return false
	}
	for _, sub := range open(matched, "psubs").Seq2() {
		if leadsOut(sub) {
			sub.Set(skipped())
		}
	}
	for _, group := range open(matched, "qsubs").Seq2() {
		var members []reflect.Value
		for _, sub := range group.Seq2() {
			members = append(members, sub)
		}
		// The server prefers a member that Intercept has added to those behind leaf connections.
		if slices.ContainsFunc(members, leadsOut) && !slices.ContainsFunc(members, isInspector) {
			group.SetZero()
		}
	}
}

// Destination returns the subject by which the server routes the present message. For a delivery of a consumer, an inspector gets
// the subject of the stored message instead. The result aliases the server's buffer.
func (s Sender) Destination() []byte { return *at[[]byte](s.client, deviceFields().subject) }
