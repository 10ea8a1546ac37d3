package differential

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/url"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/jwt/v2"
	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"

	"holdfast/test/servers"
	"holdfast/test/tier"
)

// onBothSides plays a script against nats-server and against Holdfast, and compares what it has seen.
func onBothSides(t *testing.T, size int, settings string, script func(e *estate, seen *outcomes)) {
	var seen [2]outcomes
	script(startReferenceEstate(t, size, settings), &seen[0])
	script(startEstate(t, size, settings, ""), &seen[1])
	if !slices.Equal(seen[0], seen[1]) {
		t.Errorf("nats-server:\n%s\n\nHoldfast:\n%s", strings.Join(seen[0], "\n"), strings.Join(seen[1], "\n"))
	}
}

func TestPermissionsApplyToRequestsOfTheSystemAccount(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	const rules = `["$SYS.REQ.SERVER.PING", "$SYS.REQ.SERVER.*.RELOAD", "$SYS.REQ.SERVER.*.VARZ", "$SYS.REQ.SERVER.*.JSZ", "$SYS.REQ.SERVER.*.ACCOUNTZ", "$SYS.REQ.ACCOUNT.*.*"]`
	settings := `system_account: SYS, accounts { A { jetstream: enabled }, SYS { users [
		{user: denied, password: denied, permissions: {publish: {deny: ` + rules + `}}},
		{user: allowed, password: allowed, permissions: {publish: {allow: ` + rules + `}}}] } }`
	onBothSides(t, 1, settings, func(e *estate, seen *outcomes) {
		for _, user := range []string{"denied", "allowed"} {
			for _, request := range []string{"SERVER.PING", "SERVER.ID.RELOAD", "SERVER.ID.RELOAD.HOLDFAST", "SERVER.ID.VARZ", "SERVER.PING.JSZ",
				"SERVER.ID.ACCOUNTZ", "SERVER.ID.HEALTHZ", "ACCOUNT.A.JSZ", "ACCOUNT.A.INFO"} {
				g := e.connect(0, password(user))
				sub, err := g.SubscribeSync(nats.NewInbox())
				e.must(err)
				subject := "$SYS.REQ." + strings.Replace(request, ".ID.", "."+g.ConnectedServerId()+".", 1)
				e.must(errors.Join(g.PublishRequest(subject, sub.Subject, nil), g.Flush()))
				if errors.Is(g.LastError(), nats.ErrPermissionViolation) {
					seen.note(user+" "+request, nats.ErrPermissionViolation)
					continue
				}
				m, err := sub.NextMsg(10 * time.Second)
				if seen.note(user+" "+request, err); err == nil && !strings.HasSuffix(request, "RELOAD") {
					var response struct{ Server server.ServerInfo }
					e.must(json.Unmarshal(m.Data, &response))
					// One marker is for the embedded server, and one for Holdfast, because either could respond again.
					markers := e.connect(0, password("allowed"))
					for _, marker := range []string{"VARZ", "JSZ"} {
						_, err := markers.Request("$SYS.REQ.SERVER."+g.ConnectedServerId()+"."+marker, nil, answerLimit)
						e.must(err)
					}
					e.must(g.Flush())
					further, _, err := sub.Pending()
					seen.note(fmt.Sprint("JetStream ", response.Server.JetStreamEnabled(), ", and further responses: ", further), err)
				}
			}
		}
	})
}

func TestAPushLeavesOverlappingImportsAlone(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	o := newIssuer(t)
	a, b := o.jetStreamAccount("A"), o.jetStreamAccount("B")
	a.Exports.Add(&jwt.Export{Subject: "news.>", Type: jwt.Stream})
	b.Imports.Add(&jwt.Import{Account: a.Subject, Subject: "news.>", Type: jwt.Stream},
		&jwt.Import{Account: a.Subject, Subject: "news.x", LocalSubject: "again.x", Type: jwt.Stream})
	onBothSides(t, 1, o.settings(fullResolver, a, b), func(e *estate, seen *outcomes) {
		sys, ga, gb := e.connect(0, o.system.login()), e.connect(0, a.login()), e.connect(0, b.login())
		e.must(gb.create("old", 1))
		stop := e.keepPublishing(gb, "old.x")
		for _, changed := range []*issuedAccount{a, b} {
			changed.Exports.Add(&jwt.Export{Subject: jwt.Subject(nats.NewInbox()), Type: jwt.Stream})
			changed.push(sys, 1)
		}
		for _, stream := range []string{"news", "again"} {
			e.must(gb.create(stream, 1))
			seen.note("own message", gb.put(stream+".own"))
		}
		e.must(ga.Publish("news.x", nil))
		e.await("both copies", func() error { return errors.Join(gb.reads("news", 2), gb.reads("again", 2)) })
		e.must(gb.reads("old", stop()))
	})
}

func TestAnExpiredPreloadDoesNotStopAReload(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	o := newIssuer(t)
	a, expired := o.jetStreamAccount("A"), o.jetStreamAccount("EXPIRED")
	expired.Expires = time.Now().Add(-time.Hour).Unix()
	key, file := a.user(nil)
	before := o.settings(memoryResolver, a, expired)
	onBothSides(t, 1, before, func(e *estate, seen *outcomes) {
		revoked, other, h := e.connect(0, nats.UserCredentials(file)), e.connect(0, a.login()), e.hosts[0]
		a.Revoke(key)
		if after := o.settings(memoryResolver, a, expired); h.reference == nil {
			e.reload(after, 0)
		} else {
			file, err := os.ReadFile(h.Path("nats.conf"))
			e.must(err)
			e.write(0, strings.Replace(string(file), before, after, 1))
			e.must(h.reference.Reload())
		}
		e.awaitDropped(revoked)
		_, err := e.tryConnect(0, nats.UserCredentials(file))
		seen.note("revoked user", err)
		_, err = e.tryConnect(0, expired.login())
		seen.note("expired account", err)
		seen.note("other user", other.create("S", 1))
	})
}

// startLeafs starts so many servers that dial a leaf node port as the user b.
func startLeafs(e *estate, address string, count int) (connected func() int) {
	var leafs []*server.Server
	for range count {
		opts := &server.Options{DontListen: true, NoLog: true, NoSigs: true}
		opts.LeafNode.ReconnectInterval = 50 * time.Millisecond
		opts.LeafNode.Remotes = []*server.RemoteLeafOpts{{IgnoreDiscoveredServers: true, URLs: []*url.URL{{Scheme: "nats", Host: address, User: url.UserPassword("b", "b")}}}}
		leaf, err := server.NewServer(opts)
		e.must(err)
		leaf.Start()
		e.t.Cleanup(leaf.Shutdown)
		leafs = append(leafs, leaf)
	}
	return func() (count int) {
		for _, leaf := range leafs {
			count += leaf.NumLeafNodes()
		}
		return count
	}
}

// hubs are three nodes with leaf node ports, and a limit of leaf nodes for the account B.
type hubs struct {
	*estate
	ports []string
}

// startHubs starts the nodes anew with their ports. The absent ones stay stopped.
func startHubs(t *testing.T, limit int, absent ...int) hubs {
	e := hubs{startEstate(t, 3, withAccounts(accountB), ""), []string{servers.Address(t), servers.Address(t), servers.Address(t)}}
	for _, i := range absent {
		e.stop(i)
	}
	var present []int
	for i := range e.hosts {
		if !slices.Contains(absent, i) {
			present = append(present, i)
			e.stop(i)
			e.write(i, e.limited(i, limit))
			e.start(i)
		}
	}
	if len(absent) == 0 {
		e.awaitServing()
	}
	e.awaitReports(present)
	return e
}

// awaitReports waits until each server gets the reports of all others. The routes may come up after the nodes serve.
// A server reports its count of leaf nodes when it changes, and repeats a lost report only after 30 seconds.
func (e hubs) awaitReports(present []int) {
	e.t.Helper()
	for _, i := range present {
		sys := e.connect(i, password("sys"))
		e.await("the routes of the system account", func() error {
			answers, err := sys.SubscribeSync(nats.NewInbox())
			e.must(err)
			defer answers.Unsubscribe()
			e.must(sys.PublishRequest("$SYS.REQ.SERVER.PING", answers.Subject, nil))
			for range present {
				if _, err := answers.NextMsg(time.Second); err != nil {
					return err
				}
			}
			return nil
		})
	}
}

func (e hubs) limited(i, limit int) string {
	return fmt.Sprintf("leafnodes { listen: %q }\n", e.ports[i]) +
		withAccounts(fmt.Sprintf("B { jetstream: enabled, users [{user: b, password: b}], limits { max_leafnodes: %d } }", limit))
}

func (e hubs) awaitLeafs(connected func() int, want int) {
	e.t.Helper()
	e.await(fmt.Sprint(want, " leaf nodes"), func() error {
		if count := connected(); count != want {
			return fmt.Errorf("%d are connected", count)
		}
		return nil
	})
}

func TestTheLimitOfLeafNodesCountsThoseOfAllNodes(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	wantLimitOfThree(startHubs(t, 3))
}

// The same holds for a node whose first report was lost.
func TestNoLeafNodeTakesThePlaceOfTheLinkOfAStoppedNode(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	wantLimitOfThree(startHubs(t, 3, 1))
}

func wantLimitOfThree(e hubs) {
	first := startLeafs(e.estate, e.ports[2], 3)
	e.awaitLeafs(first, 3)
	fourth := startLeafs(e.estate, e.ports[0], 1)
	e.await("a refusal", func() error {
		if !strings.Contains(e.hosts[0].node.Log.String()+e.hosts[2].node.Log.String(), "maximum account active connections exceeded") {
			return errors.New("no node has logged one")
		}
		return nil
	})
	e.awaitLeafs(func() int { return first() + fourth() }, 3)
}

func TestALowerLimitOfLeafNodesClosesNoLink(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	e := startHubs(t, 5)
	first := startLeafs(e.estate, e.ports[2], 3)
	e.awaitLeafs(first, 3)
	g := e.connect(0, password("b"))
	e.must(g.create("S", 3))
	stop := e.keepPublishing(g, "S.x")

	// A node reports its connections to the others with each new client. The third one keeps the old limit for a while.
	e.reload(e.limited(0, 0), 0)
	e.reload(e.limited(1, 0), 1)
	later := startLeafs(e.estate, e.ports[2], 2)
	e.awaitLeafs(later, 2)
	e.must(e.connect(2, password("b")).create("T", 3))
	e.reload(e.limited(2, 0), 2)
	e.connect(0, password("b"))
	e.connect(1, password("b"))
	e.awaitLeafs(func() int { return first() + later() }, 0)
	e.must(g.reads("S", stop()))
	for _, h := range e.hosts {
		if strings.Contains(h.node.Log.String(), "lost its connection") {
			t.Errorf("the server of %s has closed a link", h.Name)
		}
	}
}
