package stan

import (
	"testing"
	"time"

	"github.com/nats-io/stan.go/pb"

	"holdfast/node/serving/frontend"
)

// passLinked lets time go by at two sites that get each other's claims.
func passLinked(a, b *rig, d time.Duration) {
	const step = 100 * time.Millisecond
	for ; d > 0; d -= step {
		for _, pair := range [][2]*rig{{a, b}, {b, a}} {
			for _, m := range pair[0].take(claimSubject("id")) {
				pair[1].handle(claimSubject("id"), "", m.Payload)
			}
			pair[0].pass(step)
		}
	}
}

func newSite(t *testing.T, name string, after time.Duration) *rig {
	r := newRig(t, nil)
	r.identity, r.now = name, r.now+int64(after)
	r.take(claimSubject("id"))
	r.lead(r.server.Settings)
	return r
}

func (r *rig) serves() bool { return r.listens["_STAN.discover.id"] }

func TestOnlyTheOlderSiteServesAClusterID(t *testing.T) {
	older, younger := newSite(t, "z", 0), newSite(t, "a", time.Hour)
	served := func(when string, want [2]bool) {
		t.Helper()
		expect(t, "who serves "+when, [2]bool{older.serves(), younger.serves()}, want)
	}
	passLinked(older, younger, time.Second)
	served("at first", [2]bool{true, false})

	// The first channel is younger than the other site's leader.
	older.now += int64(2 * time.Hour)
	older.connect("c")
	older.publish("ch", "1")
	older.lead(older.server.Settings)
	passLinked(older, younger, 2*yieldTimeout)
	served("after a change of leader", [2]bool{true, false})

	younger.pass(yieldTimeout + time.Second)
	served("without a link", [2]bool{true, true})
	younger.now = older.now + 1
	younger.connect("c")
	younger.subscribe("ch", nil)
	younger.publish("ch", "x")
	expect(t, "delivery without a link", younger.delivered(), "x")
	older.take(claimSubject("id"))
	younger.take(claimSubject("id"))

	younger.publish("ch", "y")
	passLinked(older, younger, 2*claimInterval)
	served("when a client uses the link", [2]bool{true, false})
	younger.delivered()
	passLinked(older, younger, time.Minute)
	expect(t, "redeliveries of the site that has yielded", younger.delivered(), "")
	expect(t, "its heartbeats", len(younger.take("hb.c")), 0)
}

func TestAnIdleSiteSendsNoClaimsAndIgnoresItsOwn(t *testing.T) {
	r := newSite(t, "a", 0)
	earlier := r.take(claimSubject("id"))[0].Payload
	r.pass(time.Minute)
	expect(t, "claims", len(r.take(claimSubject("id"))), 0)
	r.lead(r.server.Settings)
	for _, payload := range []string{string(earlier), "", "{}", "null", `{"cluster":1}`} {
		r.handle(claimSubject("id"), "", []byte(payload))
		expect(t, "serves after "+payload, r.serves(), true)
	}
}

func TestASiteDoesNotYieldToOneThatHasYielded(t *testing.T) {
	first, second := newSite(t, "z", 0), newSite(t, "a", time.Hour)
	passLinked(first, second, time.Second)
	first.now += int64(2 * time.Hour) // its next leader is younger than that of the other site
	first.lead(first.server.Settings)
	for range 2 * yieldTimeout / time.Second {
		passLinked(first, second, time.Second)
		expect(t, "who serves", [2]bool{first.serves(), second.serves()}, [2]bool{true, false})
	}
}

func TestOneOfTwoSitesThatHaveYieldedTakesOver(t *testing.T) {
	gone, second, third := newSite(t, "a", 0), newSite(t, "b", time.Hour), newSite(t, "c", 2*time.Hour)
	claim := gone.take(claimSubject("id"))[0].Payload
	for _, r := range []*rig{second, third} {
		r.take(claimSubject("id"))
		r.handle(claimSubject("id"), "", claim)
	}
	passLinked(second, third, yieldTimeout/2)
	expect(t, "who serves before the timeout", [2]bool{second.serves(), third.serves()}, [2]bool{false, false})
	passLinked(second, third, yieldTimeout)
	expect(t, "who serves after it", [2]bool{second.serves(), third.serves()}, [2]bool{true, false})
}

// A ping may be the first request that passes a new link. An error in response ends the client's connection.
func TestAPingFromTheOtherSiteGetsNoError(t *testing.T) {
	older, younger := newSite(t, "z", 0), newSite(t, "a", time.Hour)
	older.connect("c")
	for _, r := range []*rig{older, younger} {
		r.pass(time.Minute)
		r.take(claimSubject("id")) // there was no link
	}
	ping, origins := encode(&pb.Ping{ConnID: []byte("c")}), younger.connectOrigins()
	older.handle("_STAN.discover.id.pings", "pong", ping)
	younger.server.requests.Resume(frontend.Ticket{Origin: 1, Seq: 1}, nil, func() { younger.handle("_STAN.discover.id.pings", "pong", ping) })
	expect(t, "pings that wait", origins.kept, 1)
	passLinked(older, younger, time.Minute)
	expect(t, "pings that the origin still keeps", origins.kept, 0)
	expect(t, "who serves", [2]bool{older.serves(), younger.serves()}, [2]bool{true, false})
	expect(t, "responses of the older site", len(older.take("pong")), 1)
	younger.pass(2 * yieldTimeout)
	expect(t, "responses of the younger site", len(younger.take("pong")), 0)
}

func TestAPingOfAnUnknownConnectionGetsAnError(t *testing.T) {
	const want = "client has been replaced or is no longer registered"
	ping := encode(&pb.Ping{ConnID: []byte("x")})
	var response pb.PingResponse
	r := newSite(t, "a", 0)
	r.take(claimSubject("id"))
	for range maxHeld + 1 {
		r.handle("_STAN.discover.id.pings", "pong", ping)
	}
	r.now += int64(2 * claimTimeout) // the next tick is late
	for range 10 {
		r.pass(claimTimeout / 20)
		r.handle(AckInbox("id", 1), "", nil) // other requests cause no further claim
	}
	expect(t, "responses before the claim is old enough", len(r.take("pong")), 0)
	r.pass(claimTimeout / 2)
	expect(t, "claims", len(r.take(claimSubject("id"))), 1)
	responses := r.take("pong")
	expect(t, "responses", len(responses), maxHeld)
	expect(t, "decoding", response.Unmarshal(responses[0].Payload), nil)
	expect(t, "error", response.Error, want)

	r.server.Lone = true // no other cluster can have the connection, so the ping does not wait
	response.Reset()
	r.request("_STAN.discover.id.pings", ping, &response)
	expect(t, "error in a lone cluster", response.Error, want)
}

// Its subscriptions end a moment later, and requests may be on their way.
func TestASiteThatHasYieldedIgnoresRequests(t *testing.T) {
	older, younger := newSite(t, "z", 0), newSite(t, "a", time.Hour)
	younger.connect("c")
	passLinked(older, younger, time.Second)
	younger.handle("_STAN.pub.id.ch", "reply", publishRequest("ch", "1"))
	younger.handle("_STAN.discover.id", "reply", connectRequest("d", "d"))
	younger.settle()
	expect(t, "responses", len(younger.take("reply")), 0)
	expect(t, "streams", len(younger.machine.Streams()), 0)
}
