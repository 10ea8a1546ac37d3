package reach

import (
	"bytes"
	"fmt"
	"log/slog"
	"strings"
	"testing"

	"holdfast/node/member/internal/frame"
)

// routedBus knows whether anybody subscribes, whether it may be a client, and whether there
// is a route to the leader.
type routedBus struct {
	interest, others, routed bool
}

func (b *routedBus) Interest(string) bool { return b.interest }
func (b *routedBus) Others(string) bool   { return b.others }
func (b *routedBus) Unrouted(names ...string) []string {
	if b.routed {
		return nil
	}
	return names
}

// An account that the leader does not serve yet does not keep a node from being ready,
// because the leader is restarted with the new configuration only after that.
func TestAccountsThatTheLeaderDoesNotServe(t *testing.T) {
	var log bytes.Buffer
	older, newer := &routedBus{interest: true}, &routedBus{}
	peers := &frame.Peers{Self: "n2"}
	accounts := NewAccounts(peers, nil, []Account{{Name: "OLDER", Bus: older}, {Name: "NEWER", Bus: newer}}, slog.New(slog.NewTextHandler(&log, nil)))
	missing := func(want string) {
		t.Helper()
		got := ""
		if a := accounts.Unreached("n1"); a != nil {
			got = a.Name
		}
		if got != want {
			t.Errorf("the API is out of reach in %q, want %q", got, want)
		}
	}
	missing("NEWER")
	if err := accounts.Receive("n1", encodeAccounts(accounts.own[:1])); err != nil {
		t.Fatal(err)
	}
	missing("")
	if !strings.Contains(log.String(), "member=n1 accounts=[NEWER]") {
		t.Errorf("warned of\n%s", log.String())
	}
	older.interest = false
	missing("OLDER")
	older.interest, older.others = true, true // a client subscribes to everything
	missing("OLDER")
	older.routed = true
	missing("")
}

// lastReport keeps the accounts of the last frame that was sent.
type lastReport struct {
	frame.Transport
	names []string
}

func (r *lastReport) Send(_ string, _ byte, body []byte, _ ...[]byte) bool {
	r.names, _ = decodeAccounts(body)
	return true
}

func TestWhenANewAccountIsReported(t *testing.T) {
	sent, own, responsive := &lastReport{}, []Account{}, true
	peers := &frame.Peers{Transport: sent, Self: "n2", Members: []string{"n1", "n2"}}
	accounts := NewAccounts(peers, func(string) bool { return responsive }, nil, slog.New(slog.DiscardHandler))
	var lacked []string
	accounts.Lacks = func(name string) { lacked = append(lacked, name) }
	receive := func(theirs ...Account) {
		t.Helper()
		if err := accounts.Receive("n1", encodeAccounts(theirs)); err != nil {
			t.Fatal(err)
		}
	}
	add := func(name string) {
		own = append(own, Account{Name: name})
		accounts.Replace(own)
	}
	report := func(clientsWait bool, want string) {
		t.Helper()
		accounts.Report(func(string) bool { return clientsWait })
		if got := strings.Join(sent.names, " "); got != want {
			t.Fatalf("reported %q, want %q", got, want)
		}
	}
	receive()
	add("FIRST")
	report(true, "FIRST")

	receive(Account{Name: "FIRST"}, Account{Name: "READY"}, Account{Name: "STUCK"})
	if got := strings.Join(lacked, " "); got != "READY STUCK" {
		t.Errorf("lacks %q", got)
	}
	add("READY")
	report(true, "FIRST")
	report(false, "FIRST READY")

	add("STUCK")
	for i := range freshTicks {
		report(true, "FIRST READY")
		receive(Account{Name: fmt.Sprint("OTHER", i)}) // further changes do not extend the time
		accounts.Tick()
	}
	report(true, "FIRST READY STUCK")

	for range freshTicks { // the time in which nothing is held up does not count
		accounts.Tick()
		report(true, "FIRST READY STUCK")
	}
	receive(Account{Name: "NEXT"})
	add("NEXT")
	report(true, "FIRST READY STUCK")
	report(false, "FIRST READY STUCK NEXT")

	receive(Account{Name: "STALE"})
	responsive = false
	add("STALE")
	report(true, "FIRST READY STUCK NEXT STALE")
}

func FuzzDecodeAccounts(f *testing.F) {
	f.Add(encodeAccounts([]Account{{Name: "A"}, {}, {Name: "SYS"}}))
	f.Add([]byte{0xff, 0xff, 0xff, 0xff, 0x0f})
	f.Fuzz(func(t *testing.T, body []byte) {
		names, err := decodeAccounts(body)
		accounts := make([]Account, len(names))
		for i, name := range names {
			accounts[i].Name = name
		}
		if again := encodeAccounts(accounts); err == nil && len(again) > len(body) {
			t.Fatalf("%x encodes to the longer %x", body, again)
		}
	})
}
