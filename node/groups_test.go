package node_test

import (
	"slices"
	"testing"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"

	"holdfast/test/servers"
	"holdfast/test/servers/inprocess"
)

// streamGroups are the queue groups in which a node with a new stream listens.
func streamGroups(t *testing.T, n *inprocess.Node) (groups []string) {
	t.Helper()
	if _, err := dial(t, n).AddStream(&nats.StreamConfig{Name: "S", Subjects: []string{"s"}}); err != nil {
		t.Fatal(err)
	}
	connections, err := n.NATS().Connz(&server.ConnzOptions{SubscriptionsDetail: true})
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
	t.Parallel()
	other := inprocess.Start(t, servers.Cluster{})
	n := inprocess.Start(t, servers.Cluster{})
	// The server refuses _sys_, which is its own.
	thief, err := nats.Connect(n.ClientURL(), nats.ErrorHandler(func(*nats.Conn, *nats.Subscription, error) {}))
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
	messages, err := sub.Fetch(1, nats.MaxWait(servers.Timeout))
	if err != nil {
		t.Fatal(err)
	}
	if err := messages[0].AckSync(); err != nil {
		t.Fatal(err)
	}
}
