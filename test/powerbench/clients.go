package main

import (
	"context"
	"errors"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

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
	prepare() error
	// publish returns when the message is acknowledged.
	publish(payload string) error
	readAll(found map[string]bool) error
	close()
}

type natsClient struct {
	ctx context.Context
	js  jetstream.JetStream
}

func dialNATS(ctx context.Context, address, name string) (client, error) {
	conn, err := nats.Connect(address, nats.Name(name), nats.Timeout(servers.Timeout))
	if err != nil {
		return nil, err
	}
	js, err := jetstream.New(conn, jetstream.WithDefaultTimeout(servers.Timeout))
	if err == nil {
		_, err = js.AccountInfo(ctx)
	}
	if err != nil {
		conn.Close()
		return nil, err
	}
	return natsClient{ctx: ctx, js: js}, nil
}

func (c natsClient) close() { c.js.Conn().Close() }

func (c natsClient) prepare() error {
	_, err := c.js.CreateStream(c.ctx, jetstream.StreamConfig{Name: topic})
	return err
}

func (c natsClient) publish(payload string) error {
	_, err := c.js.Publish(c.ctx, topic, []byte(payload))
	return err
}

// readAll asks for each sequence, so that a corrupt message hides no other.
func (c natsClient) readAll(found map[string]bool) error {
	stream, err := c.js.Stream(c.ctx, topic)
	if errors.Is(err, jetstream.ErrStreamNotFound) {
		return nil
	}
	if err != nil {
		return err
	}
	for index := range stream.CachedInfo().State.LastSeq {
		m, err := stream.GetMsg(c.ctx, index+1)
		if err == nil {
			found[string(m.Data)] = true
		} else if !errors.Is(err, jetstream.ErrMsgNotFound) {
			return err
		}
	}
	return nil
}

type mqttClient struct{ conn *mqttclient.Conn }

func dialMQTT(_ context.Context, address, name string) (client, error) {
	conn, err := mqttclient.Dial(address, mqttclient.Options{ID: name, Persistent: name == reader})
	return mqttClient{conn}, err
}

func (c mqttClient) close() { c.conn.Close() }

func (c mqttClient) prepare() error { return c.conn.Subscribe(1, topic) }

func (c mqttClient) publish(payload string) error {
	return c.conn.Publish(mqttclient.Message(1, topic, payload))
}

// readAll finds the end of the session's queue by a message of its own.
func (c mqttClient) readAll(found map[string]bool) error {
	const end = "end"
	err := errors.Join(c.prepare(), c.publish(end))
	if err != nil {
		return err
	}
	for !found[end] {
		m, err := c.conn.Receive()
		if err != nil {
			return err
		}
		found[string(m.Payload)] = true
	}
	return nil
}
