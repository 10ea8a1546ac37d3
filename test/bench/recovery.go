package main

import (
	"context"
	"errors"
	"os"
	"slices"
	"time"

	"holdfast/test/servers"
)

// recoveryMessages of 1 KiB are in the store at least when a follower is restarted or wiped.
const recoveryMessages = 500_000

// recovery stops a follower, wipes its store if asked to, and times its start until it votes again.
func recovery(wipe bool) func(*turn, context.Context) error {
	return func(t *turn, ctx context.Context) error {
		leader, err := t.streamWith(ctx, medium, recoveryMessages)
		if err != nil {
			return err
		}
		follower := t.cluster.nodes[slices.IndexFunc(t.cluster.nodes, func(n *node) bool { return n != leader })]
		follower.Process.Stop(stopTime)
		_, size, err := follower.StoreBytes()
		if err == nil && wipe {
			err = os.RemoveAll(follower.Store)
		}
		began := time.Now()
		if err := errors.Join(err, follower.Start()); err != nil {
			return err
		}
		if err := t.cluster.WaitWhole(ctx, time.Duration(1+t.fill)*startTime); err != nil {
			return err
		}
		t.add("", seconds, time.Since(began).Seconds())
		t.add("its store", megabytes, float64(size))
		return nil
	}
}

// streamWith publishes until a stream has at least so many messages, and returns its leader.
func (t *turn) streamWith(ctx context.Context, load traffic, messages uint64) (*node, error) {
	leader, err := t.stream(ctx, streamConfig(load.stream))
	if err != nil {
		return nil, err
	}
	js, err := t.connect(leader)
	for err == nil {
		s, lookUpErr := js.Stream(ctx, load.stream)
		if lookUpErr != nil || s.CachedInfo().State.Msgs >= messages {
			servers.Wait(ctx, quietTime)
			return leader, lookUpErr
		}
		_, err = t.publishFor(ctx, leader, load, quietTime)
	}
	return nil, err
}
