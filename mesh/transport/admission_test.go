package transport

import (
	"fmt"
	"io"
	"net"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"
)

func TestStrangersAreRefusedByName(t *testing.T) {
	w := newTown(t, "n1", "n2")
	n1 := w.start("n1", 77, plain)
	for _, c := range []struct {
		change func(*hello)
		reason Reason
		text   string
	}{
		{func(h *hello) { h.cluster = "village" }, ReasonCluster, `"village"`},
		{func(h *hello) { h.from = "n7" }, ReasonUnknown, `"n7"`},
		{func(h *hello) { h.to = "n2" }, ReasonAddress, `wanted "n2"`},
		{func(h *hello) { h.from = "n1" }, ReasonDuplicate, "uses the name n1"},
		{func(h *hello) { h.from, h.incarnation = "n1", 77 }, ReasonAddress, "reached itself"},
	} {
		h := w.hello("n2", "n1", 1, Presence{Store: 2, Boot: 1})
		c.change(&h)
		answer := knock(t, n1.Addr().String()).say(t, h)
		refused, err := decodeRefusal(answer.body, h.from)
		if answer.kind != kindRefused || err != nil {
			t.Errorf("%s: answer of kind %#x, %v", c.reason, answer.kind, err)
			continue
		}
		if refused.Reason != c.reason || refused.By != "n1" || !strings.Contains(refused.Detail, c.text) {
			t.Errorf("want %s with %q, got %v", c.reason, c.text, refused)
		}
		n1.awaitRefusal(h.from, c.reason)
	}
}

func TestOtherVersionIsRefusedByNumber(t *testing.T) {
	w := newTown(t, "n1", "n2")
	n1 := w.start("n1", 1, plain)
	s := knock(t, n1.Addr().String())
	if _, err := s.Write([]byte(preamble + "\x00\x63 whatever that version says")); err != nil {
		t.Fatal(err)
	}
	answer, err := readOpening(s.stream)
	if err != nil {
		t.Fatal(err)
	}
	refused, err := decodeRefusal(answer.body, "?")
	if err != nil || refused.Reason != ReasonVersion || !strings.Contains(refused.Detail, "protocol 99") {
		t.Errorf("answer: %v, %v", refused, err)
	}
}

func TestDiallerHearsOfAnotherVersion(t *testing.T) {
	w := newTown(t, "n1", "n2")
	listener, err := net.Listen("tcp", w.address("n2"))
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()
	// The other version responds to every connection, because a dialler may give up its first attempt at its start.
	go func() {
		for {
			conn, err := listener.Accept()
			if err != nil {
				return
			}
			_, _ = io.WriteString(conn, preamble+"\x00\x63 and more")
			_, _ = io.Copy(io.Discard, conn) // until the dialler hangs up
			conn.Close()
		}
	}()
	w.start("n1", 1, plain).awaitRefusal("n1", ReasonVersion)
}

func TestGarbageIsDropped(t *testing.T) {
	w := newTown(t, "n1", "n2", "n3")
	n1 := w.start("n1", 1, plain)
	w.start("n2", 1, plain)
	n1.awaitUp("n2", 1)
	garbage := []string{
		"GET / HTTP/1.1\r\nHost: n1\r\n\r\n",
		strings.Repeat("\x00", 64),
		strings.Repeat("\xFF", 1<<16),
		preamble + "\x00\x01\xFF\xFF\xFF\xFF\xF0aaaabbbb",
		string(appendOpening(nil, kindHello, []byte("no hello"))),
		string(appendOpening(nil, 3, nil)),
	}
	for _, bytes := range garbage {
		s := knock(t, n1.Addr().String())
		_, _ = io.WriteString(s, bytes) // the other end may hang up meanwhile
		s.awaitEnd(t)
	}
	// A member that goes mad after its hello loses its connection alone.
	s := knock(t, n1.Addr().String())
	if answer := s.say(t, w.hello("n3", "n1", 1, Presence{Store: 3, Boot: 1})); answer.kind != kindWelcome {
		t.Fatalf("answer of kind %#x", answer.kind)
	}
	_, _ = io.WriteString(s, garbage[2])
	s.awaitEnd(t)
	n1.awaitUp("n2", 1)
}

// Connections that say nothing do not keep a member out.
func TestSilentConnectionsGiveWay(t *testing.T) {
	w := newTown(t, "n1", "n2")
	n1 := w.start("n1", 1)
	var first *stranger
	for i := range 3 * maxStrangers {
		s := knock(t, n1.Addr().String())
		if i == 0 {
			first = s
		}
	}
	first.awaitEnd(t)
	w.start("n2", 1)
	n1.awaitUp("n2", 1)
}

// visitor is a connection that says nothing.
type visitor struct {
	net.Conn
	from   net.Addr
	closed bool
}

func (v *visitor) RemoteAddr() net.Addr { return v.from }

func (v *visitor) Close() error {
	v.closed = true
	return nil
}

// Who opens more connections than there is room for loses his own, not those of a
// member that is just about to say hello.
func TestCrowdMakesRoomForOthers(t *testing.T) {
	for _, c := range []struct{ member, crowd string }{
		{"10.0.0.2:1", "10.0.0.3:%d"},
		{"[2001:db8:0:1::1]:1", "[2001:db8:0:2::%x]:1"}, // one host with many addresses
	} {
		var d door
		from := func(address string) *visitor {
			v := &visitor{from: net.TCPAddrFromAddrPort(netip.MustParseAddrPort(address))}
			d.enter(v)
			return v
		}
		member := from(c.member)
		var crowd []*visitor
		for i := range 3 * maxStrangers {
			crowd = append(crowd, from(fmt.Sprintf(c.crowd, i)))
		}
		if member.closed || !crowd[0].closed || crowd[len(crowd)-1].closed || len(d.strangers) != maxStrangers {
			t.Errorf("%s: the member's connection is closed: %v, the first of the crowd: %v, the last: %v; %d are left",
				c.member, member.closed, crowd[0].closed, crowd[len(crowd)-1].closed, len(d.strangers))
		}
	}
}

// The process that n1 is connected with crashed without a word, and its
// successor comes while n1 still takes the corpse for alive.
func TestNewerIncarnationReplacesTheOlder(t *testing.T) {
	for _, c := range []struct {
		name      string
		successor Presence
	}{
		{"same store, next boot", Presence{Store: 2, Boot: 2}},
		{"memory lost: another store", Presence{Store: 99, Boot: 1}},
	} {
		t.Run(c.name, func(t *testing.T) {
			w := newTown(t, "n1", "n2")
			n1 := w.start("n1", 1, plain, func(o *Options) { o.heartbeat = 100 * time.Millisecond })
			corpse := knock(t, n1.Addr().String())
			if answer := corpse.say(t, w.hello("n2", "n1", 1, Presence{Store: 2, Boot: 1})); answer.kind != kindWelcome {
				t.Fatalf("answer of kind %#x", answer.kind)
			}
			w.start("n2", 2, plain, withPresence(c.successor.Store, c.successor.Boot))
			n1.awaitUp("n2", 2)
			corpse.awaitEnd(t)
		})
	}
}

// The older process stood still, was taken for dead and replaced, and tries again.
func TestZombieIsRefusedAndTold(t *testing.T) {
	w := newTown(t, "n1", "n2")
	n1 := w.start("n1", 1)
	newer := w.start("n2", 2)
	n1.awaitUp("n2", 2)
	zombie := w.start("n2", 1, elsewhere) // same store, the boot before
	zombie.awaitRefusal("n2", ReasonRegressed)
	n1.awaitRefusal("n2", ReasonRegressed)
	zombie.Close()
	newer.Close()
	w.start("n2", 3)
	n1.awaitUp("n2", 3)
}

func TestCopyOfAStoreIsRefused(t *testing.T) {
	w := newTown(t, "n1", "n2")
	n1 := w.start("n1", 1)
	n2 := w.start("n2", 1)
	n1.awaitUp("n2", 1)
	n2.Close()
	n1.awaitDown("n2")
	rolledBack := w.start("n2", 2, withPresence(2, 1)) // the same boot in another process
	rolledBack.awaitRefusal("n2", ReasonRegressed)
	rolledBack.Close()
	w.start("n2", 3, withPresence(2, 2))
	n1.awaitUp("n2", 3)
}

func TestLiveNamesakeIsRefused(t *testing.T) {
	for _, c := range []struct {
		name     string
		namesake Presence
	}{
		{"another store", Presence{Store: 99, Boot: 1}},
		{"a clone: same store, next boot", Presence{Store: 2, Boot: 2}},
	} {
		t.Run(c.name, func(t *testing.T) {
			w := newTown(t, "n1", "n2")
			n1 := w.start("n1", 1)
			n2 := w.start("n2", 1)
			n1.awaitUp("n2", 1)
			namesake := w.start("n2", 2, elsewhere, withPresence(c.namesake.Store, c.namesake.Boot))
			namesake.awaitRefusal("n2", ReasonDuplicate)
			if links := n1.links("n2"); links != 1 {
				t.Errorf("the namesake disturbed the link: up %d times", links)
			}
			n2.Close() // now the name is free
			n1.awaitDown("n2")
		})
	}
}

// A process that was given n2's machine and n1's name: what n1 misses is n2. Certificates tell
// the same, unless one is for all names.
func TestNamesakeIsInThePlaceOfAMember(t *testing.T) {
	w := newTown(t, "n1", "n2")
	w.start("n1", 2, plain, func(o *Options) { o.Listen = w.address("n2") })
	n1 := w.start("n1", 1, plain)
	n1.await("n2 is missed", func() bool {
		return slices.ContainsFunc(n1.refused, func(e *RefusedError) bool { return e.Reason == ReasonDuplicate && e.Peer == "n2" })
	})
}

// A process that was given n2's name while n2 was down is connected in one direction only:
// n1 does not find it where it dials n2. So it does not keep n2 out.
func TestNamesakeInAnotherPlaceGivesWay(t *testing.T) {
	w := newTown(t, "n1", "n2")
	n1 := w.start("n1", 1, plain, func(o *Options) { o.heartbeat = time.Minute })
	namesake := knock(t, n1.Addr().String())
	if answer := namesake.say(t, w.hello("n2", "n1", 1, Presence{Store: 99, Boot: 1})); answer.kind != kindWelcome {
		t.Fatalf("answer of kind %#x", answer.kind)
	}
	alive := newLink(namesake, namesake, namesake.stream, answerBytes, hello{})
	go alive.writeFrames()
	go alive.readFrames(nil)
	early := knock(t, n1.Addr().String()) // n2 says hello before n1 has found it
	if _, err := early.Write(appendOpening(nil, kindHello, appendHello(nil, w.hello("n2", "n1", 2, Presence{Store: 2, Boot: 2})))); err != nil {
		t.Fatal(err)
	}
	if answer, err := readOpening(early.stream); err == nil {
		t.Fatalf("answer of kind %#x", answer.kind)
	}
	w.start("n2", 2, plain)
	n1.awaitUp("n2", 2)
}

func TestOvertakenDialIsDropped(t *testing.T) {
	w := newTown(t, "n1", "n2")
	n1 := w.start("n1", 1, plain)
	h := w.hello("n2", "n1", 5, Presence{Store: 2, Boot: 1})
	first := h.attempt
	h.attempt = first + 1
	current := knock(t, n1.Addr().String())
	if answer := current.say(t, h); answer.kind != kindWelcome {
		t.Fatalf("answer of kind %#x", answer.kind)
	}
	h.attempt = first
	late := knock(t, n1.Addr().String())
	if _, err := late.Write(appendOpening(nil, kindHello, appendHello(nil, h))); err != nil {
		t.Fatal(err)
	}
	late.awaitEnd(t)
	h.attempt = first + 2
	if answer := knock(t, n1.Addr().String()).say(t, h); answer.kind != kindWelcome {
		t.Errorf("the newest dial is answered with kind %#x", answer.kind)
	}
	current.awaitEnd(t)
}

// The other end may know a moment earlier that the link is up, and send.
func TestFrameBeforeTheLinkIsUpIsNotLost(t *testing.T) {
	w := newTown(t, "n1", "n2")
	n1 := w.start("n1", 1, plain)
	h := w.hello("n2", "n1", 5, Presence{Store: 2, Boot: 1})
	n2 := knock(t, n1.Addr().String())
	if answer := n2.say(t, h); answer.kind != kindWelcome {
		t.Fatalf("answer of kind %#x", answer.kind)
	}
	if _, err := n2.Write(appendFrame(nil, frame{kind: 4, body: []byte("early")})); err != nil {
		t.Fatal(err)
	}
	listener, err := net.Listen("tcp", w.address("n2"))
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()
	go func() { // n1 abandons a dial that the hello of n2 has interrupted, and dials again
		for dialled, err := listener.Accept(); err == nil; dialled, err = listener.Accept() {
			defer dialled.Close()
			_, _ = dialled.Write(appendOpening(nil, kindWelcome, appendHello(nil, h)))
		}
	}()
	n1.awaitUp("n2", 5)
	n1.await("the early frame", func() bool { return len(n1.frames["n2"]) == 1 })
}
