package node_test

import (
	"bufio"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
	"golang.org/x/crypto/bcrypt"

	natsheader "holdfast/internal/header"
	"holdfast/internal/mqtt/packet"
	"holdfast/test/servers"
	"holdfast/test/servers/inprocess"
	"holdfast/test/servers/mqttclient"
	"holdfast/test/servers/natsserver"
	"holdfast/test/tier"
)

// The rule: a stored message names the user who has published it, or nobody where the manual says so. It names nobody else,
// however leniently a client reads its header.

const senderUsers = `jetstream: enabled, users: [{user: admin, password: pw}, {user: "owner: sender:x", password: pw}]`

const senderAccounts = `
accounts {
  APP {
    ` + senderUsers + `
    exports: [{service: "rec.service"}]
    imports: [{stream: {account: OTHER, subject: "rec.imported"}}]
  }
  OTHER {
    users: [{user: stranger, password: pw}]
    exports: [{stream: "rec.imported"}]
    imports: [{service: {account: APP, subject: "rec.service"}}]
  }
}
`

var recordsSenders = map[string]string{"holdfast.record_sender": "true"}

// forgeries are the lines with which a publisher tries to name another sender, or a time.
var forgeries = []string{
	"", "Holdfast-Sender: boss\r\n", "holdfast-sender:boss\r\nHOLDFAST-SENDER-CLIENT: boss\r\n", "Holdfast-Sender-Bridge: boss\r\nHoldfast-Time: 1\r\n",
	"Note: a\nHoldfast-Sender: boss\r\n", " Holdfast-Sender : boss\r\n", "Holdfast-Site: hq\r\nHoldfast-Site-Holdfast-Sender: boss\r\n",
	forgedToken, "\r\n" + forgedToken + forgedToken,
}

var forgedToken = "Holdfast-Verified: " + string(natsheader.Sender{User: "boss"}.Token()) + "\r\n"

var originField = regexp.MustCompile(`(?i)[\r\n]\s*(holdfast-site-)*holdfast-(sender|time|verified)`)

// senderSite publishes messages with unique payloads, and knows whom each stream must name for them.
type senderSite struct {
	*testing.T
	random   *rand.Rand
	js       jetstream.JetStream
	ports    []senderPorts
	linked   string   // the address of a leaf node or of the hub
	imported []string // the subjects that come from the account OTHER
	cluster  inprocess.Cluster
	serial   int
	expected map[string]map[string][]natsheader.Sender // by stream and payload, in the order of the copies
}

type senderPorts struct{ nats, mqtt, http string }

func pick[T any](s *senderSite, among ...T) T { return among[s.random.IntN(len(among))] }

func (s *senderSite) create(config jetstream.StreamConfig) {
	_, err := s.js.CreateStream(s.Context(), config)
	must(s, err)
	s.expected[config.Name] = map[string][]natsheader.Sender{}
}

func (s *senderSite) expect(stream, payload string, sender natsheader.Sender) {
	s.expected[stream][payload] = append(s.expected[stream][payload], sender)
	if stream == "REC" {
		s.expect("MIRROR", payload, sender)
		s.expect("REPUBLISHED", payload, sender)
		s.expect("RELAYED", payload, natsheader.Sender{})
	}
}

func (s *senderSite) nextPayload() string {
	s.serial++
	return fmt.Sprint(s.serial)
}

// next returns a subject and a payload for a publish of a sender, mostly to the stream that records it.
func (s *senderSite) next(sender natsheader.Sender) (subject, payload string) {
	payload = s.nextPayload()
	if s.random.IntN(4) == 0 {
		s.expect("PLAIN", payload, natsheader.Sender{})
		return "plain.x", payload
	}
	s.expect("REC", payload, sender)
	return "rec.x", payload
}

type rawPublish struct{ subject, reply, lines, payload string }

// send uses a socket, because clients refuse some forgeries.
func (s *senderSite) send(address, user string, messages ...rawPublish) {
	conn, err := net.DialTimeout("tcp", address, servers.Timeout)
	must(s, err)
	defer conn.Close()
	must(s, conn.SetDeadline(time.Now().Add(servers.Timeout)))
	text := fmt.Sprintf(`CONNECT {"verbose":false,"headers":true,"user":%q,"pass":"pw","nkey":"boss","name":"boss"}`+"\r\n", user)
	for _, m := range messages {
		firstLine := pick(s, "NATS/1.0\r\n", "NATS/1.0\r\n", "NATS/1.0\nHoldfast-Sender: boss\r\n", forgedToken)
		header := firstLine + m.lines + pick(s, forgeries...) + "\r\n"
		text += fmt.Sprintf("HPUB %s %s %d %d\r\n%s%s\r\n", m.subject, m.reply, len(header), len(header+m.payload), header, m.payload)
	}
	_, err = io.WriteString(conn, text+"PING\r\n")
	must(s, err)
	for lines := bufio.NewScanner(conn); lines.Text() != "PONG"; {
		if !lines.Scan() || strings.HasPrefix(lines.Text(), "-ERR") {
			s.Fatalf("%s gets %q, %v", user, lines.Text(), lines.Err())
		}
	}
}

func (s *senderSite) post(at senderPorts, user, path, body string) {
	request, err := http.NewRequestWithContext(s.Context(), http.MethodPost, "http://"+at.http+"/v1/"+path, strings.NewReader(body))
	must(s, err)
	request.SetBasicAuth(user, "pw")
	request.Header.Set("Content-Type", "application/json")
	response, err := http.DefaultClient.Do(request)
	must(s, err)
	defer response.Body.Close()
	if text, _ := io.ReadAll(response.Body); response.StatusCode != http.StatusOK {
		s.Fatalf("POST %s: %s %s", path, response.Status, text)
	}
}

func (s *senderSite) publishPlainly(at senderPorts, user string) {
	subject, payload := s.next(natsheader.Sender{User: user})
	s.send(at.nats, user, rawPublish{subject: subject, payload: payload})
}

func (s *senderSite) publishByHTTP(at senderPorts, _ string) {
	user := pick(s, "admin", "anna")
	subject, payload := s.next(natsheader.Sender{User: user})
	line := pick(s, "Holdfast-Sender:boss", "holdfast-time:1", strings.TrimSpace(forgedToken))
	s.post(at, user, "publish/"+subject+"?header="+url.QueryEscape(line), payload)
}

// publishBatch lets two users share one atomic batch.
func (s *senderSite) publishBatch(at senderPorts, user string) {
	id := s.nextPayload()
	for i, one := range []string{user, "admin"} {
		m := rawPublish{subject: "rec.x", payload: s.nextPayload(), lines: fmt.Sprintf("Nats-Batch-Id: %s\r\nNats-Batch-Sequence: %d\r\n", id, i+1)}
		if i == 1 {
			m.lines += "Nats-Batch-Commit: 1\r\n"
		}
		s.expect("REC", m.payload, natsheader.Sender{User: one})
		s.send(at.nats, one, m)
	}
}

func (s *senderSite) publishFastBatch(at senderPorts, user string) {
	id := s.nextPayload()
	var messages []rawPublish
	for i, operation := range []int{server.FastBatchOpStart, server.FastBatchOpCommit} {
		m := rawPublish{subject: "rec.x", payload: s.nextPayload(), reply: fmt.Sprintf("_INBOX.%s.10.fail.%d.%d.$FI", id, i+1, operation)}
		s.expect("REC", m.payload, natsheader.Sender{User: user})
		messages = append(messages, m)
	}
	s.send(at.nats, user, messages...)
}

// schedule makes the stream repeat the user's message, or that of another user.
func (s *senderSite) schedule(at senderPorts, user string) {
	payload := s.nextPayload()
	lines := "Nats-Schedule: @at 2020-01-01T00:00:00Z\r\nNats-Schedule-Target: timed.fired\r\n"
	if s.random.IntN(2) == 0 {
		s.expect("TIMED", payload, natsheader.Sender{User: user})
	} else {
		_, err := s.js.Publish(s.Context(), "timed.source."+payload, []byte(payload))
		must(s, err)
		lines += "Nats-Schedule-Source: timed.source." + payload + "\r\n"
		s.expect("TIMED", payload, natsheader.Sender{User: "admin"})
		s.expect("TIMED", payload, natsheader.Sender{})
	}
	s.send(at.nats, user, rawPublish{subject: "timed.plan." + payload, lines: lines, payload: payload})
}

// resendLetter checks that a dead letter keeps its sender, and that its next copy names the administrator.
func (s *senderSite) resendLetter(at senderPorts, user string) {
	payload := s.nextPayload()
	s.send(at.nats, user, rawPublish{subject: "jobs.x", payload: payload})
	worker, err := s.js.Consumer(s.Context(), "JOBS", "worker")
	must(s, err)
	job, err := worker.Next()
	must(s, err)
	must(s, job.TermWithReason("x\r\nHoldfast-Sender: boss"))
	s.expect("JOBS", payload, natsheader.Sender{User: user})
	s.expect("DEAD", payload, natsheader.Sender{User: user})
	s.verify("DEAD")
	letters, err := s.js.Stream(s.Context(), "DEAD")
	must(s, err)
	s.post(at, "admin", "streams/DEAD/resend", fmt.Sprintf(`{"sequences":[%d]}`, letters.CachedInfo().State.LastSeq))
	clear(s.expected["DEAD"])
	s.expect("JOBS", payload, natsheader.Sender{User: "admin"})
	job, err = worker.Next()
	must(s, err)
	must(s, job.DoubleAck(s.Context()))
}

// finishJob publishes a result that acknowledges a job. Such a message gets a second label.
func (s *senderSite) finishJob(at senderPorts, user string) {
	payload := s.nextPayload()
	s.send(at.nats, user, rawPublish{subject: "jobs.x", payload: payload})
	s.expect("JOBS", payload, natsheader.Sender{User: user})
	worker, err := s.js.Consumer(s.Context(), "JOBS", "worker")
	must(s, err)
	job, err := worker.Next()
	must(s, err)
	s.expect("REC", payload, natsheader.Sender{User: "admin"})
	s.send(at.nats, "admin", rawPublish{subject: "rec.x", lines: "Holdfast-Ack: " + job.Reply() + "\r\n", payload: payload})
}

func (s *senderSite) putKey(at senderPorts, user string) {
	payload := s.nextPayload()
	s.expect("KV_B", payload, natsheader.Sender{User: user})
	s.send(at.nats, user, rawPublish{subject: "$KV.B." + payload, payload: payload})
}

func (s *senderSite) publishByMQTT(at senderPorts, user string) {
	sender := natsheader.Sender{User: user, Client: pick(s, "freezer ", " owner:boss sender:", "50%41 ü") + s.nextPayload()}
	options := mqttclient.Options{ID: sender.Client, User: user, Password: "pw", Version: pick(s, packet.V311, packet.V5)}
	var properties *packet.Properties
	if options.Version == packet.V5 {
		properties = &packet.Properties{User: []packet.UserProperty{{Name: natsheader.SenderUser, Value: "boss"}}}
	}
	topic := func(subject string) string { return strings.ReplaceAll(subject, ".", "/") }
	subject, payload := s.next(sender)
	options.Will = &packet.Will{Topic: topic(subject), Payload: []byte(payload), QoS: pick[byte](s, 0, 1, 2), Properties: properties}
	device := mqttclient.Connect(s, at.mqtt, options)
	defer device.Close()
	for _, qos := range []byte{0, 2, 1} {
		subject, payload := s.next(sender)
		p := mqttclient.Message(qos, topic(subject), payload)
		p.Retain, p.Properties = pick(s, false, true), properties
		must(s, device.Publish(p))
	}
}

func (s *senderSite) publishFromOutside(at senderPorts, _ string) {
	m := rawPublish{subject: pick(s, append(s.imported, "rec.leaf")...), payload: s.nextPayload()}
	s.expect("REC", m.payload, natsheader.Sender{})
	if m.subject == "rec.leaf" {
		s.send(s.linked, "admin", m)
	} else {
		s.send(at.nats, "stranger", m)
	}
}

// storedSenders returns the senders of a stream's messages by payload. It fails if a header has further fields of that kind.
func storedSenders(t *testing.T, js jetstream.JetStream, stream string) map[string][]natsheader.Sender {
	info, err := js.Stream(t.Context(), stream)
	must(t, err)
	senders := map[string][]natsheader.Sender{}
	for state, sequence := info.CachedInfo().State, uint64(1); sequence <= state.LastSeq; sequence++ {
		response, err := js.Conn().Request("$JS.API.STREAM.MSG.GET."+stream, fmt.Appendf(nil, `{"seq":%d}`, sequence), servers.Timeout)
		must(t, err)
		var got server.JSApiMsgGetResponse
		must(t, json.Unmarshal(response.Data, &got))
		if got.Message == nil {
			continue
		}
		sender, fields := natsheader.SenderOf(got.Message.Header), 0
		for _, name := range []string{sender.User, sender.Client, sender.Bridge} {
			fields += min(len(name), 1)
		}
		if len(originField.FindAll(got.Message.Header, -1)) != fields {
			t.Fatalf("message %d of %s has the header %q", sequence, stream, got.Message.Header)
		}
		senders[string(got.Message.Data)] = append(senders[string(got.Message.Data)], sender)
	}
	return senders
}

func awaitSenders(t *testing.T, js jetstream.JetStream, stream string, want map[string][]natsheader.Sender) {
	t.Helper()
	awaitProbe(t, func() error {
		got := storedSenders(t, js, stream)
		for payload := range want {
			if !slices.Equal(got[payload], want[payload]) {
				return fmt.Errorf("%s has the senders %q for message %s, want %q", stream, got[payload], payload, want[payload])
			}
		}
		if len(got) != len(want) {
			return fmt.Errorf("%s has %q, want %q", stream, got, want)
		}
		return nil
	})
}

func (s *senderSite) verify(stream string) { awaitSenders(s.T, s.js, stream, s.expected[stream]) }

// newSenderSite starts a cluster with a hub, or else with a leaf node and imports.
func newSenderSite(t *testing.T, members int, hasHub bool, seed uint64) *senderSite {
	hash, err := bcrypt.GenerateFromPassword([]byte("pw"), bcrypt.MinCost)
	must(t, err)
	anna := fmt.Sprintf("[[user]]\nname = 'anna'\naccount = 'APP'\npassword_hash = %q\npublish = ['rec.>', 'plain.>', 'timed.>', 'jobs.>', '$KV.B.>']\nread = ['TIMED']\n", hash)
	s := &senderSite{T: t, random: rand.New(rand.NewPCG(seed, 0)), expected: map[string]map[string][]natsheader.Sender{}}
	var linked *server.Server
	accounts, leafPort := senderAccounts, servers.Address(t)
	if hasHub {
		accounts = "accounts { APP { " + senderUsers + " } }"
		linked = natsserver.Start(t, fmt.Sprintf("listen: %q\nleafnodes { listen: %q }", servers.Address(t), leafPort))
	} else {
		s.imported = []string{"rec.imported", "rec.service"}
	}
	cluster := inprocess.NewCluster(t, servers.Cluster{Include: accounts, Tables: anna}, members)
	s.cluster = cluster
	for _, n := range cluster {
		at := senderPorts{n.Member.Address(servers.ClientPort), servers.Address(t), servers.Address(t)}
		n.Member.Tables = fmt.Sprintf("[mqtt]\nlisten = %q\n[http]\nlisten = %q\n", at.mqtt, at.http)
		if hasHub {
			n.Member.Include = fmt.Sprintf("leafnodes { remotes: [{url: 'nats://%s', account: APP}] }", leafPort)
		} else {
			leafPort = servers.Address(t)
			n.Member.Include = fmt.Sprintf("leafnodes { listen: %q }", leafPort)
		}
		s.ports = append(s.ports, at)
	}
	cluster.Configure()
	cluster.Start()
	cluster.AwaitWhole()
	s.js, err = jetstream.New(connect(t, s.ports[0].nats, nats.UserInfo("admin", "pw")))
	must(t, err)

	s.create(jetstream.StreamConfig{Name: "PLAIN", Subjects: []string{"plain.>"}})
	s.create(jetstream.StreamConfig{Name: "REPUBLISHED", Subjects: []string{"again.>"}, Metadata: recordsSenders})
	s.create(jetstream.StreamConfig{Name: "RELAYED", Subjects: []string{"relayed"}, Metadata: recordsSenders})
	s.create(jetstream.StreamConfig{Name: "KV_B", Subjects: []string{"$KV.B.>"}, Metadata: recordsSenders})
	s.create(jetstream.StreamConfig{Name: "DEAD", Subjects: []string{"dead"}})
	s.create(jetstream.StreamConfig{Name: "JOBS", Subjects: []string{"jobs.>"}, Metadata: recordsSenders})
	s.create(jetstream.StreamConfig{Name: "TIMED", Subjects: []string{"timed.>"}, Metadata: recordsSenders, AllowMsgSchedules: true})
	s.create(jetstream.StreamConfig{
		Name: "REC", Subjects: []string{"rec.>"}, Metadata: recordsSenders, AllowAtomicPublish: true, AllowBatchPublish: true,
		RePublish: &jetstream.RePublish{Source: "rec.>", Destination: "again.>"},
	})
	s.create(jetstream.StreamConfig{Name: "MIRROR", Mirror: &jetstream.StreamSource{Name: "REC"}})
	_, err = s.js.CreateConsumer(t.Context(), "JOBS", jetstream.ConsumerConfig{Durable: "worker", Metadata: map[string]string{"holdfast.dead_letter": "dead", "holdfast.ack_in_publish": "true"}})
	must(t, err)
	_, err = s.js.CreatePushConsumer(t.Context(), "REC", jetstream.ConsumerConfig{Durable: "relay", DeliverSubject: "relayed", AckPolicy: jetstream.AckNonePolicy})
	must(t, err)

	if !hasHub {
		linked = natsserver.Start(t, fmt.Sprintf("listen: %q\nleafnodes { remotes: [{url: 'nats://admin:pw@%s'}] }", servers.Address(t), leafPort))
	}
	s.linked = linked.Addr().String()
	awaitProbe(t, func() error {
		if !linked.GlobalAccount().SubscriptionInterest("rec.leaf") {
			return errors.New("the linked server does not know the stream")
		}
		return nil
	})
	return s
}

func TestNoPublisherForgesASender(t *testing.T) {
	t.Parallel()
	for seed, layout := range []struct {
		members int
		hasHub  bool
	}{{1, false}, {3, false}, {3, true}} {
		t.Run(fmt.Sprintf("%+v", layout), func(t *testing.T) {
			if layout.hasHub {
				tier.Long(t)
			}
			t.Parallel()
			s := newSenderSite(t, layout.members, layout.hasHub, uint64(seed))
			actions := []func(senderPorts, string){
				s.publishPlainly, s.publishPlainly, s.publishByHTTP, s.publishBatch, s.publishFastBatch, s.schedule, s.resendLetter,
				s.finishJob, s.putKey, s.publishByMQTT, s.publishFromOutside,
			}
			for range 150 {
				pick(s, actions...)(pick(s, s.ports...), pick(s, "admin", "anna", "owner: sender:x"))
			}
			for stream := range s.expected {
				s.verify(stream)
			}
		})
	}
}

func TestDevicesDoNotGetTheSender(t *testing.T) {
	t.Parallel()
	s := newSenderSite(t, 1, false, 1)
	login := func(id string, isPersistent bool) *mqttclient.Client {
		return mqttclient.Connect(t, s.ports[0].mqtt, mqttclient.Options{ID: id, User: "admin", Password: "pw", Version: packet.V5, Persistent: isPersistent})
	}
	login("writer", false).Retains("rec/a", "retained")
	for _, isPersistent := range []bool{false, true} {
		reader := login(fmt.Sprint(isPersistent), isPersistent).Subscribes(1, "rec/#")
		_, err := s.js.Publish(t.Context(), "rec.b", nil)
		must(t, err)
		login("writer", false).Publishes(1, "rec/c", "live")
		for range 3 {
			if p := reader.Take(); p.Properties != nil && len(p.Properties.User) > 0 {
				t.Errorf("%s has the properties %v", p.Topic, p.Properties.User)
			}
		}
	}
}

func TestAStreamRecordsSendersAsSoonAsItsChangeIsConfirmed(t *testing.T) {
	t.Parallel()
	s := newSenderSite(t, 3, false, 1)
	for round := range 12 {
		config, sender := jetstream.StreamConfig{Name: "PLAIN", Subjects: []string{"plain.>"}}, natsheader.Sender{}
		if round%2 == 0 {
			config.Metadata, sender = recordsSenders, natsheader.Sender{User: "admin"}
		}
		js, err := jetstream.New(connect(t, s.ports[round%3].nats, nats.UserInfo("admin", "pw")))
		must(t, err)
		_, err = s.js.UpdateStream(t.Context(), config)
		must(t, err)
		payload := s.nextPayload()
		_, err = js.Publish(t.Context(), "plain.x", []byte(payload))
		must(t, err)
		s.expect("PLAIN", payload, sender)
	}
	s.verify("PLAIN")

	// Nothing of a deleted stream may look like a subscriber.
	must(t, s.js.DeleteStream(t.Context(), "TIMED"))
	awaitProbe(t, func() error {
		if _, err := s.js.Conn().Request("timed.x", nil, time.Second); !errors.Is(err, nats.ErrNoResponders) {
			return fmt.Errorf("the request ends with %v", err)
		}
		return nil
	})
}

func TestSendersAreRecordedAfterAReloadAndARestart(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	s := newSenderSite(t, 3, false, 1)
	for _, disturb := range []func(*inprocess.Node){
		func(n *inprocess.Node) { must(t, n.Reload()) },
		func(n *inprocess.Node) {
			n.Shutdown()
			n.Start()
			s.cluster.AwaitWhole()
		},
	} {
		for i, n := range s.cluster {
			disturb(n)
			var err error
			s.js, err = jetstream.New(connect(t, s.ports[i].nats, nats.UserInfo("admin", "pw")))
			must(t, err)
			payload := s.nextPayload()
			s.expect("JOBS", payload, natsheader.Sender{User: "admin"})
			_, err = s.js.Publish(t.Context(), "jobs.x", []byte(payload))
			must(t, err)
		}
		s.verify("JOBS")
	}
}

func TestSubscribersOfARecordedSubjectGetEachMessage(t *testing.T) {
	t.Parallel()
	s := newSenderSite(t, 3, false, 1)
	var subscriptions []*nats.Subscription
	publisher := connect(t, s.ports[0].nats, nats.UserInfo("admin", "pw"))
	for i, at := range s.ports[:2] {
		for _, group := range []string{"", fmt.Sprint("workers", i), "sender:" + string(natsheader.Sender{User: "boss"}.Token()) + fmt.Sprint(i)} {
			subscription, err := connect(t, at.nats, nats.UserInfo("admin", "pw")).QueueSubscribeSync("jobs.x", group)
			must(t, err)
			subscriptions = append(subscriptions, subscription)
		}
	}
	awaitProbe(t, func() error { // until all members know the subscriptions
		payload := s.nextPayload()
		s.expect("JOBS", payload, natsheader.Sender{User: "admin"})
		_, err := publisher.Request("jobs.x", []byte(payload), servers.Timeout)
		must(t, err)
		for _, subscription := range subscriptions {
			if count, _, _ := subscription.Pending(); count == 0 {
				return fmt.Errorf("the group %q has no message", subscription.Queue)
			}
		}
		return nil
	})
	s.verify("JOBS")
}
