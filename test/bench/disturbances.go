package main

import (
	"context"
	"crypto/rand"
	"sync/atomic"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"holdfast/test/internal/benchmark"
	"holdfast/test/internal/benchmark/must"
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
func flood(load traffic) func(*turn) {
	return func(t *turn) {
		quiet := publishTo("quiet")(t.connect(t.stream(streamConfig("quiet"))))
		alone := t.floodDuring(load, func() { t.Sleep(t.Length) })
		var latencies []float64
		var refused float64
		beside := t.floodDuring(load, func() {
			repeatFor(t.Length, func() {
				began := time.Now()
				if quiet() != nil {
					refused++
				}
				latencies = append(latencies, time.Since(began).Seconds())
				t.Sleep(quietPause)
			})
		})
		t.add("its rate alone", benchmark.PerSecond, alone)
		t.add("its rate beside a quiet stream", benchmark.PerSecond, beside)
		t.add("the quiet stream's median publish", milliseconds, benchmark.Median(latencies))
		t.add("the quiet stream's publishes refused", percent, refused/float64(len(latencies)))
	}
}

// floodDuring floods a new stream while during runs, and returns the acknowledged messages per
// second. The system may refuse the others.
func (t *turn) floodDuring(load traffic, during func()) (rate float64) {
	leader := t.stream(streamConfig(load.stream))
	js, p := t.connect(leader), t.publisher(leader, load)
	t.Sleep(t.warmUp())
	began, first := time.Now(), p.acked.Load()
	during()
	rate = float64(p.acked.Load()-first) / time.Since(began).Seconds()
	must.Do(p.lost())
	p.close()
	// The backlog must not burden the next measurement.
	for last, isGrowing := uint64(0), true; isGrowing; {
		t.Sleep(quietTime)
		now := must.Get(js.Stream(t.Ctx, load.stream)).CachedInfo().State.LastSeq
		last, isGrowing = now, now != last
	}
	must.Do(js.DeleteStream(t.Ctx, load.stream))
	t.Sleep(quietTime)
	return rate
}

// failover measures the time from the kill of the leader until every publisher on the other nodes
// has an acknowledgement for a publish that it sent after the kill.
func (t *turn) failover() {
	leader := t.stream(streamConfig("failover"))
	requests := t.clients(failoverClients, resendingTo("failover"), t.cluster.Except(leader)...)
	var dead atomic.Bool
	var failures atomic.Int64
	var killedAt time.Time
	wait := t.Background(func(context.Context) {
		t.Sleep(t.warmUp())
		killedAt = time.Now()
		leader.Process.Kill()
		dead.Store(true)
		leader.Process = nil
	})
	t.Limit(failoverTime)
	t.Parallel(failoverClients, failoverClients, func(i int) {
		for t.Ctx.Err() == nil {
			afterKill := dead.Load()
			if requests[i]() != nil {
				failures.Add(1)
				t.Sleep(pollTime)
			} else if afterKill {
				return
			}
		}
	})
	wait()
	t.add("all are acknowledged again after", milliseconds, time.Since(killedAt).Seconds())
	t.add("attempts that failed", number, float64(failures.Load()))
}

// resendingTo prepares synchronous publishes that fail after resendTime. The call after a failure
// sends the same message ID again, as an application would.
func resendingTo(stream string) func(jetstream.JetStream) request {
	subject, data := stream+".load", payload(small.size)
	return func(js jetstream.JetStream) request {
		id := rand.Text()
		return func() error {
			ctx, cancel := context.WithTimeout(context.Background(), resendTime)
			defer cancel()
			_, err := js.Publish(ctx, subject, data, jetstream.WithMsgID(id), jetstream.WithRetryAttempts(0))
			if err == nil {
				id = rand.Text()
			}
			return err
		}
	}
}
