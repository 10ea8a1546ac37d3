package regression

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/nats-io/nats.go"

	"holdfast/test/servers"
	"holdfast/test/wait"
)

// program is an application with its users. In its tables, subjects and streams, @ stands for the ID of its run.
type program struct {
	name  string
	users map[string]string // tables by role
	setUp func(*run)        // may be nil
	round func(*run)
}

// run is a program at a site. Its clients share a node, so a message has arrived when its sender and its receiver have flushed.
type run struct {
	program
	t          *testing.T
	id         string
	random     *rand.Rand
	node       *servers.Node
	others     []*servers.Node
	mqtt       string // the node's address for devices
	firstRound int

	clients map[string]*client
	streams []string
	seen    facts // in the last round
}

type client struct {
	*nats.Conn
	js   nats.JetStreamContext
	subs map[string]*nats.Subscription
}

func newRun(s *site, p program, id string, random *rand.Rand) *run {
	const latestStart = 3 // so some programs have state from before the upgrade, and others begin after it
	r := &run{program: p, t: s.t, id: id, random: random, clients: map[string]*client{}, seen: facts{}}
	r.node = s.nodes[random.IntN(len(s.nodes))]
	r.others = slices.DeleteFunc(slices.Clone(s.nodes), func(n *servers.Node) bool { return n == r.node })
	r.mqtt = s.mqtt[r.node]
	r.firstRound = random.IntN(latestStart + 1)
	for _, role := range slices.Sorted(maps.Keys(p.users)) {
		s.addUser(id+role, r.expand(p.users[role]))
	}
	return r
}

func (r *run) expand(text string) string  { return strings.ReplaceAll(text, "@", r.id) }
func (r *run) abridge(text string) string { return strings.ReplaceAll(text, r.id, "@") }

func (r *run) play(round int) {
	if round == r.firstRound && r.setUp != nil {
		r.setUp(r)
	}
	if round >= r.firstRound {
		r.round(r)
	}
}

func (r *run) note(aspect string, value any) {
	r.seen[fact{r.name, aspect}] = r.abridge(fmt.Sprint(value))
}

// as returns the connection of a role, or that of "admin". It lasts until the next restart.
func (r *run) as(role string) *client {
	if c := r.clients[role]; c != nil {
		return c
	}
	user := role
	if role != "admin" {
		user = r.id + role
	}
	nc, err := nats.Connect(r.node.URL(), nats.UserInfo(user, password), nats.CustomInboxPrefix("_REPLY."+user), nats.Timeout(timeout),
		nats.ErrorHandler(func(*nats.Conn, *nats.Subscription, error) {})) // a refusal shows in the facts
	check(r.t, err)
	js, err := nc.JetStream(nats.MaxWait(timeout))
	check(r.t, err)
	r.clients[role] = &client{Conn: nc, js: js, subs: map[string]*nats.Subscription{}}
	return r.clients[role]
}

func (r *run) disconnect() {
	for _, c := range r.clients {
		c.Close()
	}
	clear(r.clients)
}

// subscription subscribes once for each connection, and returns when every node knows of it. Otherwise a pull request could
// overtake it. A leader of 1.0 then takes the listener on ">" for the client, and the delivery is lost.
func (r *run) subscription(role, subject string) *nats.Subscription {
	c := r.as(role)
	isNew := c.subs[subject] == nil
	if isNew {
		sub, err := c.SubscribeSync(r.expand(subject))
		check(r.t, err)
		c.subs[subject] = sub
	}
	check(r.t, c.FlushTimeout(timeout))
	if isNew {
		for _, n := range r.others {
			r.awaitSubscriptionsAt(n)
		}
	}
	return c.subs[subject]
}

// awaitSubscriptionsAt returns when another node has the subscriptions of the run's node. They travel in order, so it has
// them once its messages reach a later one.
func (r *run) awaitSubscriptionsAt(n *servers.Node) {
	marker, err := r.as("admin").SubscribeSync(nats.NewInbox())
	check(r.t, err)
	sender, err := nats.Connect(n.URL(), nats.UserInfo("admin", password), nats.Timeout(timeout))
	check(r.t, err)
	defer sender.Close()
	wait.Until(r.t, timeout, n.Name+" knows the subscriptions of "+r.node.Name, func() bool {
		check(r.t, sender.Publish(marker.Subject, nil))
		arrived, _, err := marker.Pending()
		check(r.t, err)
		return arrived > 0
	})
	check(r.t, marker.Unsubscribe())
}

// take returns the messages that have arrived since the last call.
func (r *run) take(role, subject string) (messages []*nats.Msg) {
	sub := r.subscription(role, subject)
	count, _, err := sub.Pending()
	check(r.t, err)
	for range count {
		m, err := sub.NextMsg(timeout)
		check(r.t, err)
		messages = append(messages, m)
	}
	return messages
}

func (r *run) send(role string, m *nats.Msg) {
	m.Subject = r.expand(m.Subject)
	m.Reply = r.expand(m.Reply)
	check(r.t, r.as(role).PublishMsg(m))
	check(r.t, r.as(role).FlushTimeout(timeout))
}

func (r *run) addStream(config nats.StreamConfig) {
	_, err := r.as("admin").js.AddStream(&config)
	check(r.t, err)
	r.streams = append(r.streams, config.Name)
}

// addConsumer adds one to the stream that has the name of the run.
func (r *run) addConsumer(role string, config nats.ConsumerConfig) {
	_, err := r.as(role).js.AddConsumer(r.id, &config)
	check(r.t, err)
}

func (r *run) store(subject string, count int) {
	for range count {
		_, err := r.as("admin").js.Publish(r.expand(subject), fmt.Append(nil, r.random.IntN(1000)))
		check(r.t, err)
	}
}

// describe lists the subjects of a stream with their numbers of messages.
func (r *run) describe(stream string) string {
	info, err := r.as("admin").js.StreamInfo(stream, &nats.StreamInfoRequest{SubjectsFilter: ">"})
	check(r.t, err)
	var counts []string
	for _, subject := range slices.Sorted(maps.Keys(info.State.Subjects)) {
		counts = append(counts, fmt.Sprint(r.abridge(subject), "=", info.State.Subjects[subject]))
	}
	return strings.Join(counts, " ")
}
