package cli

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"holdfast/node/machine"
	"holdfast/test/servers"
)

// addJobs gives a station the stream JOBS, with the consumer worker.
func (s *station) addJobs(subject string, count int) {
	s.create(jetstream.StreamConfig{Name: "JOBS", Subjects: []string{subject}})
	letters := "dead." + subject
	s.create(jetstream.StreamConfig{Name: "DEAD", Subjects: []string{letters, letters + ".>"}})
	worker := jetstream.ConsumerConfig{Durable: "worker", AckWait: 10 * generous, MaxDeliver: 5, Metadata: map[string]string{machine.DeadLetterKey: letters}}
	sure(s.js.CreateConsumer(s.t.Context(), "JOBS", worker))
	s.publish(subject, "job", count)
}

func (s *station) nextJob() jetstream.Msg {
	return sure(sure(s.js.Consumer(s.t.Context(), "JOBS", "worker")).Next(jetstream.FetchMaxWait(generous)))
}

func TestAnAckLeavesTheJobsOfAnotherSiteAlone(t *testing.T) {
	t.Parallel()
	leafs, console := stationAddress(t), servers.Address(t)
	startStation(t, "", fmt.Sprintf("jetstream { domain: hub }\nleafnodes { listen: %q }", leafs))
	const settings = "jetstream { domain: %s }\nleafnodes { remotes: [{url: 'nats://%s'}] }"
	north := startStation(t, fmt.Sprintf("cluster.name = 'north'\nhttp.listen = %q", console), fmt.Sprintf(settings, "north", leafs)).connect()
	south := startStation(t, "cluster.name = 'south'", fmt.Sprintf(settings, "south", leafs)).connect()
	north.addJobs("north", 2)
	south.addJobs("south", 2)
	first := north.nextJob()
	north.nextJob()
	south.nextJob()
	south.nextJob()
	// The subscriptions of south's consumer travel ahead of this one.
	sure(south.js.Conn().Subscribe("marker", func(m *nats.Msg) { m.Respond([]byte("linked")) }))
	awaitText(t, north.response("marker"), "linked")

	north.must(first.DoubleAck(t.Context()))
	response := sure(http.Post("http://"+console+"/v1/streams/JOBS/consumers/worker/give-up?seq=2", "application/json", nil))
	response.Body.Close()
	equal(t, "the console's response", response.StatusCode, http.StatusOK)
	for domain, want := range map[string]int{"north": 0, "south": 2} { // the request follows the acks on their way
		js := sure(jetstream.NewWithDomain(north.js.Conn(), domain, jetstream.WithDefaultTimeout(generous)))
		equal(t, "the open jobs of "+domain, sure(js.Consumer(t.Context(), "JOBS", "worker")).CachedInfo().NumAckPending, want)
	}
}

func TestAcksStayShortWhileAPermissionNeedsThat(t *testing.T) {
	t.Parallel()
	const warning = `the permission "$JS.ACK.JOBS.worker.>" of user "w" covers only acks without the domain`
	link := fmt.Sprintf("jetstream { domain: north }\nleafnodes { listen: %q }\n", stationAddress(t))
	permitting := func(subjects string) string {
		return link + `authorization { users [{user: w, password: p, permissions: {publish: ["jobs", "$JS.API.>", ` + subjects + `]}}] }`
	}
	short, both := permitting(`"$JS.ACK.JOBS.worker.>"`), permitting(`"$JS.ACK.JOBS.worker.>", "$JS.ACK.*.*.JOBS.worker.>"`)
	s := startStation(t, "", short).connect(nats.UserInfo("w", "p"))
	s.addJobs("jobs", 3)
	for _, step := range []struct{ settings, prefix, status string }{
		{short, "$JS.ACK.JOBS.", "covers only acks"},
		{both, "$JS.ACK.north.", "!covers only acks"},
		{short, "$JS.ACK.JOBS.", "covers only acks"},
	} {
		s.reloadWith(step.settings)
		job := s.nextJob()
		if !strings.HasPrefix(job.Reply(), step.prefix) {
			t.Errorf("the ack goes to %s, want %s", job.Reply(), step.prefix)
		}
		s.must(job.DoubleAck(t.Context()))
		awaitText(t, func() string { return fmt.Sprint(s.node.Status().Problems) }, step.status)
	}
	expect(t, "check -c "+s.file, 0, warning)
}
