package main

import (
	"context"
	"errors"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"holdfast/test/internal/benchmark"
	"holdfast/test/internal/benchmark/must"
	"holdfast/test/servers"
	"holdfast/test/servers/mqttclient"
)

const (
	topic  = "readings" // also the subject, and the name of the stream
	reader = "reader"   // the client for which the server keeps the messages
)

// client is a connection to a server that is ready.
type client interface {
	// prepare makes the server keep the messages that follow.
	prepare()
	// publish returns when the message is acknowledged.
	publish(payload string)
	readAll(found map[string]bool)
}

// withClient connects with the protocol of the server, for one use.
func withClient(ctx context.Context, server *benchmark.Cluster, name string, use func(client)) {
	m := server.Members[0]
	if server.MQTT {
		conn := must.Get(mqttclient.Dial(server.MQTTAddress(m), mqttclient.Options{ID: name, Persistent: name == reader}))
		defer conn.Close()
		use(mqttClient{conn})
		return
	}
	conn := must.Get(nats.Connect(m.URL(), nats.Name(name), nats.Timeout(servers.Timeout)))
	defer conn.Close()
	js := must.Get(jetstream.New(conn, jetstream.WithDefaultTimeout(servers.Timeout)))
	must.Get(js.AccountInfo(ctx))
	use(natsClient{ctx: ctx, js: js})
}

type natsClient struct {
	ctx context.Context
	js  jetstream.JetStream
}

func (c natsClient) prepare() {
	must.Get(c.js.CreateStream(c.ctx, jetstream.StreamConfig{Name: topic}))
}

func (c natsClient) publish(payload string) { must.Get(c.js.Publish(c.ctx, topic, []byte(payload))) }

// readAll asks for each sequence, so that a corrupt message hides no other.
func (c natsClient) readAll(found map[string]bool) {
	stream, err := c.js.Stream(c.ctx, topic)
	if errors.Is(err, jetstream.ErrStreamNotFound) {
		return
	}
	must.Do(err)
	for index := range stream.CachedInfo().State.LastSeq {
		if m, err := stream.GetMsg(c.ctx, index+1); !errors.Is(err, jetstream.ErrMsgNotFound) {
			must.Do(err)
			found[string(m.Data)] = true
		}
	}
}

type mqttClient struct{ conn *mqttclient.Conn }

func (c mqttClient) prepare() { must.Do(c.conn.Subscribe(1, topic)) }

func (c mqttClient) publish(payload string) {
	must.Do(c.conn.Publish(mqttclient.Message(1, topic, payload)))
}

// readAll finds the end of the session's queue by a message of its own.
func (c mqttClient) readAll(found map[string]bool) {
	const end = "end"
	c.prepare()
	c.publish(end)
	for !found[end] {
		found[string(must.Get(c.conn.Receive()).Payload)] = true
	}
}
