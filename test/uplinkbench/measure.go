package main

import (
	"context"
	"crypto/rand"
	"fmt"
	"time"

	"github.com/nats-io/nats.go"

	"holdfast/test/internal/benchmark/must"
	"holdfast/test/servers"
)

const (
	copyTimeout = 200 * time.Second
	settleTime  = 5 * time.Second
	idleTime    = 2 * time.Minute // a multiple of all intervals of pings and heartbeats
)

func (e *end) add(config nats.StreamConfig) { must.Get(e.js.AddStream(&config)) }

func (t *turn) measureIdle() string {
	t.site.add(nats.StreamConfig{Name: "READINGS"})
	t.hub.add(nats.StreamConfig{Name: "COMMANDS"})
	t.hub.add(nats.StreamConfig{Name: "ALL", Sources: []*nats.StreamSource{t.site.source("READINGS")}})
	t.site.add(nats.StreamConfig{Name: "COMMANDS", Mirror: t.hub.source("COMMANDS")})
	t.Sleep(2 * settleTime)
	upBefore, downBefore := t.line.Carried()
	disconnects := t.line.Disconnects()
	t.Sleep(idleTime)
	up, down := t.line.Carried()
	daily := float64(up+down-upBefore-downBefore) * float64(24*time.Hour/idleTime) / (1 << 20)
	return fmt.Sprintf("a source and a mirror | | %.1f MiB a day | | | | %d", daily, t.line.Disconnects()-disconnects)
}

// fill creates the streams with their backlog, and returns them as sources.
func (s scenario) fill(e *end) (sources []*nats.StreamSource) {
	for i := range s.streams {
		name, payload := fmt.Sprint("S", i), make([]byte, s.size)
		e.add(nats.StreamConfig{Name: name})
		for left := s.count - 1; left >= 0; left-- {
			if rand.Read(payload); left%500 == 0 {
				must.Get(e.js.Publish(name, payload))
			} else {
				must.Do(e.conn.Publish(name, payload))
			}
		}
		sources = append(sources, e.source(name))
	}
	return sources
}

// longestRequest sends requests to the other end's leader until the context ends, and returns the longest time.
func longestRequest(ctx context.Context, from, to *end) (longest time.Duration) {
	for servers.Wait(ctx, 3*time.Second) {
		began := time.Now()
		_, _ = from.conn.RequestWithContext(ctx, to.api()+".STREAM.NAMES", nil) // a lost request counts until the end
		longest = max(longest, time.Since(began))
	}
	return longest
}

// progress follows the stream that copies.
type progress struct {
	fairness   uint64 // percent of the slowest stream that had arrived when the first was complete
	leader     string
	newLeaders int
}

// look returns nil once all messages are there.
func (p *progress) look(s scenario, site, to *end) error {
	if status, err := site.Nodes[0].Status(); err == nil && status.Leader != "" && status.Leader != p.leader {
		p.newLeaders, p.leader = p.newLeaders+min(len(p.leader), 1), status.Leader
	}
	info, err := to.js.StreamInfo("ALL", &nats.StreamInfoRequest{SubjectsFilter: ">"})
	if err != nil {
		return err
	}
	count := uint64(s.count)
	least, most := count, uint64(0)
	for i := range s.streams {
		arrived := info.State.Subjects[fmt.Sprint("S", i)]
		least, most = min(least, arrived), max(most, arrived)
	}
	if most == count && p.fairness == 0 {
		p.fairness = max(100*least/count, 1)
	}
	if least != count || most != count {
		return fmt.Errorf("%d of %d messages have arrived", info.State.Msgs, s.streams*s.count)
	}
	return nil
}

func (t *turn) measureCopy() string {
	from, to, carried := &t.site, &t.hub, func() int64 { up, _ := t.line.Carried(); return up }
	if t.down {
		from, to, carried = &t.hub, &t.site, func() int64 { _, down := t.line.Carried(); return down }
	}
	sources := t.fill(from)
	t.Sleep(settleTime)
	began, before, disconnects := time.Now(), carried(), t.line.Disconnects()
	to.add(nats.StreamConfig{Name: "ALL", Sources: sources})
	var longest time.Duration
	stopAsking := t.Background(func(ctx context.Context) { longest = longestRequest(ctx, &t.hub, &t.site) })
	var p progress
	t.Await(copyTimeout, 200*time.Millisecond, func() error { return p.look(t.scenario, &t.site, to) })
	took, sent := time.Since(began).Seconds(), float64(carried()-before)
	stopAsking()
	used := fmt.Sprintf("%.0f MB/s", sent/took/1e6)
	if t.kbit > 0 {
		used = fmt.Sprintf("%.0f %%", 100*sent/took/float64(t.kbit*125))
	}
	return fmt.Sprintf("%d × %d × %d | %.1f s | %s | %.2f | %d %% | %.1f s | %d, %d", t.streams, t.count, t.size, took, used,
		sent/float64(t.streams*t.count*t.size), p.fairness, max(longest-t.trip, 0).Seconds(), t.line.Disconnects()-disconnects, p.newLeaders)
}
