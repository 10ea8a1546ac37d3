package natsprivate

import (
	"reflect"

	"github.com/nats-io/nats-server/v2/server"
)

// Confine keeps the present message from the leaf connections to other clusters, at every server of this cluster. The node's own
// links have the leaf cluster own. Gateways and service imports still get the message. Only an inspector in the sender's account
// may call it, before anybody has called RouteTo.
//
// Another server passes a routed message to its leaf nodes. So the message takes a route only for a link of the node at its end.
//
// It reports whether the message is stranded: a subscription that leads out wanted it, and none of the node's own links does.
func (s Sender) Confine(subject, own string) (isStranded bool) {
	client := reflect.NewAt(layout().client, s.client)
	// The server is walking through this result. The accounts cache none, so it belongs to this sender alone.
	results := *field[map[string]*server.SublistResult](client, "in", "results")
	matched := results[subject]
	if matched == nil {
		return false
	}
	delete(results, subject)            // the next message on this subject may be free to leave
	open(client, "in", "rts").SetLen(0) // the server may have passed some subscriptions to > before the inspector

	var isWithheld, reachesOwn bool
	for _, sub := range open(matched, "psubs").Seq2() {
		switch destinationOf(sub, own) {
		case outside:
			sub.Set(skipped())
			isWithheld = true
		case ownLink:
			reachesOwn = true
		}
	}
	for _, group := range open(matched, "qsubs").Seq2() {
		var leadsOut, leadsToOwn, isIntercepted bool
		for _, sub := range group.Seq2() {
			to := destinationOf(sub, own)
			leadsOut = leadsOut || to == outside
			leadsToOwn = leadsToOwn || to == ownLink
			isIntercepted = isIntercepted || isInspector(sub)
		}
		isWithheld = isWithheld || leadsOut
		// The server prefers a member that Intercept has added to those behind leaf connections.
		if leadsOut && !isIntercepted {
			group.SetZero()
		} else if leadsToOwn {
			reachesOwn = true
		}
	}
	return isWithheld && !reachesOwn
}

// destination is where a subscription leads.
type destination int

const (
	localClient destination = iota
	ownLink                 // of this node or of another member
	outside
)

func destinationOf(sub reflect.Value, own string) destination {
	owner := open(sub, "client")
	switch kind := kindOf(owner); {
	case kind == server.LEAF && isOwnLink(owner), kind == server.ROUTER && text(sub, "origin") == own:
		return ownLink
	case kind == server.LEAF, kind == server.ROUTER:
		return outside
	}
	return localClient
}

// Destination returns the subject by which the server routes the present message. For a delivery of a consumer, an inspector gets
// the subject of the stored message instead. The result aliases the server's buffer.
func (s Sender) Destination() []byte { return *at[[]byte](s.client, deviceFields().subject) }
