package httpapi_test

import (
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"
	"testing"

	"github.com/nats-io/jwt/v2"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
	"github.com/nats-io/nkeys"

	"holdfast/internal/mqtt/packet"
	"holdfast/node/status/collect/clients"
	"holdfast/node/status/collect/topics"
	"holdfast/test/servers"
	"holdfast/test/servers/inprocess"
	"holdfast/test/servers/mqttclient"
	"holdfast/test/wait"
)

const deviceAccounts = `accounts {
  PLANT { jetstream: enabled, users: [
    {user: admin, password: p}
    {user: sensor, password: p, permissions: {subscribe: {allow: ["_INBOX.>", "plant.>", "many.*"], deny: ["plant.secret.>", "many.00001"]}}}
  ]}
  SHOP { jetstream: enabled, users: [{user: shop, password: p}] }
}
`

// device connects an MQTT client.
func device(t *testing.T, address, user, id string, persistent bool) *mqttclient.Client {
	return mqttclient.Connect(t, address, mqttclient.Options{Version: packet.V5, User: user, Password: "p", ID: id, Persistent: persistent})
}

// clientLines describes all clients, in pages of two.
func (c caller) clientLines(query string) (lines string, byName map[string]string) {
	c.t.Helper()
	byName = map[string]string{}
	for page := (clients.Page{Next: "0"}); page.Next != ""; {
		page = get[clients.Page](c, "/v1/clients?limit=2&after="+page.Next+query)
		for _, one := range page.Items {
			byName[one.Name] = one.ID
			lines += fmt.Sprintf("%s %s %s: %d", one.Protocol, one.Name, one.User, one.ConnectionCount)
			if one.Session != nil {
				lines += fmt.Sprintf(", %d queued", one.Session.Queue.Messages)
			}
			if one.LastEnded != nil {
				lines += fmt.Sprintf(", at %s %s", one.LastEnded.Member, one.LastEnded.Reason)
			}
			lines += "\n"
		}
	}
	return lines, byName
}

func (c caller) awaitClients(want string) (byName map[string]string) {
	c.t.Helper()
	wait.For(c.t, timeout, "the clients", func() error {
		var got string
		if got, byName = c.clientLines(""); got != want {
			return fmt.Errorf("got\n%swant\n%s", got, want)
		}
		return nil
	})
	return byName
}

func TestOneMemberShowsAndDisconnectsTheClientsOfAll(t *testing.T) {
	t.Parallel()
	cluster := inprocess.NewCluster(t, servers.Cluster{Include: deviceAccounts}, 3)
	var mqtt []string
	for i, n := range cluster {
		mqtt = append(mqtt, servers.Address(t))
		n.Member.Include = fmt.Sprintf("mqtt { listen: %q }\n", mqtt[i])
	}
	cluster[0].Member.Settings = listens
	cluster.Configure()
	cluster.Start()
	r := &rig{cluster[0], t}
	admin, sensor, shop := r.as("admin"), r.as("sensor"), r.as("shop")

	device(t, mqtt[1], "admin", "laptop", true).Subscribes(1, "plant/+").Leaves()
	valve := device(t, mqtt[2], "sensor", "valve/1", false).Subscribes(0, "plant/valve/#")
	valve.Publishes(1, "plant/a", "21")
	valve.Publishes(0, "plant/valve/state", "open")
	valve.Gets("plant/valve/state open")
	device(t, mqtt[2], "shop", "till", true)
	var workers []client
	for _, n := range cluster[1:] {
		workers = append(workers, (&rig{n, t}).connect("admin", nats.Name("worker"), nats.NoReconnect()))
	}
	_, err := workers[0].Conn().SubscribeSync("jobs.>")
	must(t, err)
	must(t, workers[0].Conn().Flush())

	const laptopLine = "mqtt laptop admin: 0, 1 queued, at n2 the client has disconnected\n"
	ids := admin.awaitClients(laptopLine + "mqtt valve/1 sensor: 1\nnats worker admin: 2\n")
	sensor.awaitClients("mqtt valve/1 sensor: 1\n")
	till := shop.awaitClients("mqtt till shop: 1, 0 queued\n")["till"]
	found, _ := admin.clientLines("&match=LAP")
	equal(t, "the match", found, laptopLine)
	contains(t, admin.expect(http.StatusOK, "GET /v1/clients/"+ids["worker"], "").body, `"filter":"jobs.\u003e"`)
	contains(t, sensor.expect(http.StatusOK, "GET /v1/clients/"+ids["valve/1"], "").body, `"filter":"plant/valve/#"`)

	sensor.expect(http.StatusNotFound, "GET /v1/clients/"+ids["laptop"], "")
	sensor.expect(http.StatusForbidden, "POST /v1/clients/"+ids["valve/1"]+"/disconnect", "")
	sensor.expect(http.StatusForbidden, "DELETE /v1/clients/"+ids["laptop"]+"/session", "")
	admin.expect(http.StatusNotFound, "GET /v1/clients/not-an-id", "")
	admin.expect(http.StatusConflict, "POST /v1/clients/"+till+"/disconnect", "")
	admin.expect(http.StatusNotFound, "DELETE /v1/clients/"+till+"/session", "")

	metrics, err := http.Get(cluster[2].MonitorURL() + "/metrics")
	must(t, err)
	defer metrics.Body.Close()
	page, _ := io.ReadAll(metrics.Body)
	for _, line := range []string{"connections 2", "publishes_total 2", "deliveries_total 1", "sessions 2", "queued_messages 1"} {
		contains(t, string(page), "holdfast_mqtt_"+line+"\n")
	}

	admin.expect(http.StatusOK, "POST /v1/clients/"+ids["valve/1"]+"/disconnect", "")
	equal[error](t, "the end of the connection", valve.Ends(), mqttclient.Refusal{Reason: packet.AdministrativeAction})
	contains(t, admin.expect(http.StatusOK, "POST /v1/clients/"+ids["worker"]+"/disconnect", "").body, `"closed":2`)
	wait.Until(t, timeout, "the end of the workers", func() bool { return workers[0].Conn().IsClosed() && workers[1].Conn().IsClosed() })
	admin.expect(http.StatusOK, "DELETE /v1/clients/"+ids["laptop"]+"/session", "")
	found, _ = admin.clientLines("&match=mqtt")
	equal(t, "the rest", found, "mqtt laptop admin: 0, at n2 the client has disconnected\n"+
		"mqtt valve/1 sensor: 0, at n3 an administrator has disconnected the client\n")

	cluster[2].Kill()
	wait.Until(t, timeout, "the loss of n3", func() bool { return !r.Status().Members[2].Connected })
	equal(t, "the missing members", fmt.Sprint(get[clients.Page](admin, "/v1/clients").Missing), "[n3]")
	admin.expect(http.StatusGatewayTimeout, "POST /v1/clients/"+ids["worker"]+"/disconnect", "")
}

func TestAUserOfAnAuthCalloutDoesNotSeeTheClientsOfTheNameThatItTypes(t *testing.T) {
	t.Parallel()
	issuer, err := nkeys.CreateAccount()
	must(t, err)
	key, err := issuer.PublicKey()
	must(t, err)
	r := start(t, listens, fmt.Sprintf(`accounts { AUTH { users: [{user: auth, password: p}] }, PLANT { jetstream: enabled } }
authorization { timeout: 20, auth_callout { issuer: %s, account: AUTH, auth_users: [auth] } }`, key))
	// This service takes the password as a token, and ignores the name.
	service := r.connect("auth").Conn()
	_, err = service.Subscribe("$SYS.REQ.USER.AUTH", func(m *nats.Msg) {
		request, _ := jwt.DecodeAuthorizationRequestClaims(string(m.Data)) // after an error here, the login fails
		user, response := jwt.NewUserClaims(request.UserNkey), jwt.NewAuthorizationResponseClaims(request.UserNkey)
		user.Name = map[string]string{"p": "boss", "other": "guest"}[request.ConnectOptions.Password]
		user.Audience = "PLANT"
		response.Audience = request.Server.ID
		response.Jwt, _ = user.Encode(issuer)
		signed, _ := response.Encode(issuer)
		_ = m.Respond([]byte(signed))
	})
	must(t, err)
	must(t, service.Flush())
	r.connect("boss", nats.Name("office"))

	guest := r.as("boss").with("other")
	contains(t, guest.expect(http.StatusForbidden, "GET /v1/clients", "").body, "administrator")
	guest.expect(http.StatusForbidden, "GET /v1/topics", "")
}

func TestTheNamesOfAFailedLoginAreShortened(t *testing.T) {
	t.Parallel()
	address := servers.Address(t)
	r := start(t, listens+admin, fmt.Sprintf("mqtt { listen: %q }\n", address))
	_, err := mqttclient.Dial(address, mqttclient.Options{ID: strings.Repeat("i", 40_000), User: strings.Repeat("u", 40_000), Password: "wrong"})
	if err == nil {
		t.Fatal("the login is accepted")
	}
	var body string
	wait.Until(t, timeout, "the failed login", func() bool {
		body = r.as("admin").expect(http.StatusOK, "GET /v1/clients", "").body
		return strings.Contains(body, "authentication")
	})
	if len(body) > 4000 {
		t.Errorf("the list of one client has %d bytes", len(body))
	}
}

// level describes a level of the tree, in pages of two.
func (c caller) level(prefix, query string) string {
	c.t.Helper()
	var rows []string
	for after := ""; ; {
		page := get[topics.Page](c, "/v1/topics?limit=2&"+url.Values{"prefix": {prefix}, "after": {after}}.Encode()+query)
		for _, row := range page.Items {
			text := fmt.Sprintf("%s(%d)", row.Topic, row.Below)
			if row.Retained != nil {
				text += "=" + string(row.Retained.Data)
			}
			rows = append(rows, text)
		}
		if after = page.Next; after == "" {
			return strings.Join(rows, " ")
		}
	}
}

func startWithMQTT(t testing.TB) (r *rig, address string) {
	address = servers.Address(t)
	return start(t, listens, deviceAccounts+fmt.Sprintf("mqtt { listen: %q }\n", address)), address
}

func retainMany(t testing.TB, address string, count int) {
	c := mqttclient.Connect(t, address, mqttclient.Options{User: "admin", Password: "p"})
	for i := range count - 1 {
		must(t, c.Publish(mqttclient.Retained(0, fmt.Sprintf("many/%05d", i), "x")))
	}
	c.Retains("many/last", "x")
}

func TestTheTreeHasTheTopicsThatAUserMayReceive(t *testing.T) {
	t.Parallel()
	r, address := startWithMQTT(t)
	admin, sensor := r.as("admin"), r.as("sensor")
	equal(t, "without a device", admin.level("", ""), "")
	c := device(t, address, "admin", "", false)
	for _, topic := range []string{"plant", "plant/Living room", "plant/v1.2/a", "plant/v1.2", "plant/secret/key", "plant//x", "/rooted", "$own/x", "office/a"} {
		c.Retains(topic, "on")
	}
	retainMany(t, address, 5000) // more than one turn of the loop

	equal(t, "the root", admin.level("", ""), "$own(1) (1) many(5000) office(1) plant(5)=on")
	equal(t, "a level", admin.level("plant/", ""), "plant/(1) plant/Living room(0)=on plant/secret(1) plant/v1.2(1)=on")
	equal(t, "below empty levels", admin.level("/", "")+" "+admin.level("plant//", "&preview=1"), "/rooted(0)=on plant//x(0)=o")
	equal(t, "a match", admin.level("plant/", "&match=G+R"), "plant/Living room(0)=on")
	equal(t, "a wide level", sensor.level("many/", "&match=0000"), "many/00000(0)=x many/00002(0)=x many/00003(0)=x many/00004(0)=x "+
		"many/00005(0)=x many/00006(0)=x many/00007(0)=x many/00008(0)=x many/00009(0)=x")
	equal(t, "the root of a sensor", sensor.level("", ""), "many(4999) plant(4)")
	equal(t, "a level of a sensor", sensor.level("plant/", ""), "plant/(1) plant/Living room(0)=on plant/v1.2(1)=on")
	equal(t, "a denied level", sensor.level("plant/secret/", ""), "")
	equal(t, "another account", r.as("shop").level("", ""), "")

	equal(t, "a value", string(get[topics.Value](sensor, "/v1/retained?topic=plant/v1.2").Data), "on")
	sensor.expect(http.StatusNotFound, "GET /v1/retained?topic=plant/secret/key", "")
	admin.expect(http.StatusBadRequest, "GET /v1/retained?topic=plant/%23", "")
	admin.expect(http.StatusBadRequest, "GET /v1/topics?prefix=plant", "")
}

func TestOnlyAnAdministratorClearsARetainedMessage(t *testing.T) {
	t.Parallel()
	r, address := startWithMQTT(t)
	device(t, address, "admin", "", false).Retains("plant/a", "on")
	const request = "DELETE /v1/retained?topic=plant/a"
	r.as("sensor").expect(http.StatusForbidden, request, "")
	r.as("shop").expect(http.StatusNotFound, request, "")
	r.as("admin").expect(http.StatusOK, request, "")
	r.as("admin").expect(http.StatusNotFound, request, "")
	r.as("admin").expect(http.StatusBadRequest, "DELETE /v1/retained?topic=plant/%23", "")
}

func BenchmarkAPageOfTopics(b *testing.B) {
	for _, topics := range []int{10_000, 100_000} {
		r, address := startWithMQTT(b)
		retainMany(b, address, topics)
		for _, user := range []string{"admin", "sensor"} {
			for name, prefix := range map[string]string{"root": "", "wide": "many/"} {
				b.Run(fmt.Sprint(user, "/", name, "/", topics), func(b *testing.B) {
					c := r.as(user)
					for b.Loop() {
						c.expect(http.StatusOK, "GET /v1/topics?prefix="+prefix, "")
					}
				})
			}
		}
	}
}

func TestTheListOfStreamsHasRatesAndTheBacklogsThatAUserMaySee(t *testing.T) {
	t.Parallel()
	r := start(t, "findings_after = '1s'\n"+listens+admin+user("worker", "consume = ['JOBS/few']"), "")
	c := r.connect("admin")
	c.stream("JOBS", "jobs.*")
	c.consumer("JOBS", jetstream.ConsumerConfig{Durable: "all"})
	c.consumer("JOBS", jetstream.ConsumerConfig{Durable: "few", FilterSubject: "jobs.b"})
	type activity struct {
		Rate    *float64
		Backlog struct {
			Consumer string
			Messages int
		}
	}
	first := func(user string) activity {
		return get[struct{ Items []activity }](r.as(user), "/v1/streams?activity=true").Items[0]
	}
	wait.Until(t, timeout, "a measured rate", func() bool { return first("admin").Rate != nil })
	equal(t, "the rate of an idle stream", *first("admin").Rate, 0)
	c.fill("jobs.a", "jobs.a", "jobs.b")
	wait.Until(t, timeout, "a rate", func() bool { return *first("admin").Rate > 0 })
	equal(t, "the backlogs", fmt.Sprint(first("admin").Backlog, first("worker").Backlog), "{all 3} {few 1}")
}
