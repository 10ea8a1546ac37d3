package main

import (
	"os"
	"time"

	"holdfast/test/internal/benchmark"
	"holdfast/test/internal/benchmark/must"
	"holdfast/test/servers"
)

// recoveryMessages of 1 KiB are in the store at least when a follower is restarted or wiped.
const recoveryMessages = 500_000

// recovery stops a follower, wipes its store if asked to, and times its start until it votes again.
func recovery(wipe bool) func(*turn) {
	return func(t *turn) {
		leader := t.stream(streamConfig(medium.stream))
		js := t.connect(leader)
		for must.Get(js.Stream(t.Ctx, medium.stream)).CachedInfo().State.Msgs < recoveryMessages {
			t.publishFor(leader, medium, quietTime)
		}
		t.Sleep(quietTime)
		follower := t.cluster.Except(leader)[0]
		follower.Process.Stop(stopTime)
		size := occupiedBytes(follower)
		if wipe {
			must.Do(os.RemoveAll(follower.Store))
		}
		began := time.Now()
		must.Do(follower.Start())
		must.Do(t.cluster.WaitWhole(t.Ctx, time.Duration(1+t.fill)*startTime))
		t.add("", benchmark.Seconds, time.Since(began).Seconds())
		t.add("its store", megabytes, size)
	}
}

// occupiedBytes is the disk space of a node's store.
func occupiedBytes(n *servers.Node) float64 {
	_, occupied, err := n.StoreBytes()
	must.Do(err)
	return float64(occupied)
}
