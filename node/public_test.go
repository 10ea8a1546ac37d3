package node_test

import (
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/nats-io/nats.go/jetstream"
	"github.com/nats-io/stan.go"
	"golang.org/x/crypto/bcrypt"

	"holdfast/test/servers"
	"holdfast/test/servers/inprocess"
	"holdfast/test/servers/mqttclient"
)

const markedTables = `
[[user]]
name = "admin"
password_hash = "HASH"
admin = true

[[user]]
name = "marked-user"
password_hash = "HASH"
publish = ["allowed"]

[stan]
[stan.channels."marked-pattern.>"]
max_msgs = 5

[mqtt]
listen = "LISTEN"

[[mqtt.bridge]]
name = "cloud"
addresses = ["FAR"]
client_id = "marked-bridge-id"
out = ["marked-out/#"]
`

// startMarkedSite returns a node whose users, client IDs and topics begin with "marked", and the address of its bridge's far side.
func startMarkedSite(t *testing.T) (n *inprocess.Node, far string) {
	s, ctx := &jobSite{t: t}, t.Context()
	hash, err := bcrypt.GenerateFromPassword([]byte("pw"), bcrypt.MinCost)
	s.must(err)
	listen, far := servers.Address(t), servers.Address(t)
	tables := strings.NewReplacer("HASH", string(hash), "LISTEN", listen, "FAR", far).Replace(markedTables)
	n = inprocess.Start(t, servers.Cluster{Tables: tables})
	n.Description.Tables += fmt.Sprintf("\n[[user]]\nname = \"marked-newcomer\"\npassword_hash = %q\nadmin = true\n", hash)
	n.Configure()
	s.must(n.Reload())

	nc := s.login(n, "admin")
	js, err := jetstream.New(nc)
	s.must(err)
	labels := map[string]string{"marked-key": "marked-value"}
	stream, err := js.CreateStream(ctx, jetstream.StreamConfig{Name: "S", Subjects: []string{"marked-subject.>"}, Description: "marked-text", Metadata: labels, MaxMsgs: 1})
	s.must(err)
	_, err = stream.CreateConsumer(ctx, jetstream.ConsumerConfig{Durable: "C", FilterSubject: "marked-subject.a", Description: "marked-text", Metadata: labels})
	s.must(err)
	_, err = js.CreateStream(ctx, jetstream.StreamConfig{Name: "COPY", Sources: []*jetstream.StreamSource{{Name: "S", FilterSubject: "marked-subject.b"}}})
	s.must(err)
	_, err = js.Publish(ctx, "marked-subject.a", nil)
	s.must(err)

	sc, err := stan.Connect("test-cluster", "marked-stan-id", stan.NatsConn(nc), stan.ConnectWait(servers.Timeout))
	s.must(err)
	_, err = sc.Subscribe("orders", func(*stan.Msg) {}, stan.DurableName("open"))
	s.must(err)
	closed, err := sc.Subscribe("orders", func(*stan.Msg) {}, stan.DurableName("closed"))
	s.must(err)
	s.must(closed.Close())
	s.must(sc.Publish("orders", nil))
	orders, err := js.Stream(ctx, "orders")
	s.must(err)
	limited := orders.CachedInfo().Config
	limited.MaxMsgs = 1
	_, err = js.UpdateStream(ctx, limited)
	s.must(err)
	s.must(sc.Publish("orders", nil)) // the closed durable loses the first message

	device := mqttclient.Connect(t, listen, mqttclient.Options{ID: "marked-device", User: "marked-user", Password: "pw"})
	device.Publishes(0, "marked-topic/a", "")
	return n, far
}

// askAs reads a page under a name of the host. A name other than localhost is what a web page sends after DNS rebinding.
func askAs(t *testing.T, n *inprocess.Node, host, page string) (code int, body string) {
	t.Helper()
	request, err := http.NewRequestWithContext(t.Context(), http.MethodGet, n.MonitorURL()+page, nil)
	if err != nil {
		t.Fatal(err)
	}
	request.Host = host
	response, err := http.DefaultClient.Do(request) // both readers share connections
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	if err != nil {
		t.Fatal(err)
	}
	return response.StatusCode, string(text)
}

func TestOnlyAnOperatorSeesNamesOnTheMonitor(t *testing.T) {
	t.Parallel()
	n, far := startMarkedSite(t)
	const jsz = "/jsz?accounts=1&streams=1&consumers=1&direct-consumers=1&config=1&raft=1"
	inStatus, inEvents := []string{"marked-device", "marked-topic", "marked-bridge-id", "marked-stan-id", far}, []string{"marked-newcomer", "marked-device"}
	for page, marks := range map[string][]string{
		"/status": inStatus, "/page/live": inStatus, "/events": inEvents, "/page/events": inEvents,
		jsz:                           {"marked-subject", "marked-text", "marked-key"},
		"/streaming/storez":           {"marked-pattern"},
		"/streaming/clientsz":         {"marked-stan-id"},
		"/streaming/channelsz?subs=1": {"marked-stan-id"},
	} {
		awaitProbe(t, func() error {
			_, body := askAs(t, n, "localhost", page)
			for _, mark := range marks {
				if !strings.Contains(body, mark) || strings.Contains(body, "details_hidden") {
					return fmt.Errorf("%s hides %s from the operator:\n%s", page, mark, body)
				}
			}
			return nil
		})
	}

	for page, kept := range map[string][]string{
		"/": nil, "/healthz": {"ok"}, "/page/day": nil, "/page/plot?span=hour": {"points"},
		"/status":             {`"kind": "mqtt_refused"`, `"state": "serving"`, `"mqtt_refused": 1`, "sudo holdfast status"},
		"/page/live":          {`"kind":"mqtt_refused"`, "sudo holdfast status"},
		"/page/streams":       {`"name":"S"`},
		"/events":             {`"kind":"users"`, `"severity":"finding"`, "sudo holdfast events"},
		"/events?merge=false": {`"kind":"users"`},
		"/page/events":        {`"kind":"users"`, "sudo holdfast events"},
		"/metrics":            {`holdfast_stream_messages{account="$G",stream="S"} 1`, `kind="lost_messages",member="",stream="orders"`},
		"/varz":               {`"server_name"`, `"connections"`, `"host"`, `"port"`, `"max_storage"`},
		jsz:                   {`"name": "C"`, `"num_pending": 1`, `"max_msgs": 1`, `"last_seq": 1`, `"stream_seq"`, `"lag"`},

		"/streaming/serverz":                         {`"clients": 1`},
		"/streaming/storez":                          {`"total_msgs": 1`},
		"/streaming/clientsz?subs=1":                 {`"subs_count": 1`},
		"/streaming/channelsz?subs=1":                {`"last_seq": 2`, `"durable_name": "closed"`},
		"/streaming/channelsz?subs=1&channel=orders": {`"pending_count"`},
	} {
		code, body := askAs(t, n, "page.example", page)
		for _, secret := range []string{"marked", far, "_INBOX", "_REPLY", "_STAN"} {
			if at := strings.Index(body, secret); at >= 0 {
				t.Errorf("%s shows %.100q", page, body[max(at-40, 0):])
			}
		}
		for _, text := range kept {
			if !strings.Contains(body, text) {
				t.Errorf("%s lacks %s:\n%.3000s", page, text, body)
			}
		}
		if code != http.StatusOK {
			t.Errorf("%s: %d %s", page, code, body)
		}
	}
	for _, guess := range []string{"marked-stan-id", "absent"} {
		if code, _ := askAs(t, n, "page.example", "/streaming/clientsz?client="+guess); code != http.StatusForbidden {
			t.Errorf("the guess %q gets %d", guess, code)
		}
	}
}
