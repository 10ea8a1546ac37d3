package node

import (
	"slices"
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"
)

// streamGroups are the queue groups in which a node with a new stream listens.
func streamGroups(t *testing.T, n *Node) (groups []string) {
	t.Helper()
	if _, err := dial(t, n).AddStream(&nats.StreamConfig{Name: "S", Subjects: []string{"s"}}); err != nil {
		t.Fatal(err)
	}
	connections, err := n.server.NATS().Connz(&server.ConnzOptions{SubscriptionsDetail: true})
	if err != nil {
		t.Fatal(err)
	}
	for _, connection := range connections.Conns {
		for _, subscription := range connection.SubsDetail {
			if group := subscription.Queue; group != "" && !slices.Contains(groups, group) {
				groups = append(groups, group)
			}
		}
	}
	if len(groups) < 2 {
		t.Fatalf("queue groups %q", groups)
	}
	return groups
}

// A NATS server prefers a client in a queue group to a leaf node, which Holdfast is to
// it: who knew the groups of the streams would get all that is theirs. The best guess is
// what another cluster with the same configuration has.
func TestSubscribersTakeNothingFromStreams(t *testing.T) {
	other := startIncluded(t, includeFile(t, ""))
	defer other.Kill()
	n := startIncluded(t, includeFile(t, ""))
	defer n.Kill()
	// The server refuses _sys_, which is its own.
	thief, err := nats.Connect(n.server.NATS().ClientURL(), nats.ErrorHandler(func(*nats.Conn, *nats.Subscription, error) {}))
	if err != nil {
		t.Fatal(err)
	}
	defer thief.Close()
	for _, group := range streamGroups(t, other) {
		for _, subject := range []string{">", "s", "$JS.API.>", "$JS.ACK.>"} {
			if _, err := thief.QueueSubscribeSync(subject, group); err != nil {
				t.Fatal(err)
			}
		}
	}
	if err := thief.Flush(); err != nil {
		t.Fatal(err)
	}
	js := dial(t, n)
	if _, err := js.AddStream(&nats.StreamConfig{Name: "S", Subjects: []string{"s"}}); err != nil {
		t.Fatal(err)
	}
	if _, err := js.Publish("s", nil); err != nil {
		t.Fatal(err)
	}
	sub, err := js.PullSubscribe("s", "C")
	if err != nil {
		t.Fatal(err)
	}
	messages, err := sub.Fetch(1, nats.MaxWait(5*time.Second))
	if err != nil {
		t.Fatal(err)
	}
	if err := messages[0].AckSync(); err != nil {
		t.Fatal(err)
	}
}
