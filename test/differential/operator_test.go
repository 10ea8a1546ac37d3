package differential

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/nats-io/jwt/v2"
	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nkeys"
	"github.com/nats-io/stan.go"

	"holdfast/cli"
	"holdfast/test/servers"
	"holdfast/test/tier"
)

// outcomes are what a script has seen.
type outcomes []string

func (seen *outcomes) note(what string, err error) {
	if code := errorCode(err); code != 0 {
		err = fmt.Errorf("error %d", code)
	}
	*seen = append(*seen, fmt.Sprintf("%s: %v", what, err))
}

// noteAccount notes the limits and the counts of an account.
func (seen *outcomes) noteAccount(g *guest) {
	info, err := g.js.AccountInfo()
	if seen.note("account info", err); err != nil {
		return
	}
	*seen = append(*seen, fmt.Sprintf("%d streams, %d consumers, %+v", info.Streams, info.Consumers, info.Limits))
	for _, name := range []string{"R1", "R3", "R5"} {
		tier, has := info.Tiers[name]
		*seen = append(*seen, fmt.Sprintf("%s %v: %d streams, %d consumers, %d reserved, %+v", name, has, tier.Streams, tier.Consumers, tier.ReservedStore, tier.Limits))
	}
}

func TestOperatorModeIsAlike(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	for _, size := range []int{1, 3} {
		t.Run(fmt.Sprint(size), func(t *testing.T) {
			t.Parallel()
			var seen [2]outcomes
			for side := range seen {
				o := newIssuer(t)
				var e *estate
				if side == 0 {
					e = startReferenceEstate(t, size, o.settings(fullResolver))
				} else {
					e = startEstate(t, size, o.settings(fullResolver), "")
				}
				sys := e.connect(0, o.system.login())
				playLimits(e, o, sys, &seen[side])
				playTiers(e, o, sys, &seen[side])
				playUsers(e, o, sys, &seen[side])
			}
			if !slices.Equal(seen[0], seen[1]) {
				t.Errorf("nats-server:\n%s\n\nHoldfast:\n%s", strings.Join(seen[0], "\n"), strings.Join(seen[1], "\n"))
			}
		})
	}
}

// loadEverywhere makes each server of the reference load an account, which it otherwise does on demand.
func loadEverywhere(e *estate, a *issuedAccount) {
	for _, h := range e.hosts {
		if h.reference != nil {
			_, err := h.reference.LookupAccount(a.Subject)
			e.must(err)
		}
	}
}

// enable pushes a JWT that gives an account JetStream. A client that connects after the responses finds
// JetStream, unless they took half a second: then a node responds although it may not serve the account yet.
func enable(e *estate, a *issuedAccount, sys *guest) {
	e.t.Helper()
	began := time.Now()
	if a.push(sys, len(e.hosts)); time.Since(began) < 500*time.Millisecond {
		return
	}
	for i, h := range e.hosts {
		if h.reference == nil {
			g := e.connect(i, a.login())
			e.await(h.Name+" serves the account", func() error { _, err := g.js.AccountInfo(); return err })
			g.Close()
		}
	}
	// Those clients count towards a limit until their servers report that they have left. A server that has seen
	// its client leave sends that report before its next response.
	a.push(sys, len(e.hosts))
}

// awaitStream waits until each server of the reference knows who takes a subject. Its response to a new stream
// may overtake that subscription.
func awaitStream(e *estate, a *issuedAccount, subject string) {
	for _, h := range e.hosts {
		if h.reference != nil {
			account, err := h.reference.LookupAccount(a.Subject)
			e.must(err)
			e.await("the stream is known", func() error {
				if !account.SubscriptionInterest(subject) {
					return errors.New(h.Name + " has no subscriber")
				}
				return nil
			})
		}
	}
}

func playLimits(e *estate, o *issuer, sys *guest, seen *outcomes) {
	size, a := len(e.hosts), o.account("A")
	_, err := e.tryConnect(size-1, a.login())
	seen.note("connect before the push", err)
	a.push(sys, size)
	loadEverywhere(e, a)
	g := e.connect(size-1, a.login())
	seen.noteAccount(g)

	a.Limits.JetStreamLimits = jwt.JetStreamLimits{DiskStorage: 1 << 20, Streams: 1, Consumer: 1, MaxAckPending: 5}
	enable(e, a, sys)
	g = e.connect(size-1, a.login())
	seen.note("first stream", g.create("S", 1))
	seen.note("second stream", g.create("T", 1))
	awaitStream(e, a, "S.x")
	seen.note("publish", g.put("S.x"))
	for i, pending := range []int{6, 5, 5} {
		_, err = g.js.AddConsumer("S", &nats.ConsumerConfig{Durable: fmt.Sprint("C", i), AckPolicy: nats.AckExplicitPolicy, MaxAckPending: pending})
		seen.note("consumer", err)
	}
	seen.noteAccount(g)

	a.Limits.Streams = 3
	a.push(sys, size)
	seen.note("second stream", g.create("T", 1))
	_, err = g.js.AddStream(&nats.StreamConfig{Name: "M", Storage: nats.MemoryStorage})
	seen.note("stream in memory", err)

	a.Limits.JetStreamLimits = jwt.JetStreamLimits{}
	a.push(sys, size)
	seen.noteAccount(g)
}

func playTiers(e *estate, o *issuer, sys *guest, seen *outcomes) {
	size, a := len(e.hosts), o.account("T")
	a.Limits.JetStreamTieredLimits = jwt.JetStreamTieredLimits{
		"R1": {DiskStorage: 10_000, Streams: 1, Consumer: 2, MaxAckPending: 9},
		"R3": {DiskStorage: 1 << 20, Streams: 2, Consumer: 1, DiskMaxStreamBytes: 1 << 19, MaxBytesRequired: true},
	}
	enable(e, a, sys)
	loadEverywhere(e, a)
	g := e.connect(size-1, a.login())
	seen.note("R1", g.create("ONE", 1))
	seen.note("another R1", g.create("TWO", 1))
	awaitStream(e, a, "ONE.x")
	for _, bytes := range []int{6000, 6000} {
		_, err := g.js.Publish("ONE.x", make([]byte, bytes))
		seen.note("publish", err)
	}
	consumer, err := g.js.AddConsumer("ONE", &nats.ConsumerConfig{Durable: "C", AckPolicy: nats.AckExplicitPolicy})
	e.must(err)
	seen.note(fmt.Sprint("max_ack_pending ", consumer.Config.MaxAckPending), nil)
	if size > 1 {
		seen.note("no such tier", g.create("R2", 2))
		for i, bytes := range []int64{0, 1 << 20, 1 << 19, 1 << 19, 1} {
			_, err := g.js.AddStream(&nats.StreamConfig{Name: fmt.Sprint("THREE", i), Replicas: 3, MaxBytes: bytes})
			seen.note(fmt.Sprint("R3 of ", bytes), err)
		}
		for i, replicas := range []int{0, 3, 1, 2} {
			_, err := g.js.AddConsumer("THREE2", &nats.ConsumerConfig{Durable: fmt.Sprint("C", i), AckPolicy: nats.AckExplicitPolicy, Replicas: replicas})
			seen.note(fmt.Sprint("consumer of ", replicas), err)
		}
		if e.hosts[0].reference != nil { // it may count a consumer only after it has responded to its creation
			e.await("three consumers", func() error {
				info, err := g.js.AccountInfo()
				if err == nil && info.Consumers < 3 {
					err = fmt.Errorf("there are %d", info.Consumers)
				}
				return err
			})
		}
	}
	seen.noteAccount(g)
}

func playUsers(e *estate, o *issuer, sys *guest, seen *outcomes) {
	size, a := len(e.hosts), o.jetStreamAccount("U")
	signingKey, public := o.newKey(nkeys.CreateAccount)
	scope := jwt.NewUserScope()
	scope.Key, scope.Template.Pub.Allow = public, jwt.StringList{"S.allowed"}
	a.SigningKeys.AddScopedSigner(scope)
	a.Limits.Conn, a.Limits.LeafNodeConn, a.Limits.Subs, a.Limits.Payload = 3, 0, 3, 1000
	enable(e, a, sys)
	loadEverywhere(e, a)
	revokedKey, revokedFile := a.user(nil)
	_, scopedFile := a.user(signingKey)
	g, revoked, scoped := e.connect(0, a.login()), e.connect(0, nats.UserCredentials(revokedFile)), e.connect(0, nats.UserCredentials(scopedFile))
	_, err := e.tryConnect(0, a.login())
	seen.note("a fourth connection", err)
	seen.note("stream", g.create("S", 1))
	awaitStream(e, a, "S.allowed")
	seen.note("scoped publish", errors.Join(scoped.Publish("S.denied", nil), scoped.put("S.allowed")))
	seen.note("read", g.reads("S", 1))

	a.Revoke(revokedKey)
	a.SigningKeys.Remove(public)
	a.push(sys, size)
	e.awaitDropped(revoked)
	e.awaitDropped(scoped)
	_, err = e.tryConnect(size-1, nats.UserCredentials(revokedFile))
	seen.note("revoked user", err)
	seen.note("publish", g.put("S.x"))

	a.delete(sys, size)
	e.awaitDropped(g)
	_, err = e.tryConnect(size-1, a.login())
	seen.note("deleted account", err)
}

// A node may get a JWT by a lookup before the push arrives, and its server then responds at once. Here clients
// cause such lookups, because they try to connect while the account is pushed.
func TestAPushedAccountIsReadyAtEveryNode(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	o := newIssuer(t)
	e := startEstate(t, 3, o.settings(fullResolver), "")
	for round := range 18 {
		a, sys := o.jetStreamAccount(fmt.Sprint("A", round)), e.connect(round%3, o.system.login())
		login := a.login()
		var clients sync.WaitGroup
		atEveryNode := func(do func(i int) error) {
			for i := range e.hosts {
				clients.Go(func() {
					if err := do(i); err != nil {
						t.Errorf("account %d, node %d: %v", round, i, err)
					}
				})
			}
		}
		t.Cleanup(clients.Wait)
		atEveryNode(func(i int) error {
			return await("the account admits a client", func() error { _, err := e.tryConnect(i, login); return err })
		})
		enable(e, a, sys)
		atEveryNode(func(i int) error {
			g, err := e.tryConnect(i, login)
			if name := fmt.Sprint("S", i); err == nil {
				err = errors.Join(g.create(name, 3), g.put(name+".x"), g.reads(name, 1))
			}
			return err
		})
		if clients.Wait(); t.Failed() {
			return
		}
	}
}

func TestPushedAccountsOutlastRestartsAndWipes(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	o := newIssuer(t)
	a, channels, plain := o.jetStreamAccount("A"), o.jetStreamAccount("CHANNELS"), o.account("PLAIN")
	e := startEstate(t, 3, o.settings(fullResolver), fmt.Sprintf("[stan]\naccount = %q\n", channels.Subject))
	leader, first, second := e.roles()
	sys := e.connect(first, o.system.login())
	enable(e, a, sys)
	g := e.connect(first, a.login())
	e.must(g.create("S", 3))
	stop := e.keepPublishing(g, "S.x")

	// Neither a change of the account nor one of the system account disturbs the links.
	a.Limits.Conn, a.Limits.LeafNodeConn, a.Limits.Subs, a.Limits.Payload = 2, 0, 2, 500
	a.push(sys, 3)
	plain.push(sys, 3)
	enable(e, channels, sys)
	o.system.Exports = nil
	o.system.push(sys, 3)
	e.reload(o.settings(fullResolver), 0, 1, 2)
	if _, err := e.connect(second, plain.login()).js.AccountInfo(); errorCode(err) != nats.JSErrCodeJetStreamNotEnabledForAccount {
		t.Errorf("an account without JetStream: %v", err)
	}
	streaming, err := stan.Connect("test-cluster", "client", stan.NatsConn(e.connect(second, channels.login()).Conn), stan.ConnectWait(servers.Timeout))
	e.must(err)
	e.must(errors.Join(streaming.Publish("channel", nil), streaming.Close()))
	count := stop()
	e.must(g.reads("S", count))
	for _, h := range e.hosts {
		if log := h.node.Log.String(); strings.Contains(log, "level=ERROR") || strings.Contains(log, "lost its connection") {
			t.Errorf("%s complains", h.Name)
		}
	}
	response, err := http.Get("http://" + e.hosts[leader].Address(servers.MonitorPort) + "/jsz?acc=" + a.Subject)
	e.must(err)
	defer response.Body.Close()
	var report server.JSInfo
	if e.must(json.NewDecoder(response.Body).Decode(&report)); len(report.AccountDetails) != 1 || report.AccountDetails[0].Name != "A" {
		t.Errorf("/jsz has the accounts %+v", report.AccountDetails)
	}

	// A wiped node has lost the JWTs too. It gets them without a client, and can lead.
	g.Close()
	a.Limits.Conn = -1
	a.push(sys, 3)
	e.stop(second)
	e.must(os.RemoveAll(e.hosts[second].Store))
	e.start(second)
	e.awaitServing()
	g = e.connect(first, a.login())
	e.await("the wiped node leads", func() error {
		if e.hosts[second].node.Status().Leader == e.hosts[second].Name {
			return nil
		}
		_, err := g.Request("$JS.API.STREAM.LEADER.STEPDOWN.S", fmt.Appendf(nil, `{"placement":{"preferred":%q}}`, e.hosts[second].Name), time.Second)
		return errors.Join(err, errors.New("not yet"))
	})
	e.await("the wiped node serves the account", func() error { return g.reads("S", count) })

	// The streams of a deleted account are kept, also through a restart of all nodes.
	a.delete(sys, 3)
	e.awaitDropped(g)
	for i := range e.hosts {
		e.hosts[i].node.Kill()
	}
	for i := range e.hosts {
		e.start(i)
	}
	e.awaitServing()
	e.must(e.connect(0, channels.login()).reads("channel", 1))
	if _, err := e.tryConnect(0, a.login()); err == nil {
		t.Error("a deleted account is back")
	}
	enable(e, a, e.connect(0, o.system.login()))
	e.must(e.connect(1, a.login()).reads("S", count))
}

func TestTheMemoryResolverFollowsItsFile(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	o := newIssuer(t)
	a, b := o.jetStreamAccount("A"), o.jetStreamAccount("B")
	a.Exports.Add(&jwt.Export{Subject: "news.>", Type: jwt.Stream})
	e := startEstate(t, 3, o.settings(memoryResolver, a), "")
	leader, early, late := e.roles()
	ga := e.connect(late, a.login())
	e.must(ga.create("S", 3))
	stop := e.keepPublishing(ga, "S.x")

	// Overlapping imports need intakes, which are accounts without a JWT.
	b.Imports.Add(&jwt.Import{Account: a.Subject, Subject: "news.>", Type: jwt.Stream},
		&jwt.Import{Account: a.Subject, Subject: "news.x", LocalSubject: "news.again", Type: jwt.Stream})
	both := o.settings(memoryResolver, a, b)
	e.reload(both, early, leader, late, early)
	gb := e.connect(late, b.login())
	e.must(errors.Join(gb.create("news", 3), ga.Publish("news.x", nil)))
	e.await("both copies", func() error { return gb.reads("news", 2) })

	e.write(late, o.settings(memoryResolver, a))
	if err := e.hosts[late].node.Reload(); !strings.Contains(fmt.Sprint(err), "no client can reach") {
		t.Errorf("removing an account with messages ends with %v, want a refusal", err)
	}
	e.reloadWithLoss(o.settings(memoryResolver, a), late)
	e.awaitDropped(gb)
	e.reload(both, late)
	gb = e.connect(late, b.login())
	e.must(gb.reads("news", 2))

	// An account expires, and a later JWT brings it back.
	b.Expires = time.Now().Add(2 * time.Second).Unix()
	sys := e.connect(0, o.system.login())
	o.tell(sys, 3, "$SYS.REQ.ACCOUNT."+b.Subject+".CLAIMS.UPDATE", b.sign())
	e.must(ga.reads("S", stop()))
	e.awaitDropped(gb)
	b.Expires = 0
	e.reload(o.settings(memoryResolver, a, b), leader, early, late)
	e.must(e.connect(early, b.login()).reads("news", 2))
}

func TestCommandsWorkWithAnOperator(t *testing.T) {
	tier.Long(t)
	o := newIssuer(t)
	a := o.jetStreamAccount("A")
	from, to := startReferenceEstate(t, 1, o.settings(memoryResolver, a)), startEstate(t, 1, o.settings(memoryResolver, a), "")
	old := from.connect(0, a.login())
	from.must(errors.Join(old.create("S", 1), old.put("S.x")))
	_, file := a.user(nil)
	if code := cli.Main("test", []string{"migrate", "--from", from.hosts[0].clients, "--from-creds", file, "--server", to.hosts[0].clients, "--creds", file}); code != 0 {
		t.Fatalf("migrate exits with %d", code)
	}
	to.must(to.connect(0, a.login()).reads("S", 1))

	for want, c := range map[string]struct{ settings, tables string }{
		"that of A is " + a.Subject:        {o.settings(memoryResolver, a), "[stan]\naccount = 'A'\n"},
		"must be signed by the operator":   {o.settings(memoryResolver, a, newIssuer(t).account("FOREIGN")), ""},
		"is missing from resolver_preload": {"operator: " + o.token + "\nresolver: MEMORY", ""},
	} {
		to.write(0, c.settings)
		to.writeTables(0, c.tables)
		if err := to.hosts[0].node.Reload(); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%v, want an error with %q", err, want)
		}
	}
	unstarted := newEstate(t, 1, o.settings(fullResolver, a))
	unstarted.writeTables(0, "")
	code := cli.Main("test", []string{"check", "--config", unstarted.hosts[0].Path("holdfast.toml")})
	if _, err := os.Stat(unstarted.hosts[0].Store); code != 0 || err == nil {
		t.Errorf("check exits with %d, or has left the resolver's directory behind (%v)", code, err)
	}
}
