package integration

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"holdfast/test/tier"
)

// The commands are those of docs/operate/restore.md.
func TestAPurgeIsUndoneAsTheManualSays(t *testing.T) {
	tier.Long(t)
	requireHoldfast(t)
	t.Parallel()
	page, err := os.ReadFile("../../docs/operate/restore.md")
	must(t, err)
	manual := guide{t: t, text: string(page)}
	recipe := manual.block("inspect --store undo") + manual.block("import --purged")
	cluster := newCluster(t, 3).configureAll(t, "", archiveTable)
	follower := cluster.others(cluster.startFormed(t))[0]
	follower.wantStatusText(t, "archive (dir): up to ", true)
	c := newClient(t, follower)

	create := func(config jetstream.StreamConfig) jetstream.Stream {
		config.Subjects = []string{config.Name + ".*"}
		s, err := c.js.CreateStream(c.ctx, config)
		must(t, err)
		return s
	}
	// publish takes KEY=VALUE, and returns the time of the last message.
	publish := func(s jetstream.Stream, header nats.Header, messages ...string) time.Time {
		for _, message := range messages {
			key, value, _ := strings.Cut(message, "=")
			_, err := c.js.PublishMsg(c.ctx, &nats.Msg{Subject: s.CachedInfo().Config.Name + "." + key, Header: header, Data: []byte(value)})
			must(t, err)
		}
		return c.info(s).State.LastTime
	}
	contents := func(s jetstream.Stream) (all string) {
		state := c.info(s).State
		for sequence := state.FirstSeq; sequence <= state.LastSeq; sequence++ {
			m, err := s.GetMsg(c.ctx, sequence)
			must(t, err)
			all += fmt.Sprintf("%d:%s=%s ", sequence, m.Subject[len(m.Subject)-1:], m.Data)
		}
		return strings.TrimSpace(all)
	}
	undo := func(s jetstream.Stream, moment time.Time, wantCode int) string {
		t.Helper()
		eventually(t, readyLimit, "the archive lags", func() error { return follower.hasArchivedUpTo(moment) })
		script := strings.NewReplacer("sudo holdfast", program, "sudo ", "", "/var/lib/holdfast-archive", follower.path("archive"), "ORDERS", s.CachedInfo().Config.Name,
			"2027-01-05T14:03:00Z", moment.Format(time.RFC3339Nano),
			"tls://admin:PASSWORD@10.0.0.1:4222 --tlsca /etc/holdfast/ca.pem", "nats://"+follower.clientAddress()).Replace(recipe)
		command := exec.Command("sh", "-ec", script)
		command.Dir = t.TempDir()
		out, _ := command.CombinedOutput()
		if command.ProcessState.ExitCode() != wantCode {
			t.Fatalf("%s\n%v: %s", script, command.ProcessState, out)
		}
		return string(out)
	}

	orders, other := create(jetstream.StreamConfig{Name: "ORDERS"}), create(jetstream.StreamConfig{Name: "OTHER"})
	billing := c.consumer(orders, jetstream.ConsumerConfig{Durable: "billing", AckPolicy: jetstream.AckExplicitPolicy})
	publish(other, nil, "a=1", "a=2")
	publish(orders, nil, "a=1", "a=2")
	moment := publish(orders, nats.Header{jetstream.MsgIDHeader: {"in the duplicate window"}}, "a=3")
	c.acknowledge(c.fetch(billing, 1)...)
	must(t, orders.Purge(c.ctx))
	must(t, other.DeleteMsg(c.ctx, 1))
	publish(other, nil, "a=3")
	publish(orders, nil, "a=4")
	for _, report := range []string{"3 messages imported", "0 messages imported, 3 already present"} {
		wantWords(t, undo(orders, moment, 0), report)
		check(t, "the purged stream", contents(orders), "4:a=4 5:a=1 6:a=2 7:a=3")
	}
	scratch := filepath.Join(t.TempDir(), "undo.toml")
	must(t, os.WriteFile(scratch, []byte(`store = "undo"`), 0o600))
	tooEarly, err := exec.Command(program, "restore", "--archive", follower.path("archive"), "--time", time.Now().Add(time.Hour).Format(time.RFC3339), "-c", scratch).CombinedOutput()
	must(t, err)
	wantWords(t, string(tooEarly), "before the time that you asked for")
	check(t, "the other stream", contents(other), "2:a=2 3:a=3")
	check(t, "the consumer's next messages", c.consumerInfo(billing).NumPending, 4)

	values := create(jetstream.StreamConfig{Name: "KV_VALUES", MaxMsgsPerSubject: 5, AllowRollup: true})
	publish(values, nats.Header{jetstream.MsgRollup: {jetstream.MsgRollupAll}}, "r=1")
	moment = publish(values, nil, "a=on", "b=1", "a=off", "b=2")
	must(t, values.Purge(c.ctx))
	publish(values, nil, "a=on")
	for range 2 {
		wantWords(t, undo(values, moment, 0), "2 skipped because their subjects have newer values")
		check(t, "the values", contents(values), "6:a=on 7:r=1 8:b=1 9:b=2")
	}

	// These are no values, so a newer message does not make them worthless.
	events := create(jetstream.StreamConfig{Name: "EVENTS", MaxMsgsPerSubject: 100, AllowRollup: true})
	moment = publish(events, nats.Header{jetstream.MsgRollup: {jetstream.MsgRollupSubject}}, "a=1")
	must(t, events.Purge(c.ctx))
	publish(events, nil, "a=2")
	wantWords(t, undo(events, moment, 1), "1 MISSING: they could push out newer messages of their subjects")
	_, err = c.js.UpdateStream(c.ctx, jetstream.StreamConfig{Name: "EVENTS", Subjects: []string{"EVENTS.*"}, AllowRollup: true})
	must(t, err)
	undo(events, moment, 0)
	check(t, "the events", contents(events), "2:a=2 3:a=1")

	counters, increment := create(jetstream.StreamConfig{Name: "COUNTERS", AllowMsgCounter: true}), nats.Header{"Nats-Incr": {"+2"}}
	moment = publish(counters, increment, "a", "b", "a", "b")
	must(t, counters.Purge(c.ctx))
	publish(counters, increment, "a")
	undo(counters, moment, 0)
	check(t, "the counters", contents(counters), `5:a={"val":"2"} 6:b={"val":"2"} 7:b={"val":"4"}`)

	const bytesOfThree = 3 * (30 + len("RING.a") + 1)
	for _, limits := range []jetstream.StreamConfig{{Name: "FEW", MaxMsgs: 3}, {Name: "RING", MaxBytes: int64(bytesOfThree)}} {
		ring := create(limits)
		moment = publish(ring, nil, "a=1", "a=2", "a=3")
		must(t, ring.Purge(c.ctx))
		publish(ring, nil, "a=4")
		wantWords(t, undo(ring, moment, 1), "1 MISSING: they would push out newer messages")
		_, err = c.js.UpdateStream(c.ctx, jetstream.StreamConfig{Name: limits.Name, Subjects: ring.CachedInfo().Config.Subjects})
		must(t, err)
		undo(ring, moment, 0)
		check(t, "the stream with a higher limit", contents(ring), "4:a=4 5:a=1 6:a=2 7:a=3")
	}

	origin := create(jetstream.StreamConfig{Name: "ORIGIN"})
	publish(origin, nil, "a=1", "a=2", "a=3")
	source := &jetstream.StreamSource{Name: "ORIGIN"}
	for _, config := range []jetstream.StreamConfig{{Name: "MIRROR", Mirror: source}, {Name: "SOURCED", Sources: []*jetstream.StreamSource{source}}} {
		copies, err := c.js.CreateStream(c.ctx, config)
		must(t, err)
		c.awaitCount(config.Name, 3)
		moment = publish(other, nil, "a=later than the copies")
		must(t, copies.Purge(c.ctx, jetstream.WithPurgeKeep(1)))
		wantWords(t, undo(copies, moment, 1), "1 already present, 2 MISSING: they were copied from another stream, and neither")
		config.Name += "2" // the remedy
		_, err = c.js.CreateStream(c.ctx, config)
		must(t, err)
		c.awaitCount(config.Name, 3)
	}

	// The messages are past their max_age before the recipe begins.
	brief := create(jetstream.StreamConfig{Name: "BRIEF", MaxAge: 500 * time.Millisecond})
	moment = publish(brief, nil, "a=1")
	c.awaitCount("BRIEF", 0)
	wantWords(t, undo(brief, moment, 0), "1 messages imported")
	check(t, "the copy has a new timestamp", c.info(brief).State.LastTime.After(moment.Add(500*time.Millisecond)), true)
}

// hasArchivedUpTo takes a moment to wait for, because a status may be older than the last acknowledgement.
func (n *node) hasArchivedUpTo(moment time.Time) error {
	var status struct {
		Commit   uint64
		Archives []struct {
			Index uint64
			Time  time.Time
		}
	}
	err := n.member().Get("/status", &status)
	if err == nil && status.Archives[0].Index < status.Commit {
		err = fmt.Errorf("it has %d of %d entries", status.Archives[0].Index, status.Commit)
	}
	if err == nil && status.Archives[0].Time.Before(moment) {
		err = fmt.Errorf("it ends at %v, before %v", status.Archives[0].Time, moment)
	}
	return err
}
