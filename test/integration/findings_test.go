package integration

import (
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"holdfast/test/servers"
)

const quickFindings = "findings_after = \"1s\"\n"

type finding struct {
	Kind, Stream, Consumer, Cause, Remedy string
	Since                                 time.Time
}

func (n *node) findings() ([]finding, error) {
	_, body, err := get(n.monitorURL("/status"))
	if err != nil {
		return nil, err
	}
	var s struct{ Findings []finding }
	err = json.Unmarshal(body, &s)
	return s.Findings, err
}

// awaitFindings waits until a node has exactly these findings, each written as KIND:CONSUMER.
func (n *node) awaitFindings(t *testing.T, want ...string) (found []finding) {
	t.Helper()
	eventually(t, readyLimit, fmt.Sprintf("%s lacks the findings %q", n.name, want), func() (err error) {
		found, err = n.findings()
		var got []string
		for _, f := range found {
			got = append(got, f.Kind+":"+f.Consumer)
		}
		if err == nil && fmt.Sprint(got) != fmt.Sprint(want) {
			return fmt.Errorf("it has %q", got)
		}
		return err
	})
	return found
}

// awaitOutput waits until a command succeeds and prints all these texts.
func awaitOutput(t *testing.T, command []string, texts ...string) (output string) {
	t.Helper()
	eventuallyPrints(t, fmt.Sprintf("holdfast %q does not print %q", command, texts), func() error {
		e := runToEnd(t, nil, command...)
		output = e.output
		for _, text := range texts {
			if e.code != 0 || !strings.Contains(output, text) {
				return fmt.Errorf("exit code %d:\n%s", e.code, output)
			}
		}
		return nil
	})
	return output
}

// awaitMetric waits until a node's metrics have a text, and returns them all.
func (n *node) awaitMetric(t *testing.T, text string) string {
	t.Helper()
	var page []byte
	eventually(t, readyLimit, "the metrics of "+n.name, func() (err error) {
		_, page, err = get(n.monitorURL("/metrics"))
		if err == nil && !strings.Contains(string(page), text) {
			return fmt.Errorf("they lack %s", text)
		}
		return err
	})
	return string(page)
}

// addHarmlessConsumers adds an idle consumer, a paused one with a backlog, one that has worked off a burst, and one
// that keeps up with a full ring.
func addHarmlessConsumers(c *client) {
	ring := c.create(jetstream.StreamConfig{Name: "RING", Subjects: []string{"ring"}, MaxMsgs: 20})
	calm := c.create(jetstream.StreamConfig{Name: "CALM", Subjects: []string{"calm.*"}, MaxAge: time.Hour})
	c.consumer(calm, jetstream.ConsumerConfig{Durable: "idle", FilterSubject: "calm.never"})
	c.consumer(calm, jetstream.ConsumerConfig{Durable: "paused", PauseUntil: new(time.Now().Add(time.Hour))})
	burst := c.consumer(calm, jetstream.ConsumerConfig{Durable: "burst"})
	reader := c.consumer(ring, jetstream.ConsumerConfig{Durable: "reader"})
	for range 4 {
		for range 15 {
			c.mustPublish("ring", "x")
			c.mustPublish("calm.burst", "x")
		}
		c.acknowledge(c.fetch(reader, 15)...)
	}
	c.acknowledge(c.fetch(burst, 60)...)
}

func TestStuckConsumersShowEverywhereUntilTheyRecover(t *testing.T) {
	requireHoldfast(t)
	t.Parallel()
	c := newCluster(t, 3)
	c.stan = "[fleet]\nsite = \"north\"\n"
	for _, n := range c.nodes {
		n.settings = quickFindings
		n.configure(t, c)
		n.start(t)
	}
	leader := c.waitReady(t)
	follower := c.others(leader)[0]
	status, fleet := []string{"status", "--monitor", follower.monitorAddress()}, []string{"fleet", "--server", "nats://" + follower.clientAddress()}
	awaitOutput(t, append(fleet, "--create-stream"), "HOLDFAST_FLEET")
	app := newClient(t, follower)
	addHarmlessConsumers(app)

	jobs := app.create(jetstream.StreamConfig{Name: "JOBS", Subjects: []string{"secret.job"}})
	dead := app.create(jetstream.StreamConfig{Name: "DEAD", Subjects: []string{"secret.dead"}})
	small := app.create(jetstream.StreamConfig{Name: "SMALL", Subjects: []string{"secret.small"}, MaxMsgs: 2})
	add := func(s jetstream.Stream, config jetstream.ConsumerConfig) jetstream.Consumer {
		config.AckWait = time.Hour
		return app.consumer(s, config)
	}
	alone, full := add(jobs, jetstream.ConsumerConfig{Durable: "alone"}), add(jobs, jetstream.ConsumerConfig{Durable: "full", MaxAckPending: 1})
	failing := add(jobs, jetstream.ConsumerConfig{Durable: "failing"})
	picky := add(jobs, jetstream.ConsumerConfig{Durable: "picky", Metadata: map[string]string{"holdfast.dead_letter": "secret.dead"}})
	late := add(small, jetstream.ConsumerConfig{Durable: "late"})
	for range 2 {
		app.mustPublish("secret.job", "secret")
	}
	for range 5 {
		app.mustPublish("secret.small", "secret")
	}
	app.acknowledge(app.fetch(late, 2)...)
	held, poison := app.fetch(full, 1), app.fetch(failing, 2)
	app.acknowledge(poison[1])
	for range 2 {
		do(t, poison[0].Nak())
		poison = app.fetch(failing, 1)
	}
	for _, m := range app.fetch(picky, 2) {
		do(t, m.Term())
	}

	all := []string{"lost_messages:late", "max_ack_pending:full", "no_worker:alone", "redelivering:failing", "dead_letters:picky"}
	for _, f := range follower.awaitFindings(t, all...) {
		check(t, f.Kind+" has begun in this test", time.Since(f.Since).Abs() < time.Hour, true)
	}
	shown := awaitOutput(t, status, "Serving, with 5 findings\nFINDING: ", "has lost 3 unread messages", "has 2 dead letters",
		`consumer "alone" of stream "JOBS" has a backlog of 2 messages and no worker (since `, "→ start a worker")
	shown += awaitOutput(t, fleet, "1 site: 1 warning", `- consumer "full" of stream "JOBS" is stuck at its max_ack_pending of 1`, "- a consumer has dead letters")
	shown += follower.awaitMetric(t, `holdfast_findings{kind="no_worker"} 1`)
	follower.awaitMetric(t, `holdfast_finding_start_timestamp_seconds{account="$G",consumer="full",kind="max_ack_pending",member="",stream="JOBS"}`)
	check(t, "a subject or payload is shown", strings.Contains(shown, "secret"), false)
	code, _, err := get(follower.monitorURL("/healthz"))
	do(t, err)
	check(t, "/healthz", code, http.StatusOK)

	// The findings outlast the leader, and the member shows them again after its restart.
	leader.kill(t)
	follower.awaitFindings(t, all...)
	leader.start(t)
	c.waitReady(t)
	leader.awaitFindings(t, all...)

	app.acknowledge(held[0], poison[0])
	app.acknowledge(append(app.fetch(alone, 2), app.fetch(full, 1)...)...)
	do(t, dead.Purge(app.ctx))
	do(t, small.DeleteConsumer(app.ctx, "late"))
	awaitOutput(t, status, "Serving, with 1 finding", `the removed consumer "late" of stream "SMALL" has lost 3 unread messages`)
	follower.run(t, 0, "losses", "--clear", "--yes")
	for _, n := range c.nodes {
		n.awaitFindings(t)
	}
	awaitOutput(t, status, "Healthy\nlistening: ")
	awaitOutput(t, fleet, "1 site: 1 healthy")
	follower.awaitMetric(t, `holdfast_findings{kind="no_worker"} 0`)
}

// The hub's consumer ends with its connection, so the site must remember what the hub lacks.
func TestASiteSaysThatItsHubWillLoseMessagesInAnOutage(t *testing.T) {
	requireHoldfast(t)
	t.Parallel()
	at := freeAddress(t)
	site, hub := newCluster(t, 1), newCluster(t, 1)
	u := &uplinked{t: t, site: site.nodes[0], hub: hub.nodes[0]}
	site.include, hub.include = servers.SiteInclude(at.Address(servers.ClientPort), ""), servers.HubInclude(at.Address(servers.ClientPort), "")
	site.stan, u.site.settings = "[[stream]]\nname = \"READINGS\"\nsubjects = [\"readings\"]\nmax_msgs = 5000\n", quickFindings
	u.site.configure(t, site)
	u.hub.configure(t, hub)
	u.office, u.sensor = u.start(u.hub), u.start(u.site)
	wantWords(t, u.office.api("STREAM.CREATE.ALL", `{"name":"ALL","sources":[{"name":"READINGS","external":{"api":"$JS.site.API"}}]}`), `"did_create":true`)
	u.publish(10)
	u.awaitCopied(10)

	u.hub.kill(t)
	status := []string{"status", "--monitor", u.site.monitorAddress()}
	awaitOutput(t, status, "0 of 1 connected")
	published := 0
	var found []finding
	eventually(t, readyLimit, "no loss is forecast", func() (err error) {
		u.publish(1)
		published++
		if found, err = u.site.findings(); err == nil && len(found) != 1 {
			return fmt.Errorf("the findings are %v", found)
		}
		return err
	})
	const theCopy = `the copy of stream "READINGS" to "ALL at hub" `
	wantWords(t, found[0].Cause, theCopy+"will lose unread messages to max_msgs")

	// The consumer would end by itself within four minutes.
	u.sensor.api("CONSUMER.DELETE.READINGS."+found[0].Consumer, "")
	wantWords(t, u.sensor.api("CONSUMER.INFO.READINGS."+found[0].Consumer, ""), "consumer not found")
	wantWords(t, u.sensor.api("STREAM.UPDATE.READINGS", `{"name":"READINGS","subjects":["readings"],"max_msgs":1}`), `"max_msgs":1,`)
	awaitOutput(t, status, fmt.Sprintf("%shas lost %d unread messages", theCopy, published-1), "→ check the uplink")
}

func TestALossOutlastsARestartUntilItIsCleared(t *testing.T) {
	requireHoldfast(t)
	t.Parallel()
	c := newCluster(t, 1)
	n := c.nodes[0]
	n.settings = quickFindings
	n.configure(t, c)
	n.start(t)
	c.waitReady(t)
	app := newClient(t, n)
	jobs := app.create(jetstream.StreamConfig{Name: "JOBS", Subjects: []string{"job"}})
	worker := app.consumer(jobs, jetstream.ConsumerConfig{Durable: "worker", MaxDeliver: 2, AckWait: time.Hour})
	for range 4 {
		app.mustPublish("job", "x")
	}
	do(t, app.fetch(worker, 1)[0].Term())
	for range 2 {
		for _, m := range app.fetch(worker, 3) {
			do(t, m.Nak())
		}
	}
	status := []string{"status", "--monitor", n.monitorAddress()}
	const finding = `consumer "worker" of stream "JOBS" has lost 3 unacknowledged messages to max_deliver (sequence 2-4)`
	awaitOutput(t, status, "Serving, with 1 finding", finding)

	n.kill(t)
	n.start(t)
	c.waitReady(t)
	awaitOutput(t, status, "Serving, with 1 finding", finding)
	n.awaitMetric(t, `holdfast_consumer_lost_messages{account="$G",cause="max_deliver",consumer="worker",stream="JOBS"} 3`)
	list := n.run(t, 0, "losses")
	wantWords(t, list, "3 messages to max_deliver, the last at ", "UTC: sequence 2-4", "1 message to term (intended)")
	check(t, "the list denies its losses", strings.Contains(list, "no messages"), false)

	wantWords(t, n.run(t, 0, "losses", "--clear", "--yes"), "the alarm is cleared")
	check(t, "the list after clearing", n.run(t, 0, "losses"), "no messages were declared lost\n")
	awaitOutput(t, status, "Healthy\n")
}
