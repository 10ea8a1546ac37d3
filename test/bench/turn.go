package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"holdfast/test/internal/benchmark"
	"holdfast/test/internal/benchmark/must"
	"holdfast/test/servers"
)

const (
	// startTime bounds the wait for the first stream.
	startTime = 60 * time.Second
	// stopTime is how long a node may take to stop before it is killed.
	stopTime = 15 * time.Second
	// pollTime is the pause between two looks at something that comes by itself.
	pollTime = 10 * time.Millisecond
	// askTime is how long a request may go without an answer before it is repeated.
	askTime  = 50 * time.Millisecond
	replicas = 3
)

// turn is one target's turn: a fresh cluster, all loads, and its end.
type turn struct {
	*options
	target  *servers.Target
	disks   disks
	single  bool // one node runs jobLoads and singleLoads
	round   int  // from 0
	results *benchmark.Results

	cluster   *benchmark.Cluster
	startedIn time.Duration

	load             load // the one that runs
	*benchmark.Scope      // of that load
}

// warmUp is the time that a load runs before it is measured.
func (t *turn) warmUp() time.Duration { return min(t.Length/4, 500*time.Millisecond) }

// countsWrites reports whether the kernel counts the bytes that the nodes write.
func (t *turn) countsWrites() bool { return fileSystem(t.disks.dir) != "tmpfs" }

// add records a figure of the running load. An empty detail marks the load's main figure.
func (t *turn) add(detail string, u *benchmark.Unit, value float64) {
	t.results.Add(t.target, t.load.title, detail, u, value)
}

// run starts the nodes and runs the loads. It goes on after a failure as long as all nodes run.
func (t *turn) run(s *benchmark.Scope, loads []load) {
	t.createCluster(s, t.secret)
	began, first := time.Now(), t.cluster.Nodes[0]
	t.cluster.Start()
	if t.target == limit {
		s.Await(startTime, pollTime, func() error {
			stop, err := startResponder(first.Address(servers.ClientPort), first.Name)
			if err == nil {
				s.Cleanup(stop)
			}
			return err
		})
	}
	must.Do(t.try(s, load{name: "the start", run: func(t *turn) {
		t.firstStream()
		t.startedIn = time.Since(began)
		if t.fill > 0 && t.target != limit {
			t.fillStore()
		}
	}}))
	var failures error
	for _, l := range loads {
		failures = errors.Join(failures, t.try(s, l))
		if t.cluster.Dead() != nil || s.Ctx.Err() != nil {
			break
		}
	}
	must.Do(failures)
}

func (t *turn) createCluster(s *benchmark.Scope, secret string) {
	t.cluster = &benchmark.Cluster{Target: t.target, Program: t.programs[t.target.Source], Size: replicas, SyncTime: t.disks.syncTime}
	t.cluster.Name, t.cluster.Secret = "bench", secret
	if t.single || t.target == limit {
		t.cluster.Size = 1
	}
	t.cluster.Create(s, t.disks.dir)
}

// try runs a load in a scope of its own, so that its clients do not burden the next one.
func (t *turn) try(s *benchmark.Scope, l load) error {
	err := benchmark.Run(s.Ctx, func(s *benchmark.Scope) {
		t.Scope, t.load = s, l
		l.run(t)
	})
	if err = errors.Join(err, t.cluster.Dead()); err != nil {
		return fmt.Errorf("%s: %w", l.name, err)
	}
	return nil
}

// chosenLoads returns the loads that were chosen and belong to this turn.
func (t *turn) chosenLoads() []load {
	all := loads
	if t.single {
		all = slices.Concat(jobLoads, singleLoads)
	}
	return slices.DeleteFunc(slices.Clone(all), func(l load) bool { return !slices.Contains(t.loads, l.name) || !l.suits(t) })
}

// meter begins a measurement of all nodes.
func (t *turn) meter() func() benchmark.Usage { return benchmark.Meter(t.cluster.Nodes...) }

// measure returns what all nodes use during some work, and profiles them meanwhile.
func (t *turn) measure(work func()) benchmark.Usage {
	defer t.profile()()
	used := t.meter()
	work()
	return used()
}

// profile begins processor profiles of Holdfast's leader and of one follower, if -profiles asks for them. Of several
// variants of Holdfast, it takes the first. The result waits until they are saved.
func (t *turn) profile() (wait func()) {
	first := slices.IndexFunc(t.targets, func(target *servers.Target) bool { return target.Source == benchmark.Holdfast.Source })
	if t.Profiles == "" || first < 0 || t.target != t.targets[first] {
		return func() {}
	}
	roles := map[string]*servers.Node{}
	for _, n := range t.cluster.Nodes {
		if s, err := n.Status(); err == nil && s.Leader == n.Name {
			roles["leader"] = n
		} else {
			roles["follower"] = n
		}
	}
	var waits []func()
	for role, n := range roles {
		waits = append(waits, t.Profile(t.Scope, n, t.load.name+"-"+role))
	}
	return func() {
		for _, wait := range waits {
			wait()
		}
	}
}

// firstStream waits until a stream can be created, which every target has to do before anything can be measured.
func (t *turn) firstStream() {
	t.cluster.Await(t.Ctx, startTime, pollTime, func() error {
		js, err := t.dial(t.cluster.Nodes[0])
		if err != nil {
			return err
		}
		return createStream(t.Ctx, js, streamConfig("first"), t.cluster.Size)
	})
}

// dial connects to a node until the running load ends.
func (t *turn) dial(n *servers.Node) (jetstream.JetStream, error) {
	nc, err := nats.Connect(n.URL(), nats.IgnoreDiscoveredServers(), nats.MaxReconnects(0))
	if err != nil {
		return nil, err
	}
	t.Cleanup(nc.Close)
	return jetstream.New(nc, jetstream.WithPublishAsyncTimeout(ackTime))
}

// connect is dial for a node that serves.
func (t *turn) connect(n *servers.Node) jetstream.JetStream { return must.Get(t.dial(n)) }

// stream creates a stream unless it exists, and returns its leader.
func (t *turn) stream(config jetstream.StreamConfig) *servers.Node {
	js := t.connect(t.cluster.Nodes[0])
	must.Do(createStream(t.Ctx, js, config, t.cluster.Size))
	return t.awaitLeader(func(ctx context.Context) (*jetstream.ClusterInfo, error) {
		s, err := js.Stream(ctx, config.Name)
		if err != nil {
			return nil, err
		}
		return s.CachedInfo().Cluster, nil
	})
}

// awaitLeader repeats a lookup until it names a leader.
func (t *turn) awaitLeader(lookUp func(context.Context) (*jetstream.ClusterInfo, error)) (leader *servers.Node) {
	t.Await(startTime, pollTime, func() error {
		ctx, cancel := context.WithTimeout(t.Ctx, time.Second)
		defer cancel()
		info, err := lookUp(ctx)
		if err != nil {
			return fmt.Errorf("look up the leader: %w", err)
		}
		if t.single { // its consumers name no leader
			leader = t.cluster.Nodes[0]
		} else if info != nil {
			leader = t.cluster.Named(info.Leader)
		}
		if leader == nil {
			return errors.New("no leader was elected")
		}
		return nil
	})
	return leader
}

// createStream creates a stream as soon as the cluster does that. A young one may not know yet that all of its members
// are there, and nats-server drops requests before it knows a leader. It returns the last refusal.
func createStream(ctx context.Context, js jetstream.JetStream, config jetstream.StreamConfig, replicas int) error {
	config.Replicas = replicas
	request, nc := must.Get(json.Marshal(config)), js.Conn()
	responses := must.Get(nc.SubscribeSync(nc.NewInbox())) // to any of the requests
	defer responses.Unsubscribe()
	return servers.Await(ctx, startTime, pollTime, func() error {
		must.Do(nc.PublishRequest(fmt.Sprintf(server.JSApiStreamCreateT, config.Name), responses.Subject, request))
		m, err := responses.NextMsg(askTime)
		if err == nil {
			err = refusal(m)
		}
		if err != nil {
			return fmt.Errorf("create stream %s: %w", config.Name, err)
		}
		return nil
	})
}

// refusal returns the error in a response of the JetStream API.
func refusal(m *nats.Msg) error {
	var response server.ApiResponse
	if err := json.Unmarshal(m.Data, &response); err != nil {
		return err
	}
	return response.ToError()
}

func streamConfig(name string) jetstream.StreamConfig {
	return jetstream.StreamConfig{Name: name, Subjects: []string{name + ".>"}, Storage: jetstream.FileStorage}
}
