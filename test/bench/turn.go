package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"slices"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"holdfast/test/servers"
	"holdfast/test/slowdisk"
)

const (
	// startTime bounds the wait for the first stream.
	startTime = 60 * time.Second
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
	program string
	disks   disks
	single  bool // one node runs jobLoads and singleLoads
	round   int  // from 0
	results *results
	script  []load // runs instead of the chosen loads, unless it is nil

	cluster     *cluster
	slow        *slowdisk.Disks // nil unless syncs are delayed
	startedIn   time.Duration
	load        load         // the one that runs
	connections []*nats.Conn // of that load
}

// warmUp is the time that a load runs before it is measured.
func (t *turn) warmUp() time.Duration { return min(t.length/4, 500*time.Millisecond) }

// countsWrites reports whether the kernel counts the bytes that the nodes write.
func (t *turn) countsWrites() bool { return fileSystem(t.disks.dir) != "tmpfs" }

// add records a figure of the running load. An empty detail marks the load's main figure.
func (t *turn) add(detail string, u *unit, value float64) {
	f := figure{t.load.title, detail, u}
	t.results.add(t.target, f, value)
	fmt.Fprintf(os.Stderr, "  %-68s %s\n", f.title(), u.format(value))
}

func (t *turn) run(ctx context.Context) (err error) {
	place := servers.Here()
	if t.disks.syncTime > 0 {
		slow, err := slowdisk.New(t.disks.syncTime)
		if err != nil {
			return err
		}
		defer slow.Close()
		t.slow = slow
		place = slow.Place
	}
	if t.cluster, err = newCluster(t.target, t.program, t.disks.dir, t.secret, t.nodes()); err != nil {
		return err
	}
	defer func() {
		t.disconnect()
		t.cluster.stop()
		err = errors.Join(err, os.RemoveAll(t.cluster.Folder))
	}()
	began, first := time.Now(), t.cluster.nodes[0]
	for _, n := range t.cluster.nodes {
		if err := n.StartAt(place); err != nil {
			return err
		}
	}
	if t.target == limit {
		var stop func()
		if err := servers.Await(ctx, startTime, pollTime, func() (err error) {
			stop, err = startResponder(first.Address(servers.ClientPort), first.Name)
			return err
		}); err != nil {
			return err
		}
		defer stop()
	}
	if err := t.firstStream(ctx); err != nil {
		return errors.Join(err, t.cluster.dead(), fmt.Errorf("the log of n1 ends:\n%s", first.LastLines(20)))
	}
	t.startedIn = time.Since(began)
	if t.fill > 0 && t.target != limit {
		if err := t.fillStore(ctx); err != nil {
			return errors.Join(err, t.cluster.dead())
		}
	}
	return t.runLoads(ctx)
}

// nodes is the size of the turn's cluster.
func (t *turn) nodes() int {
	if t.single || t.target == limit {
		return 1
	}
	return replicas
}

// chosenLoads returns the loads that were chosen and belong to this turn.
func (t *turn) chosenLoads() []load {
	all := loads
	if t.single {
		all = slices.Concat(jobLoads, singleLoads)
	}
	return slices.DeleteFunc(slices.Clone(all), func(l load) bool { return !slices.Contains(t.loads, l.name) || !l.suits(t) })
}

// runLoads runs the chosen loads. It goes on after a failure as long as all nodes run.
func (t *turn) runLoads(ctx context.Context) (failures error) {
	script := t.script
	if script == nil {
		script = t.chosenLoads()
	}
	for _, t.load = range script {
		t.disconnect()
		if err := t.load.run(t, ctx); err != nil {
			failures = errors.Join(failures, fmt.Errorf("%s: %w", t.load.name, err))
		}
		if err := errors.Join(t.cluster.dead(), ctx.Err()); err != nil {
			return errors.Join(failures, err)
		}
	}
	return failures
}

// firstStream waits until a stream can be created, which every target has to
// do before anything can be measured.
func (t *turn) firstStream(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, startTime)
	defer cancel()
	for {
		js, err := t.connect(t.cluster.nodes[0])
		if err == nil {
			err = t.createStream(ctx, js, streamConfig("first"))
		}
		if err == nil {
			return nil
		}
		if t.cluster.dead() != nil || !servers.Wait(ctx, pollTime) {
			return fmt.Errorf("create the first stream: %w", err)
		}
	}
}

// connect connects to a node until the running load ends.
func (t *turn) connect(n *node) (jetstream.JetStream, error) {
	nc, err := nats.Connect(n.URL(), nats.IgnoreDiscoveredServers(), nats.MaxReconnects(0))
	if err != nil {
		return nil, err
	}
	t.connections = append(t.connections, nc)
	return jetstream.New(nc, jetstream.WithPublishAsyncTimeout(ackTime))
}

func (t *turn) disconnect() {
	for _, nc := range t.connections {
		nc.Close()
	}
	t.connections = nil
}

// stream creates a stream unless it exists, and returns its leader.
func (t *turn) stream(ctx context.Context, config jetstream.StreamConfig) (*node, error) {
	ctx, cancel := context.WithTimeout(ctx, startTime)
	defer cancel()
	js, err := t.connect(t.cluster.nodes[0])
	if err == nil {
		err = t.createStream(ctx, js, config)
	}
	if err != nil {
		return nil, fmt.Errorf("create stream %s: %w", config.Name, err)
	}
	return t.awaitLeader(ctx, func(ctx context.Context) (*jetstream.ClusterInfo, error) {
		s, err := js.Stream(ctx, config.Name)
		if err != nil {
			return nil, err
		}
		return s.CachedInfo().Cluster, nil
	})
}

// awaitLeader repeats a lookup until it names a leader.
func (t *turn) awaitLeader(ctx context.Context, lookUp func(context.Context) (*jetstream.ClusterInfo, error)) (leader *node, err error) {
	err = servers.Await(ctx, startTime, pollTime, func() error {
		ctx, cancel := context.WithTimeout(ctx, time.Second)
		defer cancel()
		info, err := lookUp(ctx)
		if err != nil {
			return fmt.Errorf("look up the leader: %w", err)
		}
		if t.single { // its consumers name no leader
			leader = t.cluster.nodes[0]
		} else if info != nil {
			leader = t.cluster.named(info.Leader)
		}
		if leader == nil {
			return errors.New("no leader was elected")
		}
		return nil
	})
	return leader, err
}

// createStream creates a stream on all nodes as soon as the cluster does that. A young one may
// not know yet that all of its members are there, and nats-server drops requests
// before it knows a leader. It returns the last refusal.
func (t *turn) createStream(ctx context.Context, js jetstream.JetStream, config jetstream.StreamConfig) error {
	config.Replicas = t.nodes()
	request, err := json.Marshal(config)
	if err != nil {
		return err
	}
	nc := js.Conn()
	inbox := nc.NewInbox()
	answers, err := nc.SubscribeSync(inbox) // to any of the requests
	if err != nil {
		return err
	}
	defer answers.Unsubscribe()
	for {
		err := nc.PublishRequest(fmt.Sprintf(server.JSApiStreamCreateT, config.Name), inbox, request)
		if err == nil {
			err = refusal(answers)
		}
		if err == nil || ctx.Err() != nil {
			return err
		}
		time.Sleep(pollTime)
	}
}

// refusal waits for an answer of the API, for at most askTime; nil: it was granted.
func refusal(answers *nats.Subscription) error {
	m, err := answers.NextMsg(askTime)
	if err != nil {
		return err
	}
	var answer struct{ Error *jetstream.APIError }
	if err := json.Unmarshal(m.Data, &answer); err != nil || answer.Error == nil {
		return err
	}
	return answer.Error
}

func streamConfig(name string) jetstream.StreamConfig {
	return jetstream.StreamConfig{Name: name, Subjects: []string{name + ".>"}, Storage: jetstream.FileStorage}
}
