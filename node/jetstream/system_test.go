package jetstream

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/node/jetstream/internal/wire"
)

// newSystem is a hall whose other door is that of the system account.
func newSystem(t testing.TB, cluster *server.ClusterInfo) *hall {
	h := &hall{fixture: newFixture(t)}
	h.node.cluster = cluster
	h.other = newFixtureOn(t, h.member, func(o *Options) { o.Account, o.System, o.Machine, o.Node = "SYS", true, h.machine, h.node })
	return h
}

// asked returns the answer of the system account, "" for silence.
func (h *hall) asked(subject, payload string) string {
	h.Helper()
	inbox := h.other.inbox()
	h.other.send(subject, inbox, "", payload)
	h.run()
	got := h.other.take(inbox)
	if len(got) > 1 {
		h.Fatalf("%s: answers %q", subject, got)
	}
	if len(got) == 0 {
		return ""
	}
	return got[0].payload
}

func three() *server.ClusterInfo {
	return &server.ClusterInfo{Name: "c", Leader: "n1", Replicas: []*server.PeerInfo{{Name: "n2", Peer: "n2"}, {Name: "n3", Peer: "n3", Offline: true}}}
}

func TestSystemRequests(t *testing.T) {
	for _, c := range []struct {
		subject, payload string
		want             server.ErrorIdentifier
	}{
		{"META.LEADER.STEPDOWN", `{"placement":{"preferred":"n9"}}`, server.JSClusterNoPeersErrF},
		{"META.LEADER.STEPDOWN", `{"placement":{"preferred":"n1"}}`, server.JSClusterNoPeersErrF},
		{"META.RESCUE", ``, server.JSBadRequestErr},
		{"META.RESCUE", `{"quorum_needed":"1"}`, server.JSInvalidJSONErr},
		{"META.RESCUE", `{"quorum_needed":1}`, server.JSClusterRescueErr},
		{"SERVER.REMOVE", ``, server.JSBadRequestErr},
		{"SERVER.REMOVE", `{"peer":3}`, server.JSInvalidJSONErr},
		{"SERVER.REMOVE", `{"peer":"n9"}`, server.JSClusterServerNotMemberErr},
		{"SERVER.REMOVE", `{"peer":"n2"}`, server.JSRaftGeneralErrF},
		{"SERVER.EVACUATE", `{"peer":"n2"}`, server.JSPeerRemapErr},
		{"ACCOUNT.STREAM.MOVE.$G.NONE", `{}`, server.JSStreamNotFoundErr},
		{"ACCOUNT.STREAM.MOVE.NOBODY.S", `{}`, server.JSNoAccountErr},
		{"ACCOUNT.STREAM.MOVE.$G.ORDERS", `{"server":"n9"}`, server.JSClusterServerNotMemberErr},
		{"ACCOUNT.STREAM.MOVE.$G.ORDERS", `{"server":"n2"}`, server.JSClusterNoPeersErrF},
		{"ACCOUNT.STREAM.CANCEL_MOVE.$G.ORDERS", ``, server.JSStreamReconfigureNotInProgressErr},
		{"ACCOUNT.PURGE.a/b", ``, server.JSStreamGeneralErrorF},
		{"INFO", ``, server.JSNotEnabledForAccountErr},
	} {
		h := newSystem(t, three())
		h.createStream(orders())
		var response server.ApiResponse
		if err := json.Unmarshal([]byte(h.asked(wire.APIPrefix+c.subject, c.payload)), &response); err != nil || response.Error == nil || response.Error.ErrCode != uint16(c.want) {
			t.Errorf("%s %s: %+v %v, want error %d", c.subject, c.payload, response.Error, err, c.want)
		}
	}
	h := newSystem(t, three())
	if got := h.asked(wire.APIPrefix+"META.LEADER.STEPDOWN", `{"placement":{"preferred":"n2"}}`); !strings.Contains(got, `"success":true`) || len(h.node.stepped) != 1 || h.node.stepped[0] != "n2" {
		t.Errorf("step down: %s, asked to lead: %q", got, h.node.stepped)
	}
	alone := newSystem(t, nil)
	for _, subject := range []string{"META.LEADER.STEPDOWN", "SERVER.REMOVE", "ACCOUNT.STREAM.MOVE.$G.S", "NOSUCH"} {
		if got := alone.asked(wire.APIPrefix+subject, `{"peer":"n1"}`); got != "" {
			t.Errorf("%s on a node that is alone: %s, want silence", subject, got)
		}
	}
}

// Whoever is refused cannot ask what is for the system account.
func TestAccountsWithoutJetStreamAreToldSo(t *testing.T) {
	h := newSystem(t, three())
	for subject, kind := range map[string]string{
		"INFO": server.JSApiAccountInfoResponseType, "STREAM.CREATE.X": server.JSApiStreamCreateResponseType,
		"CONSUMER.DURABLE.CREATE.S.C": server.JSApiConsumerCreateResponseType, "STREAM.MSG.GET.S": server.JSApiMsgGetResponseType,
		"STREAM.PEER.REMOVE.S": server.JSApiStreamRemovePeerResponseType, "CONSUMER.LEADER.STEPDOWN.S.C": server.JSApiConsumerLeaderStepDownResponseType,
		"CONSUMER.CREATE.S.C": server.JSApiConsumerCreateResponseType,
	} {
		var response server.ApiResponse
		if err := json.Unmarshal([]byte(h.asked(RefusedPrefix+subject, "")), &response); err != nil {
			t.Fatal(subject, err)
		}
		if response.Error == nil || response.Error.ErrCode != uint16(server.JSNotEnabledForAccountErr) || response.Type != kind {
			t.Errorf("%s: %s %+v, want %s and error %d", subject, response.Type, response.Error, kind, server.JSNotEnabledForAccountErr)
		}
	}
	for _, subject := range []string{"META.LEADER.STEPDOWN", "ACCOUNT.PURGE.$G", "SERVER.REMOVE"} {
		if got := h.asked(RefusedPrefix+subject, ""); got != "" {
			t.Errorf("%s: %s, want silence", subject, got)
		}
	}
	if len(h.node.stepped) > 0 {
		t.Error("an account without JetStream made the leader step down")
	}
}

// The NATS server appends who asks to the header of a request from another account,
// whatever the client left there.
func TestOthersDoNotSpeakForTheSystemAccount(t *testing.T) {
	const who = "Nats-Request-Info: {\"acc\":\"A\"}\r\n\r\n"
	for _, header := range []string{"NATS/1.0\r\n", "NATS/1.0\r\nA:b", "NATS/1.0\r\nA: b\r", "N", "\r\n"} {
		h := newSystem(t, three())
		h.createStream(orders())
		for _, subject := range []string{"META.LEADER.STEPDOWN", "ACCOUNT.PURGE.$G"} {
			inbox := h.other.inbox()
			h.other.send(wire.APIPrefix+subject, inbox, header+who, "")
			h.run()
			if got := h.other.take(inbox); len(got) > 0 {
				t.Errorf("%s with %q: answered %q, want silence", subject, header, got)
			}
		}
		if h.machine.StreamCount() != 1 || len(h.node.stepped) > 0 {
			t.Errorf("with %q another account gave orders", header)
		}
	}
}

// TestOperatorsHearOfLeaders: the system account is told which account a stream or
// consumer is of.
func TestOperatorsHearOfLeaders(t *testing.T) {
	h := newSystem(t, three())
	const stream, consumer = server.JSAdvisoryStreamLeaderElectedPre + ".ORDERS", server.JSAdvisoryConsumerLeaderElectedPre + ".ORDERS.work"
	for _, subject := range []string{server.JSAdvisoryDomainLeaderElected, stream, consumer} {
		h.bus.heard[subject], h.other.bus.heard[subject] = true, true
	}
	create := func(subject string, body any) {
		payload, err := json.Marshal(body)
		if err != nil {
			t.Fatal(err)
		}
		h.send(wire.APIPrefix+subject, "", "", string(payload))
		h.run()
	}
	config := orders()
	config.Replicas, config.Storage = 3, server.FileStorage
	create("STREAM.CREATE.ORDERS", config)
	create("CONSUMER.CREATE.ORDERS.work", server.CreateConsumerRequest{Stream: "ORDERS", Config: work()})
	h.follow()
	h.other.door.Follow()
	h.lead()
	h.other.door.Lead()
	for of, account := range map[*fixture]string{h.fixture: "", h.other: "$G"} {
		streams, consumers := advisories[server.JSStreamLeaderElectedAdvisory](of, stream), advisories[server.JSConsumerLeaderElectedAdvisory](of, consumer)
		if len(streams) != 2 || len(consumers) != 2 {
			t.Fatalf("told %+v and %+v, want two each", streams, consumers)
		}
		for i := range streams {
			if s, c := streams[i], consumers[i]; s.Account != account || c.Account != account || s.Leader != "n1" || len(s.Replicas) != 3 {
				t.Errorf("told %+v and %+v, want account %q", s, c, account)
			}
		}
	}
	if told := advisories[server.JSDomainLeaderElectedAdvisory](h.other, server.JSAdvisoryDomainLeaderElected); len(told) != 1 || told[0].Leader != "n1" || told[0].Cluster != "c" || len(told[0].Replicas) != 3 {
		t.Errorf("told %+v of the domain", told)
	}
	if told := h.take(server.JSAdvisoryDomainLeaderElected); len(told) != 0 {
		t.Errorf("an account was told %q", told)
	}
}

func TestAccountPurge(t *testing.T) {
	h := newSystem(t, nil)
	h.createStream(orders())
	h.createStream(server.StreamConfig{Name: "X", Subjects: []string{"x"}, Storage: server.FileStorage})
	if got := h.asked(wire.APIPrefix+"ACCOUNT.PURGE.$G", ""); !strings.Contains(got, `"initiated":true`) {
		t.Errorf("purge: %s", got)
	}
	if n := h.machine.StreamCount(); n != 0 || h.number("publisher", "streams") != 0 {
		t.Errorf("%d streams are left, the door of the account has %d", n, h.number("publisher", "streams"))
	}
	if got := h.asked(wire.APIPrefix+"ACCOUNT.PURGE.NOBODY", ""); !strings.Contains(got, `"initiated":true`) {
		t.Errorf("purge of nothing: %s", got)
	}
	if got := h.node.removals; len(got) != 2 || got[1].Account != "$G" || got[1].Stream != "X" {
		t.Errorf("the events would name %+v", got)
	}
}
