package main

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"holdfast/test/internal/benchmark"
	"holdfast/test/internal/benchmark/must"
	"holdfast/test/servers"
	"holdfast/test/testdisk"
)

const publishers = 4

// trial runs one contender, and sums up its cuts. A failed start counts as the loss of all its messages.
type trial struct {
	contender
	program string

	acknowledged, lost, lossy, failedStarts int
}

func (t *trial) measure(s *benchmark.Scope, o options) {
	prepared := t.prepare(s)
	for cut := range o.cuts {
		must.Do(benchmark.Run(s.Ctx, func(s *benchmark.Scope) {
			random := rand.New(rand.NewPCG(o.seed, uint64(cut)))
			acknowledged, store := t.cutUnderLoad(s, prepared, 1+random.IntN(o.messages), random)
			found := t.readBack(s, store)
			t.acknowledged += len(acknowledged)
			lost := len(slices.DeleteFunc(acknowledged, func(payload string) bool { return found[payload] }))
			t.lost += lost
			t.lossy += min(lost, 1)
		}))
	}
}

// server configures a server with a store. It does not run yet.
func (t *trial) server(s *benchmark.Scope, store string) *benchmark.Cluster {
	c := &benchmark.Cluster{Target: t.target, Program: t.program, Size: 1, MQTT: t.isMQTT, Edit: func(m *servers.Member) { m.Store = store }}
	c.Settings = t.settings
	c.Create(s, "")
	return c
}

// start returns when the server has admitted a client.
func start(ctx context.Context, server *benchmark.Cluster) {
	server.Start()
	server.Await(ctx, servers.Timeout, 20*time.Millisecond, func() error {
		return must.Catch(func() { withClient(ctx, server, "probe", func(client) {}) })
	})
}

// prepare returns the store of a server that has stopped in order, and that keeps the messages for a reader.
func (t *trial) prepare(s *benchmark.Scope) (store string) {
	store = s.TempDir("")
	server := t.server(s, store)
	start(s.Ctx, server)
	withClient(s.Ctx, server, reader, client.prepare)
	server.Nodes[0].Process.Stop(servers.Timeout)
	return store
}

// cutUnderLoad returns the payloads that were acknowledged before the power failure, and the store that it has left.
func (t *trial) cutUnderLoad(s *benchmark.Scope, prepared string, messages int, random *rand.Rand) (acknowledged []string, store string) {
	disk := testdisk.New()
	must.Do(disk.Load(prepared))
	defer must.Get(disk.Mount()).Unmount()
	server := t.server(s, disk.Path())
	defer server.Kill() // after a failure too, it must end before its disk
	start(s.Ctx, server)
	l := &load{disk: disk, wanted: messages}
	s.Parallel(publishers, publishers, func(i int) {
		name := fmt.Sprint("publisher", i)
		withClient(s.Ctx, server, name, func(c client) { l.publish(c, name) })
	})
	server.Kill()
	cut, store := disk.Cut(), s.TempDir("")
	cut.Advance(l.moment)
	must.Do(cut.Lay(random, store))
	return l.acknowledged, store
}

// readBack starts the server, and returns the payloads that it still has.
func (t *trial) readBack(s *benchmark.Scope, store string) (found map[string]bool) {
	server := t.server(s, store)
	err := must.Catch(func() { start(s.Ctx, server) })
	if err != nil && server.Dead() != nil {
		t.failedStarts++
		return nil
	}
	must.Do(err)
	found = map[string]bool{}
	withClient(s.Ctx, server, reader, func(c client) { c.readAll(found) })
	return found
}

// load collects the acknowledgements of all publishers.
type load struct {
	disk   *testdisk.Disk
	wanted int

	mu           sync.Mutex
	acknowledged []string
	moment       int // of the disk, at the last of them
}

func (l *load) publish(c client, name string) {
	for number, precedesCut := 0, true; precedesCut; number++ {
		payload := fmt.Sprintf("%s %089d", name, number)
		c.publish(payload)
		precedesCut = l.note(payload)
	}
}

func (l *load) note(payload string) (precedesCut bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.acknowledged) == l.wanted {
		return false
	}
	l.acknowledged = append(l.acknowledged, payload)
	l.moment = l.disk.Length()
	return true
}
