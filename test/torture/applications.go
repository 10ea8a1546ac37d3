package main

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"holdfast/test/servers"
)

const (
	deadStream     = "DEAD"
	readingsStream = "READINGS"
	eventsStream   = "EVENTS"
	alertsStream   = "ALERTS"
	settingsStream = "KV_settings"
	// sitePace keeps the load of a year light.
	sitePace = 100 * time.Millisecond
)

// applications are the clients of a site, each with the least rights that it needs.
type applications struct {
	*load
	settings, readings, gauges history
	workers                    *reader
	device                     *device
	gauge                      *gauge
	screen                     *screen
	watchers                   []*watcher

	admin, hubAdmin jetstream.JetStream
	sensors         []jetstream.JetStream // one at each node
}

// startApplications creates the streams that site.toml does not declare, and starts the workers and the watchers.
func startApplications(ctx context.Context, s *site, now func() time.Duration) (*applications, error) {
	a := &applications{load: &load{cluster: s.cluster, now: now, pause: sitePace, ledger: history{stream: ledgerStream}, work: history{stream: workStream}}}
	a.settings.stream, a.readings.stream = settingsStream, readingsStream
	a.reading, a.endRead = context.WithCancel(ctx)
	a.publishing, a.endPublishing = context.WithCancel(ctx)
	s.atClose(a.close)
	var errs []error
	login := func(n *node, user string) jetstream.JetStream {
		js, err := s.login(n, user)
		errs = append(errs, err)
		return js
	}
	a.admin, a.hubAdmin = login(s.nodes[0], "admin"), login(s.hub.nodes[0], "admin")
	var workers []jetstream.JetStream
	for _, n := range s.nodes {
		a.sensors, workers = append(a.sensors, login(n, "sensor")), append(workers, login(n, "worker"))
		a.watchers = append(a.watchers, &watcher{name: n.Name, js: login(n, "display")})
		a.ledger.publishers = append(a.ledger.publishers, &publisher{name: "once-" + n.Name, inOrder: true, once: true})
		a.work.publishers = append(a.work.publishers, &publisher{name: "job-" + n.Name, inOrder: true, once: true})
	}
	a.settings.publishers = []*publisher{{name: "key"}}
	var err error
	a.device, err = newDevice(s.nodes[1], now)
	if err := errors.Join(err, errors.Join(errs...)); err != nil {
		return nil, err
	}
	a.readings.publishers = []*publisher{&a.device.publisher}
	if err := a.addPlant(s); err != nil {
		return nil, err
	}
	a.workers = a.reader(&a.work, workName)
	for i, js := range workers {
		a.pull(js, a.workers, workStream, workName)
		a.consumers.Go(func() { a.watchers[i].run(a.reading) })
	}
	for _, config := range []jetstream.StreamConfig{
		{Name: readingsStream, Subjects: []string{"readings.>"}},
		{Name: gaugesStream, Subjects: []string{"gauges.>"}},
		{Name: eventsStream, Subjects: []string{"events.>"}, Discard: jetstream.DiscardNew},
		{Name: alertsStream, Subjects: []string{"alerts.>"}, MaxAge: 2 * day},
	} {
		err := patiently(ctx, func() error {
			_, err := a.admin.CreateStream(ctx, config)
			return err
		})
		if err != nil {
			return nil, fmt.Errorf("create stream %s: %w", config.Name, err)
		}
	}
	if err := patiently(ctx, func() error { return a.screen.subscribe(ctx) }); err != nil {
		return nil, fmt.Errorf("subscribe the screen: %w", err)
	}
	return a, nil
}

// addPlant adds the gauge and the screen. They trust the same authority as the device.
func (a *applications) addPlant(s *site) error {
	password, err := s.password("plant")
	network := &plantNetwork{nodes: s.nodes, password: password, tls: a.device.tls, now: a.now}
	a.gauge = &gauge{plantNetwork: network, messages: publisher{once: true}}
	a.gauges = history{stream: gaugesStream, publishers: []*publisher{&a.gauge.messages}}
	a.screen = &screen{plantNetwork: network, holding: map[uint16]int{}}
	s.atClose(a.screen.turnOff)
	return err
}

// publish runs the publishers until stopPublishing.
func (a *applications) publish(ctx context.Context) {
	a.publishing, a.endPublishing = context.WithCancel(ctx)
	for i, js := range a.sensors {
		ledger, work := a.ledger.publishers[i], a.work.publishers[i]
		a.publishers.Go(func() { a.send(js, ledger, "ledger."+ledger.name) })
		a.publishers.Go(func() { a.send(js, work, "work."+work.name) })
	}
	a.publishers.Go(func() { a.send(a.sensors[2], a.settings.publishers[0], "$KV.settings.") })
	a.publishers.Go(func() { a.gauge.run(a.publishing) })
	a.screen.turnOn(ctx)
	a.publishers.Go(func() {
		for servers.Wait(a.publishing, 2*sitePace) {
			if len(a.device.pending) < 10 {
				a.device.measure(0)
			}
			_ = a.device.flush() // it keeps the readings for its next try
		}
	})
}

func (a *applications) stopPublishing() {
	a.endPublishing()
	a.publishers.Wait()
}

// update changes the configuration of a stream.
func (a *applications) update(ctx context.Context, name string, change func(*jetstream.StreamConfig)) error {
	return a.withStream(ctx, name, func(s jetstream.Stream) error {
		config := s.CachedInfo().Config
		change(&config)
		_, err := a.admin.UpdateStream(ctx, config)
		return err
	})
}

func (a *applications) purge(ctx context.Context, name string) error {
	return a.withStream(ctx, name, func(s jetstream.Stream) error { return s.Purge(ctx) })
}

// withStream tries something that may be repeated, as the administrator, until it works.
func (a *applications) withStream(ctx context.Context, name string, do func(jetstream.Stream) error) error {
	return patiently(ctx, func() error {
		s, err := a.admin.Stream(ctx, name)
		if err != nil {
			return err
		}
		return do(s)
	})
}

// patiently waits until a probe returns nil. Its limit finds a wedge, and says nothing about speed.
func patiently(ctx context.Context, probe func() error) error {
	return servers.Await(ctx, wholeTime, 100*time.Millisecond, probe)
}

// watcher keeps a copy of the bucket's keys. It begins anew with each connection, because revisions are reused after
// a loss, as applications.md warns.
type watcher struct {
	name string
	js   jetstream.JetStream
	keys sync.Map
}

func (w *watcher) run(ctx context.Context) {
	for rest(ctx, w.watch(ctx)) {
	}
}

func (w *watcher) watch(ctx context.Context) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	reconnects := w.js.Conn().Stats().Reconnects
	go func() {
		for w.js.Conn().Stats().Reconnects == reconnects && servers.Wait(ctx, sitePace) {
		}
		cancel()
	}()
	kv, err := w.js.KeyValue(ctx, "settings")
	if err != nil {
		return err
	}
	opening := time.AfterFunc(callTime, cancel)
	watching, err := kv.WatchAll(ctx)
	opening.Stop()
	if err != nil {
		return err
	}
	w.keys.Clear()
	for entry := range watching.Updates() {
		if entry != nil {
			w.keys.Store(entry.Key(), true)
		}
	}
	return errEnded
}
