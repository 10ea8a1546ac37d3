package main

import (
	"errors"
	"strings"
	"testing"

	"github.com/nats-io/nats.go"

	"holdfast/test/servers"
	"holdfast/test/servers/natsserver"
)

func TestPublisherKeepsItsWindowAndCountsOnlyAcknowledgements(t *testing.T) {
	s := natsserver.Start(t, "")
	nc, err := nats.Connect(s.ClientURL())
	if err != nil {
		t.Fatal(err)
	}
	defer nc.Close()
	sub, err := nc.SubscribeSync("s.load")
	if err := errors.Join(err, nc.Flush()); err != nil {
		t.Fatal(err)
	}
	p, err := startPublisher(s.Addr().String(), traffic{"s", 100, 3})
	if err != nil {
		t.Fatal(err)
	}
	defer p.close()
	var held []*nats.Msg
	for range 3 {
		m, err := sub.NextMsg(ackTime)
		if err != nil || len(m.Data) != 100 {
			t.Fatal(m, err)
		}
		held = append(held, m)
	}
	p.stopping.Store(true)
	for i, response := range []string{`{"stream":"s","seq":1}`, `{"error":{"code":429},"stream":"s","seq":0}`, ""} {
		if err := held[i].Respond([]byte(response)); err != nil {
			t.Fatal(err)
		}
	}
	if err := p.finish(); err == nil || !strings.Contains(err.Error(), "2 publishes were refused") || p.acked.Load() != 1 {
		t.Errorf("%d acknowledged, %v", p.acked.Load(), err)
	}
	if err := nc.Publish("s.load", []byte("marker")); err != nil {
		t.Fatal(err)
	}
	if m, err := sub.NextMsg(ackTime); err != nil || string(m.Data) != "marker" {
		t.Errorf("a fourth publish was outstanding: %v, %v", m, err)
	}
}

func TestResponderAcknowledgesEveryPublish(t *testing.T) {
	address := natsserver.Start(t, "").Addr().String()
	stop, err := startResponder(address, "n1")
	if err != nil {
		t.Fatal(err)
	}
	defer stop()
	for _, load := range []traffic{small, large} {
		p, err := startPublisher(address, load)
		if err != nil {
			t.Fatal(err)
		}
		err = servers.Await(t.Context(), ackTime, pollTime, func() error {
			if p.acked.Load() < 2*load.window {
				return errors.New("the window does not move")
			}
			return nil
		})
		if err := errors.Join(err, p.finish()); err != nil || p.acked.Load() != p.sent.Load() {
			t.Errorf("%d of %d acknowledged, %v", p.acked.Load(), p.sent.Load(), err)
		}
	}
}
