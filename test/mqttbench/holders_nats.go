package main

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"time"

	"github.com/nats-io/nats.go"

	"holdfast/test/internal/benchmark/must"
	"holdfast/test/servers"
)

// awaitNATS connects to a node once the cluster serves.
func (t *trial) awaitNATS(node int, options ...nats.Option) (conn *nats.Conn) {
	quiet := nats.ErrorHandler(func(*nats.Conn, *nats.Subscription, error) {})
	options = append([]nats.Option{nats.Timeout(timeout), nats.NoReconnect(), quiet}, options...)
	t.await(func() (err error) {
		conn, err = nats.Connect(t.node(node).URL(), options...)
		return err
	})
	context.AfterFunc(t.Ctx, conn.Close)
	js := must.Get(conn.JetStream())
	t.await(func() error {
		_, err := js.AccountInfo()
		return err
	})
	return conn
}

// leakSubscriptions goes on after a refusal, as most programs would.
func leakSubscriptions(t *trial) *nats.Conn {
	var refused atomic.Int64
	conn := t.awaitNATS(0, nats.Name("leaky"), nats.ErrorHandler(func(*nats.Conn, *nats.Subscription, error) { refused.Add(1) }))
	offered, never := t.scaled(400_000), make(chan *nats.Msg)
	for n := range offered {
		must.Get(conn.ChanSubscribe(nats.NewInbox(), never))
		if n%1000 == 0 || n == offered-1 {
			must.Do(conn.FlushTimeout(timeout))
		}
	}
	t.count(offered-int(refused.Load()), offered)
	return conn
}

// leakAndFollowRemedy expects a finding that names a refused client, and ends when that client does.
func leakAndFollowRemedy(t *trial) {
	conn := leakSubscriptions(t)
	if !errors.Is(conn.LastError(), nats.ErrMaxSubscriptionsExceeded) {
		return
	}
	awaitFinding := func(wanted bool) {
		t.await(func() error {
			_, body, err := servers.Fetch(t.leader().MonitorURL("/status"), timeout)
			if found := strings.Contains(string(body), `"client_memory"`) && strings.Contains(string(body), `\"leaky\" at`); found != wanted {
				return fmt.Errorf("the finding about the client exists: %v", found)
			}
			return err
		})
	}
	awaitFinding(true)
	conn.Close()
	awaitFinding(false)
}

// workers fails if a worker is closed. The workers are spread over the nodes.
func workers(name, title string, consumers int, include string) fleet {
	const count, messages = 16, 500
	prepare := func(t *trial) {
		storeNews(t.js)
		t.Parallel(t.scaled(messages), 8, func(int) { must.Get(t.js.Publish(newsSubject, noise(100_000))) })
	}
	pull := func(t *trial) {
		line, round, offered := t.newSlowLine(), rand.Text(), consumers*t.scaled(messages)
		var got atomic.Int64
		t.Parallel(count, count, func(i int) {
			conn := t.awaitNATS(i, nats.SetCustomDialer(line))
			defer conn.Close()
			startWorker(conn, fmt.Sprint(round, i%consumers), messages, &got)
			for got.Load() < int64(offered) {
				t.Sleep(pollInterval)
				if conn.IsClosed() {
					must.Fail("worker %d was closed: %w", i, conn.LastError())
				}
			}
		})
		t.count(int(got.Load()), offered)
	}
	configure := func(_ *trial, m *servers.Member) { m.Include += include }
	return fleet{name: name, title: title, configure: configure, prepare: prepare, act: pull, resume: pull}
}

func startWorker(conn *nats.Conn, consumer string, batch int, got *atomic.Int64) {
	js := must.Get(conn.JetStream(nats.MaxWait(timeout)))
	must.Get(js.AddConsumer("NEWS", &nats.ConsumerConfig{Durable: consumer, AckPolicy: nats.AckExplicitPolicy, AckWait: fleetTimeout}))
	inbox := nats.NewInbox()
	pull := func() error {
		return conn.PublishRequest("$JS.API.CONSUMER.MSG.NEXT.NEWS."+consumer, inbox, fmt.Append(nil, batch))
	}
	must.Get(conn.Subscribe(inbox, func(m *nats.Msg) {
		// Both calls fail only for a closed connection, which the caller sees.
		if len(m.Data) == 0 {
			_ = pull() // the leader has changed
			return
		}
		got.Add(1)
		_ = m.Ack()
	}))
	must.Do(pull())
}

// leak repeats a request to JetStream until it is refused.
func (t *trial) leak(most int, request func(nats.JetStreamContext) error) {
	js := must.Get(t.awaitNATS(0, nats.SyncQueueLen(8)).JetStream(nats.MaxWait(timeout)))
	t.untilRefused(most, clientsAtOnce, func(int, int) error { return request(js) })
}

// storeSettings creates a bucket without the default limit of 1,000 watchers.
func storeSettings(t *trial) {
	must.Get(t.js.AddStream(&nats.StreamConfig{Name: "KV_settings", Subjects: []string{"$KV.settings.>"}, MaxMsgsPerSubject: 1, MaxConsumers: 1_000_000}))
}

func leakWatchers(t *trial) {
	t.leak(100_000, func(js nats.JetStreamContext) error {
		bucket, err := js.KeyValue("settings")
		if err == nil {
			_, err = bucket.WatchAll()
		}
		return err
	})
}

func storeOrders(t *trial) {
	config := &nats.StreamConfig{Name: "ORDERS", Subjects: []string{"orders"}, MaxMsgs: 1000, MaxConsumers: 1_000_000, Duplicates: 24 * time.Hour}
	must.Get(t.js.AddStream(config))
}

func publishIDs(t *trial) {
	t.leak(400_000, func(js nats.JetStreamContext) error {
		_, err := js.Publish("orders", payload, nats.MsgId(rand.Text()))
		return err
	})
}

func leakConsumers(t *trial) {
	t.leak(100_000, func(js nats.JetStreamContext) error {
		_, err := js.AddConsumer("ORDERS", &nats.ConsumerConfig{Durable: rand.Text(), AckPolicy: nats.AckExplicitPolicy})
		return err
	})
}
