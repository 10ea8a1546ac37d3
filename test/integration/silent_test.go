package integration

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/nats-io/nats.go/jetstream"

	"holdfast/test/tier"
)

// silenceEvents counts the events about silent subjects, by MEMBER:KIND:SUBJECT.
func (n *node) silenceEvents(t *testing.T) (all map[string]int) {
	var list struct {
		Events []struct {
			Member, Kind, Text string
			Also               []string
		}
	}
	must(t, json.Unmarshal([]byte(n.run(t, 0, "events", "--json")), &list))
	all = map[string]int{}
	for _, e := range list.Events {
		for _, member := range append(e.Also, e.Member) {
			if strings.Contains(e.Kind, "silen") || e.Kind == "subject_returned" {
				all[fmt.Sprint(member, ":", e.Kind, ":", strings.Split(e.Text, `"`)[1])]++
			}
		}
	}
	return all
}

func TestASilenceOutlastsElectionsAndRestartsWithoutANewEvent(t *testing.T) {
	tier.Long(t)
	requireHoldfast(t)
	t.Parallel()
	c := newCluster(t, 3)
	for _, n := range c.nodes {
		n.settings = quickFindings
		n.start(t)
	}
	leader := c.waitReady(t)
	follower := c.others(leader)[0]
	want := map[string]int{}
	awaitAll := func(silent int, event string, recorders ...*node) {
		t.Helper()
		for _, n := range recorders {
			want[n.name+":"+event] = 1
		}
		for _, n := range c.nodes {
			if n.running() {
				n.awaitMetric(t, fmt.Sprintf(`holdfast_stream_silent_subjects{account="$G",stream="R"} %d`, silent))
			}
		}
	}
	checkEvents := func() {
		t.Helper()
		check(t, "the events", fmt.Sprint(follower.silenceEvents(t)), fmt.Sprint(want))
	}
	app := newClient(t, follower)
	config := jetstream.StreamConfig{Name: "R", Subjects: []string{"r.>"}, Metadata: map[string]string{"holdfast.expect_every": "1s"}}
	_, err := app.js.CreateStream(app.ctx, config)
	must(t, err)
	app.mustPublish("r.1", "-18.5")
	awaitAll(1, "subject_silent:r.1", c.nodes...)
	wantWords(t, follower.run(t, 0, "status"), `FINDING: stream "R" of account $G has 1 silent subject: "r.1" (last message arrived at `)
	wantWords(t, follower.run(t, 0, "events"), `SILENT: subject "r.1" of stream "R"`)

	leader.stop(t)
	app.mustPublish("r.2", "-18.5")
	awaitAll(2, "subject_silent:r.2", c.others(leader)...)
	leader.start(t)
	c.waitReady(t)
	awaitAll(2, "")
	checkEvents()

	for _, n := range c.nodes {
		n.stop(t)
	}
	for _, n := range c.nodes {
		n.start(t)
	}
	c.waitReady(t)
	awaitAll(2, "")
	app = newClient(t, follower)
	stream, err := app.js.Stream(app.ctx, "R")
	must(t, err)
	must(t, stream.Purge(app.ctx, jetstream.WithPurgeSubject("r.1")))
	awaitAll(1, "silence_ended:r.1", c.nodes...)
	checkEvents()
}
