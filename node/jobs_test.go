package node_test

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
	"golang.org/x/crypto/bcrypt"

	"holdfast/test/servers"
	"holdfast/test/servers/inprocess"
)

const jobAccounts = `
accounts {
  APP {
    jetstream: enabled
    users: [
      {user: admin, password: pw}
      {user: worker, password: pw, permissions: {publish: ["out.>", "$JS.ACK.JOBS.work.>"]}}
      {user: sensor, password: pw, permissions: {publish: ["out.>"]}}
      {user: denied, password: pw, permissions: {publish: {deny: ["$JS.ACK.>"]}}}
    ]
    exports: [{service: "out.service"}]
    imports: [{stream: {account: OTHER, subject: "out.stream"}}]
  }
  OTHER {
    jetstream: enabled
    users: [{user: stranger, password: pw}]
    exports: [{stream: "out.stream"}]
    imports: [{service: {account: APP, subject: "out.service"}}]
  }
}
`

const jobUsers = `
[[user]]
name = "admin"
password_hash = "HASH"
admin = true

[[user]]
name = "worker"
password_hash = "HASH"
publish = ["out.>"]
consume = ["JOBS/work"]
write_buckets = ["totals"]

[[user]]
name = "sensor"
password_hash = "HASH"
publish = ["out.>"]

[[user]]
name = "reader"
password_hash = "HASH"
publish = ["out.>"]
read = ["JOBS"]
`

// jobSite has a consumer that lets a publish acknowledge its jobs, and a stream for their results.
type jobSite struct {
	t        *testing.T
	js       jetstream.JetStream
	consumer jetstream.Consumer
}

func (s *jobSite) must(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

func (s *jobSite) login(n *inprocess.Node, user string) *nats.Conn {
	address, err := url.Parse(n.ClientURL())
	s.must(err)
	nc, err := nats.Connect(address.Host, nats.UserInfo(user, "pw"), nats.CustomInboxPrefix("_REPLY."+user))
	s.must(err)
	s.t.Cleanup(nc.Close)
	return nc
}

func newJobSite(t *testing.T, n *inprocess.Node, user string) *jobSite {
	s := &jobSite{t: t}
	var err error
	s.js, err = jetstream.New(s.login(n, user))
	s.must(err)
	for _, name := range []string{"JOBS", "OUT"} {
		_, err = s.js.CreateStream(t.Context(), jetstream.StreamConfig{Name: name, Subjects: []string{strings.ToLower(name) + ".>"}})
		s.must(err)
	}
	s.consumer, err = s.js.CreateConsumer(t.Context(), "JOBS", jetstream.ConsumerConfig{Durable: "work", Metadata: map[string]string{"holdfast.ack_in_publish": "true"}})
	s.must(err)
	return s
}

func (s *jobSite) nextJob() string {
	_, err := s.js.Publish(s.t.Context(), "jobs.new", nil)
	s.must(err)
	job, err := s.consumer.Next()
	s.must(err)
	return job.Reply()
}

func (s *jobSite) wantResponse(nc *nats.Conn, subject, job, text string) {
	s.t.Helper()
	response, err := nc.RequestMsg(&nats.Msg{Subject: subject, Header: nats.Header{"Holdfast-Ack": {job}}}, 10*time.Second)
	s.must(err)
	if !strings.Contains(string(response.Data), text) || !json.Valid(response.Data) {
		s.t.Errorf("%s gets %s on %s, want %s", nc.Opts.User, response.Data, subject, text)
	}
}

// wantResults checks that so many jobs are acknowledged and have a result, and that no result has a header.
func (s *jobSite) wantResults(count int) {
	s.t.Helper()
	out, err := s.js.Stream(s.t.Context(), "OUT")
	s.must(err)
	info, err := s.consumer.Info(s.t.Context())
	s.must(err)
	if stored := out.CachedInfo().State.Msgs; stored != uint64(count) || info.AckFloor.Stream != stored {
		s.t.Fatalf("%d results and %d acks, want %d", stored, info.AckFloor.Stream, count)
	}
	for seq := range uint64(count) {
		m, err := out.GetMsg(s.t.Context(), seq+1)
		s.must(err)
		if header := fmt.Sprint(m.Header); strings.Contains(header, "Holdfast") {
			s.t.Errorf("the stored header is %s", header)
		}
	}
}

func TestOnlyAClientThatMayAckAJobDoesSoInAPublish(t *testing.T) {
	cluster := inprocess.StartCluster(t, servers.Cluster{Include: jobAccounts}, 3)
	s := newJobSite(t, cluster[0], "admin")
	for i, n := range cluster {
		job := s.nextJob()
		s.wantResponse(s.login(n, "sensor"), "out.x", job, "may not publish")
		s.wantResponse(s.login(n, "denied"), "out.x", job, "may not publish")
		s.wantResults(i)
		worker := s.login(n, "worker")
		s.wantResponse(worker, "out.x", job, `"acked":true`)
		s.wantResponse(worker, "out.x", job, `"err_code":20001`)
		s.wantResults(i + 1)
	}
}

func TestAnImportAcknowledgesNoJob(t *testing.T) {
	n := inprocess.Start(t, servers.Cluster{Include: jobAccounts})
	s := newJobSite(t, n, "admin")
	job, stranger := s.nextJob(), s.login(n, "stranger")
	s.wantResponse(stranger, "out.service", job, "cannot be checked")

	// The response to an imported stream stays in the importing account.
	responses, err := s.js.Conn().SubscribeSync("response")
	s.must(err)
	s.must(s.js.Conn().Flush())
	s.must(stranger.PublishMsg(&nats.Msg{Subject: "out.stream", Reply: "response", Header: nats.Header{"Holdfast-Ack": {job}}}))
	response, err := responses.NextMsg(10 * time.Second)
	s.must(err)
	if !strings.Contains(string(response.Data), "cannot be checked") {
		t.Errorf("the response is %s", response.Data)
	}
	s.wantResults(0)
}

func TestALeafNodeAcknowledgesNoJob(t *testing.T) {
	address, err := servers.FreeAddress()
	if err != nil {
		t.Fatal(err)
	}
	n := inprocess.Start(t, servers.Cluster{Include: jobAccounts + fmt.Sprintf("leafnodes { listen: %q }", address)})
	s := newJobSite(t, n, "admin")
	job := s.nextJob()
	hub := &url.URL{Scheme: "nats", User: url.UserPassword("admin", "pw"), Host: address}
	leaf, err := server.NewServer(&server.Options{DontListen: true, NoSigs: true, LeafNode: server.LeafNodeOpts{Remotes: []*server.RemoteLeafOpts{{URLs: []*url.URL{hub}}}}})
	s.must(err)
	leaf.Start()
	defer leaf.Shutdown()
	s.must(servers.Await(t.Context(), 10*time.Second, 10*time.Millisecond, func() error {
		if !leaf.GlobalAccount().SubscriptionInterest("out.x") {
			return errors.New("the leaf node does not know the stream")
		}
		return nil
	}))
	nc, err := nats.Connect("", nats.InProcessServer(leaf))
	s.must(err)
	defer nc.Close()
	s.wantResponse(nc, "out.x", job, "cannot be checked")
	s.wantResults(0)
}

func TestAUserNeedsTheConsumerToAckInAPublish(t *testing.T) {
	hash, err := bcrypt.GenerateFromPassword([]byte("pw"), bcrypt.MinCost)
	if err != nil {
		t.Fatal(err)
	}
	n := inprocess.Start(t, servers.Cluster{Tables: strings.ReplaceAll(jobUsers, "HASH", string(hash))})
	s := newJobSite(t, n, "admin")
	job := s.nextJob()
	s.wantResponse(s.login(n, "sensor"), "out.x", job, "may not publish")
	s.wantResponse(s.login(n, "reader"), "out.x", job, "user reader may not")
	s.wantResults(0)
	s.wantResponse(s.login(n, "worker"), "out.x", job, `"acked":true`)
	s.wantResults(1)

	_, err = s.js.CreateKeyValue(t.Context(), jetstream.KeyValueConfig{Bucket: "totals"})
	s.must(err)
	worker, job := s.login(n, "worker"), s.nextJob()
	for _, try := range []struct{ revision, response string }{{"7", `"err_code":10071`}, {"0", `"acked":true`}, {"0", `"err_code":20001`}} {
		header := nats.Header{"Holdfast-Ack": {job}, jetstream.ExpectedLastSubjSeqHeader: {try.revision}}
		response, err := worker.RequestMsg(&nats.Msg{Subject: "$KV.totals.sum", Header: header}, 10*time.Second)
		s.must(err)
		if !strings.Contains(string(response.Data), try.response) {
			t.Errorf("a compare-and-set at revision %s gets %s, want %s", try.revision, response.Data, try.response)
		}
	}
}
