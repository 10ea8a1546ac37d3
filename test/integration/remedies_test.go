package integration

import (
	"crypto/rand"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"holdfast/test/servers/mqttclient"
	"holdfast/test/tier"
)

// trouble is one stream of a node, at which a test causes a finding and carries its remedy out.
type trouble struct {
	*client
	node   *node
	mqtt   string // the address
	config jetstream.StreamConfig
	stream jetstream.Stream
}

func (tr *trouble) open(config jetstream.StreamConfig) {
	config.Name, config.Subjects = tr.config.Name, []string{tr.config.Name + ".>"}
	tr.config, tr.stream = config, tr.create(config)
}

func (tr *trouble) update(change func(*jetstream.StreamConfig)) {
	change(&tr.config)
	_, err := tr.js.UpdateStream(tr.ctx, tr.config)
	must(tr.t, err)
}

func (tr *trouble) fill(count int, payload string) {
	for range count {
		tr.mustPublish(tr.config.Name+".job", payload)
	}
}

func (tr *trouble) worker(config jetstream.ConsumerConfig) jetstream.Consumer {
	config.Durable = "w"
	consumer, err := tr.stream.CreateOrUpdateConsumer(tr.ctx, config)
	must(tr.t, err)
	return consumer
}

// await waits until the stream has a finding of a kind with these words in its cause and its remedy.
func (tr *trouble) await(kind string, words ...string) (found finding) {
	tr.t.Helper()
	eventually(tr.t, readyLimit, "no finding "+kind, func() error {
		all, err := tr.node.findings()
		at := slices.IndexFunc(all, func(f finding) bool {
			lacks := func(word string) bool { return !strings.Contains(f.Cause+" → "+f.Remedy, word) }
			return f.Stream == tr.config.Name && f.Kind == kind && !slices.ContainsFunc(words, lacks)
		})
		if at < 0 {
			return fmt.Errorf("the findings are %v, %v", all, err)
		}
		found = all[at]
		return nil
	})
	return found
}

// awaitOnly waits until the stream has findings of these kinds only.
func (tr *trouble) awaitOnly(kinds ...string) {
	tr.t.Helper()
	eventually(tr.t, readyLimit, "a finding stays", func() error {
		all, err := tr.node.findings()
		at := slices.IndexFunc(all, func(f finding) bool { return f.Stream == tr.config.Name && !slices.Contains(kinds, f.Kind) })
		if at >= 0 {
			return fmt.Errorf("%v", all[at])
		}
		return err
	})
}

func (tr *trouble) awaitMessages(want uint64) {
	tr.t.Helper()
	eventually(tr.t, readyLimit, "the stream's messages", func() error {
		if got := tr.info(tr.stream).State.Msgs; got != want {
			return fmt.Errorf("it has %d, want %d", got, want)
		}
		return nil
	})
}

// commandIn returns the words of the first command in a remedy.
func commandIn(remedy string) []string { return strings.Fields(strings.Split(remedy, "`")[1]) }

// remedies has the stories. Only the counts that end with `holdfast losses --clear` may be left after one.
var remedies = map[string]func(t *testing.T, tr *trouble){
	"GIVEN_UP": func(t *testing.T, tr *trouble) {
		tr.open(jetstream.StreamConfig{Retention: jetstream.WorkQueuePolicy})
		w := tr.worker(jetstream.ConsumerConfig{MaxDeliver: 1, AckWait: time.Hour})
		tr.fill(12, "x")
		for _, m := range tr.fetch(w, 12) {
			do(t, m.Nak())
		}
		f := tr.await("lost_messages", "12 unacknowledged messages to max_deliver")
		command := regexp.MustCompile("`nats request '(.+)' '(.+)'`").FindStringSubmatch(f.Remedy)
		tr.api(strings.TrimPrefix(command[1], "$JS.API."), command[2])
		tr.acknowledge(tr.fetch(w, 12)...)
		tr.awaitMessages(0)
		tr.awaitOnly()
	},
	"LATE_ACKS": func(_ *testing.T, tr *trouble) {
		tr.open(jetstream.StreamConfig{Retention: jetstream.WorkQueuePolicy})
		w := tr.worker(jetstream.ConsumerConfig{MaxDeliver: 1, AckWait: 100 * time.Millisecond})
		tr.fill(10, "x")
		held := tr.fetch(w, 10)
		tr.await("lost_messages", "has lost 10")
		tr.acknowledge(held...)
		tr.awaitOnly()
	},
	"INACTIVE": func(_ *testing.T, tr *trouble) {
		tr.open(jetstream.StreamConfig{})
		tr.fill(3, "x")
		tr.worker(jetstream.ConsumerConfig{InactiveThreshold: 100 * time.Millisecond})
		tr.await("lost_messages", `the removed consumer "w"`, "3 unread messages to inactive_threshold", "create the consumer again", "from sequence 1 on")
		tr.acknowledge(tr.fetch(tr.worker(jetstream.ConsumerConfig{}), 3)...)
		tr.awaitOnly()
	},
	"NOT_DURABLE": func(_ *testing.T, tr *trouble) {
		tr.open(jetstream.StreamConfig{MaxMsgs: 10})
		w := tr.consumer(tr.stream, jetstream.ConsumerConfig{Name: "w", InactiveThreshold: 7 * 24 * time.Hour})
		tr.fill(50, "x")
		tr.await("lost_messages", "40 unread messages to max_msgs")
		tr.acknowledge(tr.fetch(w, 10)...)
		tr.awaitOnly("lost_messages")
	},
	"LETTERS": func(t *testing.T, tr *trouble) {
		tr.open(jetstream.StreamConfig{})
		dead := tr.create(jetstream.StreamConfig{Name: "DEAD", Subjects: []string{"dead"}, MaxMsgs: 1})
		w := tr.worker(jetstream.ConsumerConfig{Metadata: map[string]string{"holdfast.dead_letter": "dead"}})
		tr.fill(3, "x")
		for _, m := range tr.fetch(w, 3) {
			do(t, m.Term())
		}
		tr.await("dead_letters", "has 1 dead letter", "delete them from their stream")
		do(t, dead.Purge(tr.ctx))
		tr.awaitOnly()
		tr.config.Name = "DEAD"
		tr.await("lost_messages", `stream "DEAD" has lost 2 dead letters to max_msgs (sequence 1-2)`)
	},
	"DELAYED": func(t *testing.T, tr *trouble) {
		tr.open(jetstream.StreamConfig{MaxAge: 200 * time.Millisecond, AllowMsgSchedules: true})
		delay := func(d time.Duration) {
			job := nats.NewMsg("DELAYED.later.1")
			job.Header.Set("Nats-Schedule", "@at "+time.Now().Add(d).UTC().Format(time.RFC3339))
			job.Header.Set("Nats-Schedule-Target", "DELAYED.due")
			_, err := tr.js.PublishMsg(tr.ctx, job)
			must(t, err)
		}
		delay(time.Hour)
		tr.await("lost_messages", "1 pending schedule to max_age", "raise the stream's max_age", `add "max_age" to the metadata "holdfast.intended_losses"`)
		tr.update(func(c *jetstream.StreamConfig) { c.MaxAge = 0 })
		delay(2 * time.Second)
		tr.acknowledge(tr.fetch(tr.worker(jetstream.ConsumerConfig{FilterSubject: "DELAYED.due"}), 1)...)
		tr.update(func(c *jetstream.StreamConfig) { c.Metadata = map[string]string{"holdfast.intended_losses": "max_age"} })
		tr.awaitOnly()
	},
	"FULL": func(t *testing.T, tr *trouble) {
		tr.open(jetstream.StreamConfig{MaxMsgs: 1, Discard: jetstream.DiscardNew})
		for range 4 {
			do(t, tr.js.Conn().Publish("FULL.a", nil))
		}
		tr.await("refused_messages", "has refused 3 messages because of max_msgs", "raise the stream's max_msgs", "`holdfast losses --clear`")
		tr.update(func(c *jetstream.StreamConfig) { c.MaxMsgs = 2 })
		tr.fill(1, "x")
	},
	"WILDCARD": func(t *testing.T, tr *trouble) {
		var err error
		tr.stream, err = tr.js.Stream(tr.ctx, "WILDCARD")
		must(t, err)
		device := mqttclient.Connect(t, tr.mqtt, mqttclient.Options{})
		device.Publishes(1, "WILDCARD/a", "missed")
		f := tr.await("wrong_wildcard", `"WILDCARD/#" is a NATS subject`)
		tr.update(func(c *jetstream.StreamConfig) { c.Subjects = []string{strings.Split(f.Remedy, `"`)[1]} })
		tr.awaitOnly()
		device.Publishes(1, "WILDCARD/a", "stored")
		check(t, "the stream", strings.Join(tr.contents(tr.stream), " "), "stored")
	},
	"SILENT": func(_ *testing.T, tr *trouble) {
		tr.open(jetstream.StreamConfig{Metadata: map[string]string{"holdfast.expect_every": "1s"}})
		tr.fill(1, "x")
		tr.await("silent_subjects", `has 1 silent subject: "SILENT.job" (last message arrived at `, `metadata "holdfast.expect_except"`)
		tr.update(func(c *jetstream.StreamConfig) { c.Metadata["holdfast.expect_except"] = "SILENT.job" })
		tr.awaitOnly()
		tr.awaitMessages(1)
	},
	"SHORT": func(_ *testing.T, tr *trouble) {
		tr.open(jetstream.StreamConfig{MaxMsgs: 2, Metadata: map[string]string{"holdfast.expect_every": "1h"}})
		tr.fill(3, "x")
		tr.await("short_history", "cannot notice silent senders", `shorten its metadata "holdfast.expect_every"`)
		tr.update(func(c *jetstream.StreamConfig) {
			c.Metadata["holdfast.expect_every"], c.Metadata["holdfast.expect_except"] = "1s", "SHORT.job"
		})
		tr.awaitOnly()
	},
	"MIRROR": func(t *testing.T, tr *trouble) {
		tier.NATS(t) // a later skip would leave a stopped mirror on the shared cluster
		origin := jetstream.StreamConfig{Name: "ORIGIN", Subjects: []string{"origin"}}
		tr.create(origin)
		tr.config.Mirror = &jetstream.StreamSource{Name: origin.Name}
		createMirror := func() {
			var err error
			tr.stream, err = tr.js.CreateStream(tr.ctx, tr.config)
			must(t, err)
		}
		createMirror()
		tr.mustPublish("origin", "old")
		tr.awaitMessages(1)
		do(t, tr.js.DeleteStream(tr.ctx, origin.Name))
		tr.create(origin)
		tr.mustPublish("origin", "new")
		f := tr.await("stopped_mirror", `its origin "ORIGIN"`, "delete it and create it again")
		remedy, operator := commandIn(f.Remedy), guide{t: t, directory: t.TempDir()}
		operator.shell("NATS_URL=" + tr.node.clientAddress() + " " + strings.Join(remedy, " "))
		var saved struct{ State jetstream.StreamState }
		must(t, json.Unmarshal([]byte(textOf(t, operator.path(remedy[len(remedy)-1]+"/backup.json"))), &saved))
		check(t, "saved messages", saved.State.Msgs, 1)
		do(t, tr.js.DeleteStream(tr.ctx, tr.config.Name))
		createMirror()
		tr.awaitMessages(1)
		check(t, "the mirror", strings.Join(tr.contents(tr.stream), " "), "new")
		tr.awaitOnly()
	},
	"SKIPS": func(t *testing.T, tr *trouble) {
		tr.create(jetstream.StreamConfig{Name: "EARLIER", Subjects: []string{"earlier"}})
		tr.mustPublish("earlier", "old")
		tr.open(jetstream.StreamConfig{Duplicates: time.Hour})
		tr.fill(1, "own")
		must(t, tr.stream.Purge(tr.ctx))
		setSources := func(sources ...*jetstream.StreamSource) {
			tr.update(func(c *jetstream.StreamConfig) { c.Sources = sources })
		}
		setSources(&jetstream.StreamSource{Name: "EARLIER"})
		tr.await("skipped_messages", `1 message of its new source "EARLIER" up to sequence 1`, "an early opt_start_time")
		awaitOutput(t, []string{"losses", "--monitor", tr.node.monitorAddress()}, `1 message of its new source "EARLIER"`)
		setSources()
		setSources(&jetstream.StreamSource{Name: "EARLIER", OptStartTime: new(time.Date(2000, 1, 1, 0, 0, 0, 0, time.UTC))})
		tr.awaitMessages(1)
		tr.awaitOnly()
		for _, subject := range []string{"SKIPS.job", "earlier"} {
			_, err := tr.js.Publish(tr.ctx, subject, nil, jetstream.WithMsgID("1"))
			must(t, err)
		}
		tr.await("skipped_messages", `1 message of its source "EARLIER" with a Nats-Msg-Id`, `add "duplicate_id"`)
		tr.update(func(c *jetstream.StreamConfig) {
			c.Metadata = map[string]string{"holdfast.intended_losses": "duplicate_id"}
		})
		tr.awaitOnly()
	},
	"SMALL_PULLS": func(t *testing.T, tr *trouble) {
		tr.open(jetstream.StreamConfig{})
		w := tr.worker(jetstream.ConsumerConfig{})
		tr.fill(1, strings.Repeat("x", 2000))
		_, err := w.FetchBytes(1000)
		must(t, err)
		tr.await("small_pulls", "max_bytes of 1000", "raise max_bytes in the worker")
		tr.awaitOnly("small_pulls")
		batch, err := w.FetchBytes(3000)
		must(t, err)
		tr.acknowledge(<-batch.Messages())
		tr.awaitOnly()
	},
	"UNATTENDED": func(_ *testing.T, tr *trouble) {
		tr.open(jetstream.StreamConfig{MaxAge: time.Hour})
		w := tr.worker(jetstream.ConsumerConfig{})
		tr.fill(2, "x")
		tr.await("no_worker", "start a worker")
		tr.await("will_lose_messages", "start or add workers")
		tr.acknowledge(tr.fetch(w, 2)...)
		tr.awaitOnly()
	},
	"AT_THE_LIMIT": func(_ *testing.T, tr *trouble) {
		tr.open(jetstream.StreamConfig{})
		w := tr.worker(jetstream.ConsumerConfig{MaxAckPending: 1, AckWait: time.Hour})
		tr.fill(2, "x")
		tr.fetch(w, 1)
		tr.await("max_ack_pending", "raise max_ack_pending")
		tr.fetch(tr.worker(jetstream.ConsumerConfig{MaxAckPending: 2, AckWait: time.Hour}), 1)
		tr.awaitOnly()
	},
	"SLOW": func(_ *testing.T, tr *trouble) {
		tr.open(jetstream.StreamConfig{})
		w := tr.worker(jetstream.ConsumerConfig{AckWait: 100 * time.Millisecond})
		tr.fill(1, "x")
		for range 3 {
			tr.fetch(w, 1)
		}
		tr.await("redelivering", "raise ack_wait")
		tr.acknowledge(tr.fetch(tr.worker(jetstream.ConsumerConfig{AckWait: time.Hour}), 1)...)
		tr.awaitOnly()
	},
}

func TestTheRemedyOfAFindingEndsItsProblem(t *testing.T) {
	requireHoldfast(t)
	t.Parallel()
	c := newCluster(t, 3)
	for _, n := range c.nodes {
		n.settings = quickFindings
	}
	c.stan = "[[stream]]\nname = 'WILDCARD'\nsubjects = ['WILDCARD/#']\n" // only a start accepts that subject
	addresses := c.listenForMQTT(t, "")
	for _, n := range c.nodes {
		n.start(t)
	}
	follower := c.others(c.waitReady(t))[0]
	t.Run("at once", func(t *testing.T) {
		var stories sync.WaitGroup
		for name, story := range remedies {
			stories.Go(func() { // they mostly wait, so they need no slots of parallel tests
				t.Run(name, func(t *testing.T) {
					if name == "MIRROR" { // its remedy needs the nats command
						tier.Long(t)
					}
					story(t, &trouble{client: newClient(t, follower), node: follower, mqtt: addresses[follower], config: jetstream.StreamConfig{Name: name}})
				})
			})
		}
		stories.Wait()
	})
	var status struct {
		Problems []struct{ Severity, Kind string }
	}
	_, body, err := get(follower.monitorURL("/status"))
	do(t, err, json.Unmarshal(body, &status))
	wantWords(t, fmt.Sprint(status.Problems), "{finding lost_messages} {finding refused_messages}")
	wantWords(t, follower.run(t, 0, "losses"), `stream "FULL" has refused:`, "3 messages because of max_msgs", "2 dead letters to max_msgs")
	follower.run(t, 0, "losses", "--clear", "--yes")
	follower.awaitFindings(t)
}

func TestTheRemedyOfAnOldBackupEndsIt(t *testing.T) {
	requireHoldfast(t)
	t.Parallel()
	c := newCluster(t, 1)
	n := c.nodes[0]
	n.settings = quickFindings
	c.configureAll(t, "", "").startFormed(t)
	n.stop(t)
	lastBackup := time.Now().Add(-73 * time.Hour).UTC().Format(time.RFC3339)
	must(t, os.WriteFile(filepath.Join(n.store(), "last-backup"), []byte(lastBackup), 0o600))
	c.startFormed(t)

	f := n.awaitFindings(t, "old_backup:")[0]
	check(t, "the cause", f.Cause, "the last backup is 3 days old")
	file := n.path("new.backup")
	remedy := strings.NewReplacer("CONFIG", n.path("holdfast.toml"), "FILE", file).Replace(f.Remedy)
	n.run(t, 0, commandIn(remedy)[1:]...)
	mustPipe(t, "restore", "--check", "--file", file)
	n.awaitFindings(t)
}

func TestTheRemediesOfAnArchiveThatIsBehindEndItsLag(t *testing.T) {
	requireHoldfast(t)
	t.Parallel()
	c := newCluster(t, 1)
	n := c.nodes[0]
	n.settings = quickFindings
	c.configureAll(t, "", archiveTable+"max_bytes_per_second = 10000\n").startFormed(t)
	app := newClient(t, n)
	app.create(jetstream.StreamConfig{Name: "S", Subjects: []string{"s"}})
	incompressible := make([]byte, 900_000)
	rand.Read(incompressible)
	app.mustPublish("s", string(incompressible))
	awaitCaughtUp := func() {
		c.awaitArchives(t)
		n.awaitFindings(t)
	}

	wantWords(t, n.awaitFindings(t, "archive_behind:")[0].Remedy, "raise archive.max_bytes_per_second and restart the node")
	n.stop(t)
	c.configureAll(t, "", archiveTable+"max_bytes_per_second = 100000000\n").startFormed(t)
	awaitCaughtUp()

	n.pause(t)
	do(t, os.Rename(n.path("archive"), n.path("moved")), os.WriteFile(n.path("archive"), nil, 0o600))
	n.resume(t)
	newClient(t, n).mustPublish("s", "x")
	f := n.awaitFindings(t, "archive_behind:")[0]
	wantWords(t, f.Cause+f.Remedy, "not a directory", "remove that cause")
	n.pause(t)
	do(t, os.Remove(n.path("archive")), os.Rename(n.path("moved"), n.path("archive")))
	n.resume(t)
	awaitCaughtUp()
}
