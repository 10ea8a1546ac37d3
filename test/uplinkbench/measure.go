package main

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"time"

	"github.com/nats-io/nats.go"

	"holdfast/test/servers"
	"holdfast/test/slowline"
)

const (
	copyTimeout = 200 * time.Second
	settleTime  = 5 * time.Second
	idleTime    = 2 * time.Minute // a multiple of all intervals of pings and heartbeats
)

func measureIdle(ctx context.Context, line *slowline.Line, site, hub *end) (string, error) {
	add := func(e *end, config nats.StreamConfig) error { _, err := e.js.AddStream(&config); return err }
	if err := errors.Join(
		add(site, nats.StreamConfig{Name: "READINGS"}), add(hub, nats.StreamConfig{Name: "COMMANDS"}),
		add(hub, nats.StreamConfig{Name: "ALL", Sources: []*nats.StreamSource{site.source("READINGS")}}),
		add(site, nats.StreamConfig{Name: "COMMANDS", Mirror: hub.source("COMMANDS")}),
	); err != nil {
		return "", err
	}
	servers.Wait(ctx, 2*settleTime)
	upBefore, downBefore := line.Carried()
	disconnects := line.Disconnects()
	servers.Wait(ctx, idleTime)
	up, down := line.Carried()
	daily := float64(up+down-upBefore-downBefore) * float64(24*time.Hour/idleTime) / (1 << 20)
	return fmt.Sprintf("a source and a mirror | | %.1f MiB a day | | | | %d", daily, line.Disconnects()-disconnects), ctx.Err()
}

// fill creates the streams with their backlog, and returns them as sources.
func (s scenario) fill(e *end) (sources []*nats.StreamSource, err error) {
	for i := range s.streams {
		name := fmt.Sprint("S", i)
		if _, err := e.js.AddStream(&nats.StreamConfig{Name: name}); err != nil {
			return nil, err
		}
		payload := make([]byte, s.size)
		for left := s.count - 1; left >= 0 && err == nil; left-- {
			if rand.Read(payload); left%500 == 0 {
				_, err = e.js.Publish(name, payload)
			} else {
				err = e.conn.Publish(name, payload)
			}
		}
		sources = append(sources, e.source(name))
	}
	return sources, err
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
	if status, err := site.nodes[0].Status(); err == nil && status.Leader != "" && status.Leader != p.leader {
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

func (s scenario) measureCopy(ctx context.Context, line *slowline.Line, site, hub *end) (string, error) {
	from, to, carried := site, hub, func() int64 { up, _ := line.Carried(); return up }
	if s.down {
		from, to, carried = hub, site, func() int64 { _, down := line.Carried(); return down }
	}
	sources, err := s.fill(from)
	if err != nil {
		return "", err
	}
	servers.Wait(ctx, settleTime)
	began, before, disconnects := time.Now(), carried(), line.Disconnects()
	if _, err := to.js.AddStream(&nats.StreamConfig{Name: "ALL", Sources: sources}); err != nil {
		return "", err
	}
	asking, stopAsking := context.WithCancel(ctx)
	longest := make(chan time.Duration, 1)
	go func() { longest <- longestRequest(asking, hub, site) }()
	var p progress
	err = servers.Await(ctx, copyTimeout, 200*time.Millisecond, func() error { return p.look(s, site, to) })
	took, sent := time.Since(began).Seconds(), float64(carried()-before)
	stopAsking()
	used := fmt.Sprintf("%.0f MB/s", sent/took/1e6)
	if s.kbit > 0 {
		used = fmt.Sprintf("%.0f %%", 100*sent/took/float64(s.kbit*125))
	}
	return fmt.Sprintf("%d × %d × %d | %.1f s | %s | %.2f | %d %% | %.1f s | %d, %d", s.streams, s.count, s.size, took, used,
		sent/float64(s.streams*s.count*s.size), p.fairness, max(<-longest-s.trip, 0).Seconds(), line.Disconnects()-disconnects, p.newLeaders), err
}
