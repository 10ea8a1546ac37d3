package node_test

import (
	"errors"
	"fmt"
	"slices"
	"testing"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"

	"holdfast/test/servers"
	"holdfast/test/servers/inprocess"
	"holdfast/test/servers/natsserver"
	"holdfast/test/wait"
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
	if len(groups) == 0 {
		t.Fatalf("queue groups %q", groups)
	}
	return groups
}

// A NATS server prefers a client in a queue group to a leaf node, which Holdfast is to it.
func TestSubscribersTakeNothingFromStreams(t *testing.T) {
	t.Parallel()
	t.Run("a client that knows the groups", func(t *testing.T) {
		n := inprocess.Start(t, servers.Cluster{})
		storeBesideQueueGroups(t, n, streamGroups(t, n))
	})
	// With an uplink the streams need a group. The best guess is that of a cluster with the same configuration.
	t.Run("a client of a site that guesses them", func(t *testing.T) {
		site := servers.Cluster{Include: fmt.Sprintf("leafnodes { remotes: [{ url: %q }] }", "nats://"+servers.Address(t))}
		storeBesideQueueGroups(t, inprocess.Start(t, site), streamGroups(t, inprocess.Start(t, site)))
	})
}

// A leaf node names the queue groups that a message is for, and knows only those on the subject before its mapping.
func TestAQueueSubscriberHidesNoRequestOfALeafNode(t *testing.T) {
	t.Parallel()
	for name, remotes := range map[string]string{"hub": "", "hub with an uplink": fmt.Sprintf("remotes: [{ url: %q }]", "nats://"+servers.Address(t))} {
		t.Run(name, func(t *testing.T) {
			address := servers.Address(t)
			n := inprocess.Start(t, servers.Cluster{Include: fmt.Sprintf("jetstream { domain: hub }\nleafnodes { listen: %q\n%s }", address, remotes)})
			leaf := natsserver.Start(t, fmt.Sprintf("leafnodes { remotes: [{ url: %q }] }", "nats://"+address))
			worker, workerErr := nats.Connect(n.ClientURL())
			asker, askerErr := nats.Connect(leaf.ClientURL())
			if err := errors.Join(workerErr, askerErr); err != nil {
				t.Fatal(err)
			}
			defer worker.Close()
			defer asker.Close()
			if _, err := worker.QueueSubscribeSync("$JS.hub.>", "workers"); err != nil {
				t.Fatal(err)
			}
			wait.Until(t, servers.Timeout, "the leaf node knows the group", func() bool { return leaf.GlobalAccount().SubscriptionInterest("$JS.hub.x") })
			if _, err := asker.Request("$JS.hub.API.INFO", nil, servers.Timeout); err != nil {
				t.Fatal(err)
			}
		})
	}
}

// storeBesideQueueGroups uses a stream and a consumer while a client is in these groups.
func storeBesideQueueGroups(t *testing.T, n *inprocess.Node, groups []string) {
	// The server refuses _sys_, which is its own.
	thief, err := nats.Connect(n.ClientURL(), nats.ErrorHandler(func(*nats.Conn, *nats.Subscription, error) {}))
	if err != nil {
		t.Fatal(err)
	}
	defer thief.Close()
	for _, group := range groups {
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
