package node_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"holdfast/test/servers"
	"holdfast/test/servers/inprocess"
)

const auditedAccounts = `
accounts {
  APP {
    jetstream: enabled
    users: [
      {user: admin, password: pw}
      {user: denied, password: pw, permissions: {publish: {deny: ["$JS.ACK.>"]}}}
    ]
    exports: [{stream: "out.>"}]
  }
  AUDIT {
    jetstream: enabled
    users: [{user: auditor, password: pw}]
    imports: [{stream: {account: APP, subject: "out.>"}}]
  }
}
`

func (s *jobSite) await(check func() error) {
	s.t.Helper()
	s.must(servers.Await(s.t.Context(), 10*time.Second, 10*time.Millisecond, check))
}

// createAudit creates a stream in another account or cluster.
func (s *jobSite) createAudit(nc *nats.Conn, subjects ...string) jetstream.Stream {
	js, err := jetstream.New(nc)
	s.must(err)
	audit, err := js.CreateStream(s.t.Context(), jetstream.StreamConfig{Name: "AUDIT", Subjects: subjects})
	s.must(err)
	return audit
}

// wantCopy checks that a stream gets a message without a header as its last one.
func (s *jobSite) wantCopy(audit jetstream.Stream, subject string, seq uint64) {
	s.t.Helper()
	s.await(func() error {
		m, err := audit.GetLastMsgForSubject(s.t.Context(), subject)
		if err == nil && (m.Sequence != seq || len(m.Header) > 0) {
			return fmt.Errorf("the copy is message %d with the header %v, want message %d", m.Sequence, m.Header, seq)
		}
		return err
	})
}

func TestAnImportingAccountStoresACopyOfAResult(t *testing.T) {
	n := inprocess.Start(t, servers.Cluster{Include: auditedAccounts})
	s := newJobSite(t, n, "admin")
	audit := s.createAudit(s.login(n, "auditor"), "out.>")
	denied := s.login(n, "denied")
	s.wantResponse(denied, "out.x", s.nextJob(), "may not publish")

	s.wantResponse(s.js.Conn(), "out.y", s.nextJob(), `"acked":true`)
	s.wantCopy(audit, "out.y", 1)
}

// A subscriber sees the header as a copy has it. That form must not take anybody past the permissions.
func TestTheHeaderOfACopyAcknowledgesNoJob(t *testing.T) {
	n := inprocess.Start(t, servers.Cluster{Include: auditedAccounts})
	s := newJobSite(t, n, "admin")
	results, err := s.js.Conn().SubscribeSync("out.x")
	s.must(err)
	s.wantResponse(s.js.Conn(), "out.x", s.nextJob(), `"acked":true`)
	seen, err := results.NextMsg(10 * time.Second)
	s.must(err)
	mark, _, _ := strings.Cut(seen.Header.Get("Holdfast-Ack"), "JOBS.")
	job := strings.Replace(s.nextJob(), "$JS.ACK.", mark, 1)
	s.wantResponse(s.login(n, "denied"), "out.x", job, `"err_code":10003`)
	s.wantResults(1)
}

// startHub returns a hub, and the configuration of a site that dials it.
func startHub(t *testing.T) (hub *inprocess.Node, site string) {
	address, err := servers.FreeAddress()
	if err != nil {
		t.Fatal(err)
	}
	hub = inprocess.Start(t, servers.Cluster{Name: "hub", Include: fmt.Sprintf("jetstream {domain: hub}\nleafnodes {listen: %q}", address)})
	return hub, fmt.Sprintf("jetstream {domain: site}\nleafnodes {remotes: [{urls: [\"nats://%s\"]}]}\n", address)
}

func TestAHubStoresACopyOfAResultAndDoesNotRespond(t *testing.T) {
	hub, site := startHub(t)
	s := newJobSite(t, inprocess.Start(t, servers.Cluster{Name: "site", Include: site}), "admin")
	worker := s.js.Conn()
	audit := s.createAudit(s.login(hub, "admin"), "out.>", "hub.>")
	s.await(func() error { // the response follows the subscriptions of the stream
		_, err := worker.Request("hub.ready", nil, 10*time.Second)
		return err
	})
	job := s.nextJob()
	s.wantResponse(worker, "hub.only", job, `"err_code":10003`)

	inbox := worker.NewInbox()
	responses, err := worker.SubscribeSync(inbox)
	s.must(err)
	s.must(worker.PublishMsg(&nats.Msg{Subject: "out.x", Reply: inbox, Header: nats.Header{"Holdfast-Ack": {job}}}))
	s.wantCopy(audit, "out.x", 2)
	response, err := responses.NextMsg(10 * time.Second)
	s.must(err)
	if !strings.Contains(string(response.Data), `"acked":true`) {
		t.Errorf("the response is %s", response.Data)
	}
	_, err = worker.Request("hub.last", nil, 10*time.Second) // the hub responds in order
	s.must(err)
	if more, _, _ := responses.Pending(); more > 0 {
		t.Errorf("the worker gets %d more responses", more)
	}
	s.wantResults(1)
}

func TestOneMemberTakesResultsForAStreamBehindAMapping(t *testing.T) {
	_, site := startHub(t)
	cluster := inprocess.StartCluster(t, servers.Cluster{Name: "site", Include: site + `mappings: {"old.a": "out.mapped"}`}, 3)
	s := newJobSite(t, cluster[0], "admin")
	result := &nats.Msg{Subject: "out.x", Header: nats.Header{"Holdfast-Ack": {s.nextJob()}}}
	var refusals []error
	for _, n := range cluster {
		response, err := s.login(n, "admin").RequestMsg(result, 10*time.Second)
		s.must(err)
		if strings.Contains(string(response.Data), `"acked":true`) {
			s.wantResults(1)
			return
		}
		refusals = append(refusals, errors.New(string(response.Data)))
	}
	t.Errorf("no member takes the result: %v", errors.Join(refusals...))
}
