package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"holdfast/test/servers"
)

const (
	// quietPause is the pause between two publishes to the quiet stream.
	quietPause = 10 * time.Millisecond
	// failoverTime bounds the wait for a new leader.
	failoverTime    = 60 * time.Second
	failoverClients = 8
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

// failover kills the leader while synchronous publishers on the other nodes are busy. Each goes
// on until a publish that it began after the kill is acknowledged.
func (t *turn) failover(ctx context.Context) error {
	leader, err := t.stream(ctx, streamConfig("failover"))
	if err != nil {
		return err
	}
	others := slices.DeleteFunc(slices.Clone(t.cluster.nodes), func(n *node) bool { return n == leader })
	requests, err := t.clients(failoverClients, others, publishTo("failover"))
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeoutCause(ctx, failoverTime, errors.New("the publishers did not recover"))
	defer cancel()
	killed, reportKill := context.WithCancel(ctx)
	defer reportKill()
	var mu sync.Mutex
	var slowest time.Duration
	var failures int
	var running sync.WaitGroup
	for _, publish := range requests {
		running.Go(func() {
			for recovered := false; !recovered && ctx.Err() == nil; {
				began, afterKill := time.Now(), killed.Err() != nil
				err := publish()
				recovered = afterKill && err == nil
				mu.Lock()
				slowest = max(slowest, time.Since(began))
				if err != nil {
					failures++
				}
				mu.Unlock()
			}
		})
	}
	servers.Wait(ctx, t.warmUp())
	leader.told = true
	leader.Process.Kill()
	reportKill()
	running.Wait()
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	t.add("slowest publish", milliseconds, slowest.Seconds())
	t.add("errors", number, float64(failures))
	return nil
}
