package cli

import (
	"cmp"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
	"golang.org/x/crypto/bcrypt"

	holdfastjs "holdfast/node/jetstream"
	"holdfast/test/wait"
)

// ackForms has the settings with which a server hands out each form of an ack.
var ackForms = map[string]string{"short": "feature_flags { js_ack_fc_v2: false }\n", "long": "feature_flags { js_ack_fc_v2: true }\n"}

// tablesOf returns the tables of an administrator and of some users with their rights. Each name is also the password.
func tablesOf(rights map[string]string) (text string) {
	table := func(name, keys string) string {
		return fmt.Sprintf("\n[[user]]\nname = %q\npassword_hash = %q\n%s\n", name, sure(bcrypt.GenerateFromPassword([]byte(name), bcrypt.MinCost)), keys)
	}
	for name, keys := range rights {
		text += table(name, keys)
	}
	return text + table("admin", "admin = true")
}

// as returns another connection to a station that has the users of tablesOf.
func (s *station) as(user string) *station {
	other := *s
	return other.connect(nats.UserInfo(user, user), nats.CustomInboxPrefix("_REPLY."+user), nats.ErrorHandler(func(*nats.Conn, *nats.Subscription, error) {}))
}

// startLeafWithUsers starts the leaf node north, and waits until it has the subscriptions that its hub has made.
func startLeafWithUsers(t *testing.T, hub *station, leafs, settings string, rights map[string]string) *station {
	sure(hub.js.Conn().Subscribe("marker", func(m *nats.Msg) { m.Respond([]byte("linked")) }))
	settings += fmt.Sprintf("jetstream { domain: north }\nleafnodes { remotes: [{url: 'nats://%s'}] }", leafs)
	leaf := startStation(t, "cluster.name = 'north'"+tablesOf(rights), settings).as("admin")
	awaitText(t, leaf.response("marker"), "linked")
	return leaf
}

// ackFirstJob acknowledges the first message of a consumer of JOBS in a domain, in both forms and with each effect.
// The timestamp 0 fits every message.
func (s *station) ackFirstJob(domain, consumer string) {
	nc := s.js.Conn()
	for _, scope := range []string{"", holdfastjs.ReplyScope(domain, server.DEFAULT_GLOBAL_ACCOUNT) + "."} {
		for _, body := range []string{"", "+TERM", "+NXT"} {
			s.must(nc.PublishRequest("$JS.ACK."+scope+"JOBS."+consumer+".1.1.1.0.0", nc.NewInbox(), []byte(body)))
		}
	}
	s.must(nc.Flush())
}

// in returns the station with the API of another domain.
func (s *station) in(domain string) *station {
	other := *s
	other.js = sure(jetstream.NewWithDomain(s.js.Conn(), domain, jetstream.WithDefaultTimeout(generous)))
	return &other
}

// firstJobIsOpen finishes a later job before it looks. A consumer takes its acks in order, so it has then seen all earlier ones.
func (s *station) firstJobIsOpen() bool {
	s.must(s.nextJob().DoubleAck(s.t.Context()))
	return sure(s.js.Consumer(s.t.Context(), "JOBS", "worker")).CachedInfo().AckFloor.Stream == 0
}

// withEachHubAndForm runs a test with each kind of hub, for both forms of acks. The flag is for the other servers.
func withEachHubAndForm(t *testing.T, test func(t *testing.T, hub *station, leafs, flag string)) {
	for form, flag := range ackForms {
		t.Run(form, func(t *testing.T) {
			t.Parallel()
			withEachHub(t, func(t *testing.T, startHub func(string) *station) {
				leafs := stationAddress(t)
				test(t, startHub(flag+fmt.Sprintf("jetstream { domain: hub }\nleafnodes { listen: %q }", leafs)).connect(), leafs, flag)
			})
		})
	}
}

func TestAUserAtALeafCannotAckTheJobsOfItsHub(t *testing.T) {
	t.Parallel()
	withEachHubAndForm(t, func(t *testing.T, hub *station, leafs, flag string) {
		rights := map[string]string{
			"reader":    "read = ['JOBS']",
			"worker":    "consume = ['JOBS/worker']\nsubscribe = ['news.>']",
			"monitor":   "read = ['JOBS']\npublish = ['$JS.hub.API.CONSUMER.INFO.>', '$JS.north.API.>']",
			"neighbour": "consume = ['JOBS/worker']\npublish = ['$JS.hub.API.CONSUMER.MSG.NEXT.JOBS.other']",
			"app":       "read = ['*']\nconsume = ['*/*']\nwrite_buckets = ['*']\npublish = ['>']\nsubscribe = ['>']",
		}
		hub.addJobs("hub", 20)
		leaf := startLeafWithUsers(t, hub, leafs, flag, rights)
		leaf.in("hub").nextJob() // a delivery to the administrator gives the others no right
		for name := range rights {
			leaf.as(name).ackFirstJob("hub", "worker")
		}
		equal(t, "the hub's job is open", leaf.in("hub").firstJobIsOpen(), true)

		leaf.addJobs("north", 2)
		leaf.must(leaf.as("worker").nextJob().DoubleAck(t.Context()))
		leaf.as("worker").ackFirstJob("hub", "worker")
		equal(t, "the hub's job is open, beside a consumer of that name", leaf.in("hub").firstJobIsOpen(), true)
		equal(t, "the first job of the leaf", sure(leaf.js.Consumer(t.Context(), "JOBS", "worker")).CachedInfo().AckFloor.Stream, 1)
	})
}

func TestAUserOrALinkOfAHubCannotAckTheJobsOfALeaf(t *testing.T) {
	t.Parallel()
	leafs := stationAddress(t)
	hub := startStation(t, tablesOf(map[string]string{
		"reader": "read = ['JOBS']",
		"south":  "read = ['JOBS']\npublish = ['marker', '$JS.north.API.CONSUMER.CREATE.JOBS.>', '$JS.north.API.CONSUMER.CREATE.JOBS']\nsubscribe = ['$JS.M.>', '$JSC.R.>']",
	}), fmt.Sprintf("jetstream { domain: hub }\nleafnodes { listen: %q }", leafs)).as("admin")
	const settings = "jetstream { domain: %s }\nleafnodes { remotes: [{url: 'nats://%s:%[2]s@%s'}] }"
	north := startNATSStation(t, fmt.Sprintf(settings, "north", "admin", leafs)).connect()
	south := startNATSStation(t, fmt.Sprintf(settings, "south", "south", leafs)).connect(nats.CustomInboxPrefix("_REPLY.south"))
	north.addJobs("north", 10)
	north.nextJob()
	sure(north.js.Conn().Subscribe("marker", func(m *nats.Msg) { m.Respond([]byte("linked")) }))
	awaitText(t, south.response("marker"), "linked")

	hub.as("reader").ackFirstJob("north", "worker")
	south.ackFirstJob("north", "worker")
	awaitText(t, south.response("marker"), "linked")
	equal(t, "the leaf's job is open", hub.in("north").firstJobIsOpen(), true)

	// A mirror of this size needs flow control, which the link may send because of read.
	north.publish("north", strings.Repeat("x", 500_000), 20)
	south.create(jetstream.StreamConfig{Name: "COPY", Mirror: &jetstream.StreamSource{
		Name: "JOBS", External: &jetstream.ExternalStream{APIPrefix: "$JS.north.API"},
	}})
	wait.Until(t, generous, "the mirror has all messages", func() bool { return south.stream("COPY").CachedInfo().State.Msgs == 30 })
}

func TestAUserAcksTheJobsOfAHubIfItsTableNamesThem(t *testing.T) {
	t.Parallel()
	withEachHubAndForm(t, func(t *testing.T, hub *station, leafs, flag string) {
		rights := map[string]string{
			"puller": "consume = ['JOBS/worker']\npublish = ['$JS.hub.API.CONSUMER.MSG.NEXT.JOBS.worker']",
			"anyone": "read = ['JOBS']\npublish = ['$JS.*.API.CONSUMER.>']",
			"lister": "publish = ['$JS.ACK.JOBS.worker.>', '$JS.ACK.hub.*.JOBS.worker.>']",
		}
		hub.addJobs("hub", len(rights))
		leaf := startLeafWithUsers(t, hub, leafs, flag, rights)
		for name := range rights {
			// The leaf has not seen this delivery, as when a worker has come from another member.
			sure(leaf.as(name).js.Conn().Request(hub.nextJob().Reply(), nil, generous))
		}
		equal(t, "the open jobs of the hub", sure(hub.js.Consumer(t.Context(), "JOBS", "worker")).CachedInfo().NumAckPending, 0)
	})
}

func TestAUserAcksWhatAHubDeliversToIt(t *testing.T) {
	t.Parallel()
	withEachHubAndForm(t, func(t *testing.T, hub *station, leafs, flag string) {
		hub.addJobs("hub.a@b", 2)
		sure(hub.js.CreatePushConsumer(t.Context(), "JOBS", jetstream.ConsumerConfig{Durable: "push@north", DeliverSubject: "to.north", AckWait: 10 * generous}))
		leaf := startLeafWithUsers(t, hub, leafs, flag+`mappings { "next": "$JS.hub.API.CONSUMER.MSG.NEXT.JOBS.worker" }`+"\n", map[string]string{
			"subscriber": "consume = ['JOBS/push@north']\nsubscribe = ['to.*']",
			"stranger":   "consume = ['JOBS/push@north']\nsubscribe = ['to.south']",
			"puller":     "consume = ['JOBS/worker']\npublish = ['next', '$JS.hub.>']",
		})
		subscriber := leaf.as("subscriber").js.Conn()
		jobs := sure(subscriber.SubscribeSync("to.north"))
		first, second := sure(jobs.NextMsg(generous)), sure(jobs.NextMsg(generous))
		open := func() int {
			return sure(hub.js.PushConsumer(t.Context(), "JOBS", "push@north")).CachedInfo().NumAckPending
		}
		leaf.as("stranger").ackFirstJob("hub", "push@north")
		sure(subscriber.Request(second.Reply, nil, generous))
		equal(t, "the open jobs after the stranger's ack", open(), 1)
		sure(subscriber.Request(first.Reply, nil, generous))
		equal(t, "the open jobs", open(), 0)

		puller := leaf.as("puller").js.Conn()
		inbox := sure(puller.SubscribeSync(puller.NewInbox()))
		leaf.must(puller.PublishRequest("next", inbox.Subject, nil))
		sure(puller.Request(sure(inbox.NextMsg(generous)).Reply, nil, generous))
	})
}

func TestAUserResumesAStalledConsumerOfAHubAfterARestartOfItsLeaf(t *testing.T) {
	t.Parallel()
	withEachHubAndForm(t, func(t *testing.T, hub *station, leafs, flag string) {
		const count = 20
		hub.create(jetstream.StreamConfig{Name: "LARGE"})
		hub.publish("LARGE", strings.Repeat("x", 500_000), count)
		sure(hub.js.CreatePushConsumer(t.Context(), "LARGE", jetstream.ConsumerConfig{
			Durable: "push", DeliverSubject: "to.north", AckPolicy: jetstream.AckNonePolicy, FlowControl: true, IdleHeartbeat: 500 * time.Millisecond,
		}))
		leaf := startLeafWithUsers(t, hub, leafs, flag, map[string]string{"subscriber": "consume = ['LARGE/push']\nsubscribe = ['to.north']"})
		sure(hub.js.Conn().Subscribe("to.north", func(*nats.Msg) {})) // it keeps the consumer active during the restart
		messages := sure(leaf.as("subscriber").js.Conn().SubscribeSync("to.north"))
		for sure(messages.NextMsg(generous)).Header.Get(server.JSConsumerStalled) == "" {
		}
		leaf.node.Kill()
		leaf.start()

		nc := leaf.as("subscriber").js.Conn()
		sure(nc.Subscribe("to.north", func(m *nats.Msg) {
			if request := cmp.Or(m.Header.Get(server.JSConsumerStalled), m.Reply); len(m.Data) == 0 && request != "" {
				nc.Publish(request, nil)
			}
		}))
		wait.Until(t, generous, "the consumer has delivered all messages", func() bool {
			return sure(hub.js.PushConsumer(t.Context(), "LARGE", "push")).CachedInfo().Delivered.Stream == count
		})
	})
}

func TestTheLogNamesTheRemedyForARefusedAck(t *testing.T) {
	t.Parallel()
	withEachHubAndForm(t, func(t *testing.T, hub *station, leafs, flag string) {
		hub.addJobs("hub", 1)
		job := hub.nextJob()
		leaf := startLeafWithUsers(t, hub, leafs, flag, map[string]string{"worker": "consume = ['JOBS/worker']"})
		leaf.create(jetstream.StreamConfig{Name: "OTHER"})
		sure(leaf.js.CreateConsumer(t.Context(), "OTHER", jetstream.ConsumerConfig{Durable: "other"}))
		worker := leaf.as("worker").js.Conn()
		leaf.must(worker.Publish(job.Reply(), nil))
		leaf.must(worker.Flush())
		remedy := "$JS.ACK.hub.*.JOBS.worker.>"
		if flag == ackForms["short"] {
			remedy = "$JS.ACK.JOBS.worker.>"
		}
		equal(t, "the lines with the remedy", leaf.node.Log.Count(remedy), 1)
	})
}

func TestTheLogIsSilentOnAShortAckForTheOwnCluster(t *testing.T) {
	t.Parallel()
	leafs, flag := stationAddress(t), ackForms["short"]
	hub := startNATSStation(t, flag+fmt.Sprintf("jetstream { domain: hub }\nleafnodes { listen: %q }", leafs)).connect()
	hub.addJobs("hub", 1)
	leaf := startLeafWithUsers(t, hub, leafs, flag, map[string]string{"worker": "consume = ['JOBS/worker']"})
	leaf.addJobs("north", 1)
	leaf.must(leaf.as("worker").nextJob().DoubleAck(t.Context()))
	equal(t, "the refusals", leaf.node.Log.Count("refused an ack"), 0)
}
