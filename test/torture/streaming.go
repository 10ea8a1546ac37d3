package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
	"github.com/nats-io/stan.go"

	"holdfast/test/servers"
)

// channel is the channel of NATS Streaming, and so the name of its stream.
const channel = "CHANNEL"

// acked stands for the sequence of an acknowledged message until judgeStreaming looks it up, because
// a PubAck has none.
const acked = 1

// startStreaming adds a client of NATS Streaming that publishes, has a subscription of its own, and is a
// member of a durable queue group. It never connects or subscribes again.
func (l *load) startStreaming(nc *nats.Conn, n *node) error {
	const neverLost = 1 << 20 // pings
	sc, err := stan.Connect("test-cluster", n.Name, stan.NatsConn(nc), stan.ConnectWait(wholeTime), stan.PubAckWait(callTime), stan.Pings(1, neverLost))
	if err != nil {
		return fmt.Errorf("connect to NATS Streaming at %s: %w", n.Name, err)
	}
	for _, group := range []string{"", "group"} {
		name := map[string]string{"": "plain-" + n.Name, "group": "group"}[group]
		r := l.reader(&l.channel, name)
		_, err := sc.QueueSubscribe(channel, group, func(m *stan.Msg) { r.add(delivery{seq: m.Sequence, id: idOf(m.Data), came: l.now()}) },
			stan.DurableName(group), stan.AckWait(ackWait), stan.DeliverAllAvailable())
		if err != nil {
			return fmt.Errorf("subscribe to %s at %s: %w", channel, n.Name, err)
		}
	}
	p := &publisher{name: "stan-" + n.Name, inOrder: true, once: true}
	l.channel.publishers = append(l.channel.publishers, p)
	l.publishers.Go(func() {
		for i := 0; ; i++ {
			s := sent{id: fmt.Sprintf("%s-%d", p.name, i), began: l.now()}
			err := sc.Publish(channel, payload(s.id))
			if err == nil {
				s.seq, s.ended = acked, l.now()
			}
			if p.add(s); !rest(l.publishing, err) {
				return
			}
		}
	})
	return nil
}

// judgeStreaming reads the channel through JetStream, waits for its subscribers, and checks its history.
func (r *result) judgeStreaming(ctx context.Context, l *load, js jetstream.JetStream) {
	h := &l.channel
	if len(h.publishers) == 0 {
		return
	}
	contents, err := readWith(ctx, func(ctx context.Context) ([]stored, error) { return contentsOf(ctx, js, channel, "") })
	if err != nil {
		r.broken(comesBack, "read %s: %v", channel, err)
		return
	}
	h.contents = map[string][]stored{"any node": contents}
	seqs := map[string]uint64{}
	for _, m := range contents {
		seqs[m.id] = m.seq
	}
	for _, p := range h.publishers {
		for i, all := 0, p.all(); i < len(all); i++ {
			if s := &all[i]; s.seq == acked {
				if s.seq = seqs[s.id]; s.seq == 0 {
					r.broken(nothingLost, "%s: %s was acknowledged at %.3f s", channel, s.id, s.ended.Seconds())
				}
			}
		}
	}
	_ = servers.Await(ctx, wholeTime, 200*time.Millisecond, func() error { // checkDelivered reports what is missing
		var trial verdict
		if trial.checkDelivered(h); !trial.clean() {
			return errors.New("not delivered")
		}
		return nil
	})
	r.checkTwice(h)
	r.checkOrder(h)
	r.checkTruth(h)
	r.checkDelivered(h)
	r.acknowledged += h.acknowledged()
}
