package main

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"holdfast/test/servers"
)

const (
	// quietPause is the pause between two publishes to the quiet stream.
	quietPause = 10 * time.Millisecond
	// failoverTime bounds the wait for a new leader.
	failoverTime    = 60 * time.Second
	failoverClients = 8
	// resendTime is the timeout of a publish during a failover. With the 5 s of nats.go, the result
	// would be the client's timeout instead of the time that the cluster needs.
	resendTime = 100 * time.Millisecond
)

// flood measures a flood alone, and then a second flood beside a quiet stream's publisher. That
// publisher connects to the leader of its own stream.
func flood(load traffic) func(*turn, context.Context) error {
	return func(t *turn, ctx context.Context) error {
		leader, err := t.stream(ctx, streamConfig("quiet"))
		if err != nil {
			return err
		}
		quiet, err := t.clients(1, []*node{leader}, publishTo("quiet"))
		if err != nil {
			return err
		}
		alone, err := t.floodDuring(ctx, load, func() { servers.Wait(ctx, t.length) })
		if err != nil {
			return err
		}
		var latencies []float64
		var refused float64
		beside, err := t.floodDuring(ctx, load, func() {
			for end := time.Now().Add(t.length); len(latencies) == 0 || time.Now().Before(end); time.Sleep(quietPause) {
				began := time.Now()
				if quiet[0]() != nil {
					refused++
				}
				latencies = append(latencies, time.Since(began).Seconds())
			}
		})
		if err != nil {
			return err
		}
		t.add("its rate alone", perSecond, alone)
		t.add("its rate beside a quiet stream", perSecond, beside)
		t.add("the quiet stream's median publish", milliseconds, median(latencies))
		t.add("the quiet stream's publishes refused", percent, refused/float64(len(latencies)))
		return nil
	}
}

// floodDuring floods a new stream while during runs, and returns the acknowledged messages per
// second. The system may refuse the others.
func (t *turn) floodDuring(ctx context.Context, load traffic, during func()) (rate float64, err error) {
	leader, err := t.stream(ctx, streamConfig(load.stream))
	if err != nil {
		return 0, err
	}
	js, err := t.connect(leader)
	if err != nil {
		return 0, err
	}
	p, err := startPublisher(leader.Address(servers.ClientPort), load)
	if err != nil {
		return 0, err
	}
	servers.Wait(ctx, t.warmUp())
	began, first := time.Now(), p.acked.Load()
	during()
	rate = float64(p.acked.Load()-first) / time.Since(began).Seconds()
	err = p.lost()
	if p.close(); err != nil {
		return 0, err
	}
	// The backlog must not burden the next measurement.
	for last := uint64(0); servers.Wait(ctx, quietTime); {
		s, err := js.Stream(ctx, load.stream)
		if err != nil {
			return 0, fmt.Errorf("look up the flooded stream: %w", err)
		}
		if s.CachedInfo().State.LastSeq == last {
			break
		}
		last = s.CachedInfo().State.LastSeq
	}
	if err := js.DeleteStream(ctx, load.stream); err != nil {
		return 0, fmt.Errorf("delete the flooded stream: %w", err)
	}
	servers.Wait(ctx, quietTime)
	return rate, ctx.Err()
}

// failover measures the time from the kill of the leader until every publisher on the other nodes
// has an acknowledgement for a publish that it sent after the kill.
func (t *turn) failover(ctx context.Context) error {
	leader, err := t.stream(ctx, streamConfig("failover"))
	if err != nil {
		return err
	}
	others := slices.DeleteFunc(slices.Clone(t.cluster.nodes), func(n *node) bool { return n == leader })
	requests, err := t.clients(failoverClients, others, resendingTo("failover"))
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeoutCause(ctx, failoverTime, errors.New("the publishers did not recover"))
	defer cancel()
	var dead atomic.Bool
	var failures atomic.Int64
	var running sync.WaitGroup
	for _, publish := range requests {
		running.Go(func() {
			for ctx.Err() == nil {
				afterKill := dead.Load()
				if publish() != nil {
					failures.Add(1)
					servers.Wait(ctx, pollTime)
				} else if afterKill {
					return
				}
			}
		})
	}
	servers.Wait(ctx, t.warmUp())
	leader.told = true
	killedAt := time.Now()
	leader.Process.Kill()
	dead.Store(true)
	running.Wait()
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	t.add("all are acknowledged again after", milliseconds, time.Since(killedAt).Seconds())
	t.add("attempts that failed", number, float64(failures.Load()))
	return nil
}

// resendingTo prepares synchronous publishes that fail after resendTime. The call after a failure
// sends the same message ID again, as an application would.
func resendingTo(stream string) func(jetstream.JetStream) (request, error) {
	subject, data := stream+".load", payload(small.size)
	return func(js jetstream.JetStream) (request, error) {
		id := rand.Text()
		return func() error {
			ctx, cancel := context.WithTimeout(context.Background(), resendTime)
			defer cancel()
			_, err := js.Publish(ctx, subject, data, jetstream.WithMsgID(id), jetstream.WithRetryAttempts(0))
			if err == nil {
				id = rand.Text()
			}
			return err
		}, nil
	}
}
