package regression

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/nats-io/nats.go"
)

const week = 7 * 24 * time.Hour

func programs() (all []program) {
	for _, filter := range []string{">", "@.>"} {
		all = append(all, listener(filter))
	}
	for _, inbox := range []string{"_INBOX", "_REPLY.admin", "_INBOX_own"} {
		all = append(all, router(inbox))
	}
	for _, retention := range []nats.RetentionPolicy{nats.LimitsPolicy, nats.InterestPolicy} {
		all = append(all, relay(retention, false), relay(retention, true))
	}
	const explicit = nats.AckExplicitPolicy
	for _, kind := range []workerKind{
		{"durable", nats.ConsumerConfig{Durable: "w", AckPolicy: explicit}},
		{"cumulative", nats.ConsumerConfig{Durable: "w", AckPolicy: nats.AckAllPolicy}},
		{"push", nats.ConsumerConfig{Durable: "w", AckPolicy: explicit, DeliverSubject: workerInbox}},
		{"named", nats.ConsumerConfig{Name: "w", AckPolicy: explicit, InactiveThreshold: week}},
		{"unacknowledging", nats.ConsumerConfig{Name: "w", AckPolicy: nats.AckNonePolicy, InactiveThreshold: week}},
	} {
		all = append(all, steadyWorker(kind), absentWorker(kind))
	}
	all = append(all, failingWorker(), roller("allow_rollup_hdrs"), roller("allow_msg_schedules"), bucketUsers(), auditor())
	return append(all, sensor(0), sensor(1), sensor(2), sleepingDevice(), failingDevice())
}

// listener has a user with a wide subscription, beside a client and its service.
func listener(filter string) program {
	users := map[string]string{
		"listener": fmt.Sprintf("subscribe = [%q]\nread = [\"*\"]", filter),
		"client":   "publish = [\"@.ask\"]\nread = [\"@\"]",
		"service":  `subscribe = ["@.ask"]`,
	}
	return program{name: "listener on " + filter, users: users, round: func(r *run) {
		r.take("listener", filter)
		r.take("service", "@.ask")
		r.take("client", "_REPLY.@client.1")
		r.send("client", &nats.Msg{Subject: "@.ask", Reply: "_REPLY.@client.1"})
		r.send("client", &nats.Msg{Subject: "$JS.API.STREAM.INFO.@"})
		for _, m := range r.take("service", "@.ask") {
			r.send("service", &nats.Msg{Subject: m.Reply})
		}
		r.note("responses", len(r.take("client", "_REPLY.@client.1")))
		var heard []string
		for _, m := range r.take("listener", filter) {
			if slices.Contains([]string{"@.ask", "_REPLY.@client.1", "$JS.API.STREAM.INFO.@"}, r.abridge(m.Subject)) {
				heard = append(heard, m.Subject)
			}
		}
		r.note("heard", strings.Join(heard, " "))
	}}
}

// router passes a request on with its reply subject and its header. It also tries a reply subject of its own choice.
func router(inbox string) program {
	users := map[string]string{"router": "subscribe = [\"@.get\"]\npublish = [\"@.eu\"]"}
	return program{name: "router for " + inbox, users: users, round: func(r *run) {
		r.take("router", "@.get")
		r.take("admin", "@.eu")
		r.send("admin", &nats.Msg{Subject: "@.get", Reply: inbox + ".1", Header: nats.Header{"Nats-Scheduler": {"timer"}}})
		for _, m := range r.take("router", "@.get") {
			r.send("router", &nats.Msg{Subject: "@.eu", Reply: m.Reply, Header: m.Header})
		}
		r.send("router", &nats.Msg{Subject: "@.eu", Reply: "chosen"})
		passed := r.take("admin", "@.eu")
		r.note("requests", len(passed))
		if len(passed) == 2 {
			r.note("passed reply", passed[0].Reply)
			r.note("passed header", passed[0].Header.Get("Nats-Scheduler"))
			r.note("chosen reply", passed[1].Reply)
		}
	}}
}

// relay has a push consumer without acks that delivers into another stream.
func relay(retention nats.RetentionPolicy, hasSource bool) program {
	p := program{name: fmt.Sprint("relay from ", retention)}
	if hasSource {
		p.name += " beside a source"
	}
	p.users = map[string]string{"billing": "read = [\"@\"]\nconsume = [\"@/*\"]\npublish = [\"@.in\"]"}
	p.setUp = func(r *run) {
		r.addStream(nats.StreamConfig{Name: r.id, Subjects: []string{r.id + ".order"}, Retention: retention})
		r.addStream(nats.StreamConfig{Name: r.id + "-refunds", Subjects: []string{r.id + ".refund"}})
		books := nats.StreamConfig{Name: r.id + "-books", Subjects: []string{r.id + ".in"}}
		if hasSource {
			books.Sources = []*nats.StreamSource{{Name: r.id + "-refunds"}}
		}
		r.addStream(books)
		r.addConsumer("billing", nats.ConsumerConfig{Durable: "relay", DeliverSubject: r.id + ".in", AckPolicy: nats.AckNonePolicy})
	}
	p.round = func(r *run) {
		r.store("@.order", 1+r.random.IntN(5))
		r.store("@.refund", 1)
	}
	return p
}

const (
	workerInbox = "_REPLY.@worker.jobs"
	maxJobs     = 5
)

type workerKind struct {
	name   string
	config nats.ConsumerConfig
}

func (k workerKind) program(manner string, round func(*run)) program {
	users := map[string]string{"worker": `read = ["@"]`}
	return program{name: manner + " " + k.name + " worker", users: users, round: round, setUp: func(r *run) {
		r.addStream(nats.StreamConfig{Name: r.id, MaxMsgs: maxJobs})
		k.config.DeliverSubject = r.expand(k.config.DeliverSubject)
		r.addConsumer("worker", k.config)
	}}
}

func steadyWorker(kind workerKind) program {
	response := "+ACK"
	if kind.config.AckPolicy == nats.AckNonePolicy {
		response = ""
	}
	return kind.program("steady", func(r *run) { work(r, kind.config.DeliverSubject == "", response) })
}

func absentWorker(kind workerKind) program {
	return kind.program("absent", func(r *run) { r.store("@", maxJobs+1+r.random.IntN(5)) })
}

// work stores some jobs, and lets the worker respond to each, unless the response is "".
func work(r *run, pulls bool, response string) {
	jobs, count := r.subscription("worker", workerInbox), 1+r.random.IntN(maxJobs)
	r.store("@", count)
	if pulls {
		r.send("worker", &nats.Msg{Subject: "$JS.API.CONSUMER.MSG.NEXT.@.w", Reply: workerInbox, Data: fmt.Append(nil, count)})
	}
	var received []string
	for range count {
		m, err := jobs.NextMsg(timeout)
		if err == nil && response != "" {
			_, err = r.as("worker").Request(m.Reply, []byte(response), timeout)
		}
		if err != nil {
			r.t.Fatalf("%s: %v", r.name, err)
		}
		received = append(received, string(m.Data))
	}
	r.note("received", received)
}

// failingWorker gives up the jobs of a work queue, which become dead letters.
func failingWorker() program {
	users := map[string]string{"worker": "read = [\"@\"]\nconsume = [\"@/*\"]\npublish = [\"@-dead\"]"}
	return program{name: "failing worker", users: users, round: func(r *run) { work(r, true, "+TERM") }, setUp: func(r *run) {
		r.addStream(nats.StreamConfig{Name: r.id, Retention: nats.WorkQueuePolicy})
		r.addStream(nats.StreamConfig{Name: r.id + "-dead"})
		letters := map[string]string{"holdfast.dead_letter": r.id + "-dead"}
		r.addConsumer("worker", nats.ConsumerConfig{Durable: "w", AckPolicy: nats.AckExplicitPolicy, Metadata: letters})
	}}
}

// roller rolls up a stream that it shares with others. The key of the stream's configuration turns rollups on.
func roller(key string) program {
	p := program{name: "rollup with " + key, users: map[string]string{"roller": `publish = ["@.own"]`}}
	p.setUp = func(r *run) {
		config := fmt.Appendf(nil, `{"name": %q, "subjects": [%q], %q: true}`, r.id, r.id+".*", key)
		_, err := r.as("admin").Request("$JS.API.STREAM.CREATE."+r.id, config, timeout)
		check(r.t, err)
		r.streams = append(r.streams, r.id)
	}
	p.round = func(r *run) {
		r.store("@.other", 1)
		for _, rollup := range []string{"sub", "all"} {
			_, err := r.as("roller").js.PublishMsg(&nats.Msg{Subject: r.id + ".own", Header: nats.Header{"Nats-Rollup": {rollup}}})
			r.note("rollup of "+rollup, err)
		}
	}
	return p
}

// bucketUsers has one user who writes keys, and one who watches them.
func bucketUsers() program {
	p := program{name: "bucket", users: map[string]string{"writer": `write_buckets = ["@"]`, "watcher": `read_buckets = ["@"]`}}
	p.setUp = func(r *run) {
		_, err := r.as("admin").js.CreateKeyValue(&nats.KeyValueConfig{Bucket: r.id, History: 3})
		check(r.t, err)
		r.streams = append(r.streams, "KV_"+r.id)
	}
	p.round = func(r *run) {
		bucket, err := r.as("writer").js.KeyValue(r.id)
		check(r.t, err)
		r.note("purge", bucket.Purge(fmt.Sprint(r.random.IntN(4))))
		r.note("put", fmt.Sprint(bucket.PutString(fmt.Sprint(r.random.IntN(4)), "value")))
		bucket, err = r.as("watcher").js.KeyValue(r.id)
		check(r.t, err)
		r.note("keys", fmt.Sprint(bucket.Keys()))
	}
	return p
}

// auditor may subscribe to everything but JetStream's own subjects, like the default user. It pulls the advisories that a stream has stored.
func auditor() program {
	p := program{name: "auditor", users: map[string]string{"auditor": "subscribe = [\">\"]\nread = [\"*\"]"}}
	p.setUp = func(r *run) {
		r.addStream(nats.StreamConfig{Name: r.id, Subjects: []string{"$JS.EVENT.ADVISORY." + r.id, r.id}})
		r.addConsumer("auditor", nats.ConsumerConfig{Durable: "w", AckPolicy: nats.AckNonePolicy})
	}
	p.round = func(r *run) {
		r.store("$JS.EVENT.ADVISORY.@", 1)
		r.store("@", 1)
		inbox := r.subscription("auditor", "_REPLY.@auditor.pull.*")
		r.send("auditor", &nats.Msg{Subject: "$JS.API.CONSUMER.MSG.NEXT.@.w", Reply: "_REPLY.@auditor.pull.1", Data: []byte("2")})
		var received []string
		for !slices.Contains(received, r.id) {
			m, err := inbox.NextMsg(timeout)
			check(r.t, err)
			received = append(received, m.Subject)
		}
		r.note("received", strings.Join(received, " "))
	}
	return p
}
