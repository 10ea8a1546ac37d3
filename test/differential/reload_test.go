package differential

import (
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"

	"holdfast/test/servers"
	"holdfast/test/testcert"
	"holdfast/test/tier"
)

// withAccounts returns a configuration with the accounts SYS and A, and further ones.
func withAccounts(further ...string) string {
	return "system_account: SYS\njetstream { domain: D }\naccounts {\nSYS { users [{user: sys, password: sys}] }\n" +
		"A { jetstream: enabled, users [{user: a, password: a}], exports [{stream: 'news.>'}, {service: 'S.>'}] }\n" + strings.Join(further, "\n") + "\n}\n"
}

func password(user string) nats.Option { return nats.UserInfo(user, user) }

const accountB = "B { jetstream: enabled, users [{user: b, password: b}] }"

func TestAccountsComeAndGoInAnyOrder(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	e := startEstate(t, 3, withAccounts(), "")
	leader, early, late := e.roles()
	a := e.connect(late, password("a"))
	e.must(a.create("S", 3))
	stop, term := e.keepPublishing(a, "S.x"), e.hosts[leader].node.Status().Term

	// The leader does not know the account yet. A client's subscription from that time must not get lost.
	e.reload(withAccounts(accountB), early)
	b := e.connect(early, password("b"))
	sub, err := b.SubscribeSync("core")
	e.must(errors.Join(err, b.Flush()))
	if _, err := b.Request(server.JSApiAccountInfo, nil, 10*time.Second); !errors.Is(err, nats.ErrNoResponders) {
		t.Errorf("a request before the leader has the account: %v, want no responders", err)
	}
	e.reload(withAccounts(accountB), leader)
	e.must(e.connect(leader, password("b")).create("T", 3))
	e.reload(withAccounts(accountB), late)
	lateB := e.connect(late, password("b"))
	e.must(errors.Join(lateB.put("T.x"), b.put("T.x"), b.reads("T", 2), lateB.reads("T", 2), lateB.Publish("core", nil)))
	_, err = sub.NextMsg(10 * time.Second)
	e.must(err)

	// One node loses the account by mistake, and gets it back. Then the leader does, under load.
	e.reloadWithLoss(withAccounts(), late)
	e.awaitDropped(lateB)
	e.must(b.put("T.x"))
	e.reload(withAccounts(accountB), late)
	e.must(e.connect(late, password("b")).reads("T", 3))
	e.must(b.create("FLOOD", 3))
	for range 3000 {
		e.must(b.PublishRequest("FLOOD.x", "nobody", make([]byte, 1000)))
	}
	e.reloadWithLoss(withAccounts(), leader)
	e.reload(withAccounts(accountB), leader)
	e.await("the account is served again", func() error { return b.reads("T", 3) })

	// Its streams outlast its removal from all nodes.
	e.reloadWithLoss(withAccounts(), late, leader, early)
	e.awaitDropped(b)
	e.reload(withAccounts(accountB), leader, early, late)
	e.must(e.connect(early, password("b")).reads("T", 3))
	e.must(a.reads("S", stop()))
	if now := e.hosts[leader].node.Status().Term; now != term {
		t.Errorf("the term went from %d to %d", term, now)
	}

	// The new account is served by another leader too.
	e.stop(leader)
	e.await("the next leader serves", func() error { return e.connect(late, password("b")).reads("T", 3) })
}

func TestAReloadAppliesUsersAndLimits(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	e := startEstate(t, 1, withAccounts("B { users [{user: b, password: b}, {user: gone, password: gone}, {user: changed, password: changed}] }"), "")
	a, b, gone, changed := e.connect(0, password("a")), e.connect(0, password("b")), e.connect(0, password("gone")), e.connect(0, password("changed"))
	e.must(a.create("S", 1))
	stop := e.keepPublishing(a, "S.x")
	refused := func(err error, code nats.ErrorCode) {
		t.Helper()
		if errorCode(err) != code {
			t.Errorf("%v, want the error %d", err, code)
		}
	}
	refused(b.create("T", 1), nats.JSErrCodeJetStreamNotEnabledForAccount)

	e.reload("max_payload: 2MB\n"+withAccounts(`B { jetstream { max_streams: 1, max_ack_pending: 7 }, limits { max_connections: 2, max_leafnodes: 0 }, users [
		{user: b, password: b, permissions: {publish: {deny: "T.secret"}}}, {user: changed, password: new}] }`), 0)
	e.awaitDropped(gone)
	e.awaitDropped(changed)
	e.must(errors.Join(b.create("T", 1), b.Publish("T.secret", nil), b.put("T.x"), b.reads("T", 1)))
	refused(b.create("U", 1), 10027)
	_, err := b.js.AddConsumer("T", &nats.ConsumerConfig{Durable: "C", AckPolicy: nats.AckExplicitPolicy, MaxAckPending: 8})
	refused(err, 10121)
	second := e.connect(0, nats.UserInfo("changed", "new"))
	_, err = second.js.Publish("T.large", make([]byte, 3<<19))
	e.must(err)
	if _, err := e.tryConnect(0, password("b")); !errors.Is(err, nats.ErrMaxAccountConnectionsExceeded) {
		t.Errorf("a third client: %v", err)
	}

	e.reload(withAccounts("B { jetstream { max_streams: 2 }, users [{user: b, password: b}] }"), 0)
	e.must(b.create("U", 1))
	_, err = b.Request("$JS.D.API.STREAM.INFO.U", nil, 10*time.Second)
	e.must(err)
	e.reloadWithLoss(withAccounts("B { users [{user: b, password: b}] }"), 0)
	refused(b.create("V", 1), nats.JSErrCodeJetStreamNotEnabledForAccount)
	e.must(a.reads("S", stop()))
}

func TestAReloadAppliesImports(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	for _, size := range []int{1, 3} {
		e := startEstate(t, size, withAccounts(accountB), "")
		all := []int{0, 1, 2}[:size]
		a, b := e.connect(0, password("a")), e.connect(size-1, password("b"))
		e.must(errors.Join(a.create("S", 1), b.create("news", 1), b.create("again", 1)))
		importing := func(imports string) string {
			return withAccounts("B { jetstream: enabled, users [{user: b, password: b}], imports ["+imports+"] }",
				"C { users [{user: c, password: c}], imports [{service: {account: A, subject: 'S.>'}}] }")
		}
		const news = "{stream: {account: A, subject: 'news.>'}}"
		stored := 0
		for _, c := range []struct {
			imports     string
			news, again int // the copies that the streams have got so far
		}{
			{news, 1, 0},
			{news + ", {stream: {account: A, subject: 'news.x'}, prefix: again}", 2, 1}, // overlapping imports need intakes
			{news + ", {stream: {account: A, subject: 'news.x'}, prefix: again}", 3, 2},
			{news, 4, 2},
			{"", 4, 2},
		} {
			e.reload(importing(c.imports), all...)
			e.must(errors.Join(a.Publish("news.x", nil), a.put("S.x"), e.connect(0, password("c")).put("S.x"), b.put("news.own")))
			stored++
			e.await(c.imports, func() error { return errors.Join(b.reads("news", c.news+stored), b.reads("again", c.again)) })
		}
	}
}

func TestAReloadChangesAllOrNothing(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	authority := testcert.NewAuthority(t)
	authority.Issue(2, 1)
	secured := fmt.Sprintf("tls { cert_file: %q, key_file: %q }\n", authority.Files.Cert, authority.Files.Key)
	e := startEstate(t, 1, secured+withAccounts(), "")
	secure := nats.Secure(&tls.Config{InsecureSkipVerify: true})
	sys, h := e.connect(0, password("sys"), secure), e.hosts[0]
	request := func(settings string) string {
		t.Helper()
		e.write(0, secured+settings)
		m, err := sys.Request("$SYS.REQ.SERVER."+sys.ConnectedServerId()+".RELOAD", nil, 10*time.Second)
		e.must(err)
		var response server.ServerAPIResponse
		if e.must(json.Unmarshal(m.Data, &response)); response.Error != nil {
			return response.Error.Description
		}
		return ""
	}
	for settings, want := range map[string]string{
		withAccounts(accountB) + "max_conections: 5":                                 "nats.conf:9:",
		withAccounts(accountB) + "no_auth_user: b":                                   "a change of no_auth_user needs a restart",
		strings.Replace(withAccounts(accountB), "system_account: SYS", "", 1):        "a change of system_account needs a restart",
		withAccounts(accountB, "C { imports [{stream: {account: Z, subject: z}}] }"): "nats.conf:4:",
	} {
		if got := request(settings); !strings.Contains(got, want) {
			t.Errorf("the response is %q, want %q", got, want)
		}
		if _, err := e.tryConnect(0, password("b"), secure); err == nil {
			t.Errorf("a refused file was applied:\n%s", settings)
		}
	}

	authority.Issue(3, 1)
	if got := request(strings.Replace(withAccounts(accountB), "domain: D", "domain: E", 1) + "max_pending: 32MB\nmax_subscriptions: 50"); got != "" {
		t.Fatal(got)
	}
	b := e.connect(0, password("b"), secure)
	info, err := b.js.AccountInfo()
	e.must(err)
	state, err := b.TLSConnectionState()
	e.must(err)
	if serial := state.PeerCertificates[0].SerialNumber.Int64(); serial != 3 || info.Domain != "D" {
		t.Errorf("certificate %d and domain %s, want the new certificate and the old domain", serial, info.Domain)
	}
	if !strings.Contains(h.node.Log.String(), `need a restart of this node to take effect" keys=jetstream.domain,max_pending `) {
		t.Error("the log does not name the keys that need a restart")
	}
}

// The first accounts take JetStream from the default account, and their removal gives it back.
func TestAReloadIntroducesAccounts(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	listeners := fmt.Sprintf("leafnodes { listen: %q }\nwebsocket { listen: %q, no_tls: true }\nmqtt { listen: %q }\n", servers.Address(t), servers.Address(t), servers.Address(t))
	e := startEstate(t, 1, listeners, "")
	anonymous := e.connect(0)
	e.must(errors.Join(anonymous.create("S", 1), anonymous.put("S.x")))
	e.reloadWithLoss(listeners+"accounts { "+accountB+" }", 0)
	e.awaitDropped(anonymous)
	e.must(e.connect(0, password("b")).create("T", 1))
	e.reload(listeners, 0)
	e.must(e.connect(0).reads("S", 1))
	if strings.Contains(e.hosts[0].node.Log.String(), "need a restart") {
		t.Error("an unchanged key is said to need a restart")
	}
}
