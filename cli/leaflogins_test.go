package cli

import (
	"bufio"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	"golang.org/x/crypto/bcrypt"
)

// leafPeer is a leaf connection that does not dial again.
type leafPeer struct {
	conn  net.Conn
	lines *bufio.Reader
}

// sendLogin connects to a hub's leaf port, and does not wait for the verdict.
func sendLogin(t *testing.T, address, user, password string) *leafPeer {
	t.Helper()
	conn := sure(net.Dial("tcp", address))
	t.Cleanup(func() { _ = conn.Close() })
	if err := conn.SetDeadline(time.Now().Add(2 * time.Minute)); err != nil {
		t.Fatal(err)
	}
	p := &leafPeer{conn: conn, lines: bufio.NewReader(conn)}
	sure(p.lines.ReadString('\n')) // INFO
	login := map[string]any{"user": user, "pass": password, "name": conn.LocalAddr().String(), "version": server.VERSION}
	sure(fmt.Fprintf(conn, "CONNECT %s\r\n", sure(json.Marshal(login))))
	return p
}

// isOpen reports whether the hub still responds.
func (p *leafPeer) isOpen() bool {
	if _, err := p.conn.Write([]byte("PING\r\n")); err != nil {
		return false
	}
	for {
		line, err := p.lines.ReadString('\n')
		if errors.Is(err, os.ErrDeadlineExceeded) {
			panic("the hub neither responds nor closes the connection")
		}
		if err != nil || strings.HasPrefix(line, "PONG") {
			return err == nil
		}
	}
}

func TestAReloadClosesOnlyTheLeafConnectionsWhoseUserHasChanged(t *testing.T) {
	t.Parallel()
	const (
		north   = "{user: north, password: n}"
		south   = "{user: south, password: s}"
		inBlock = "accounts { A {jetstream: enabled, users: [{user: app, password: a}]}, B {} }\nleafnodes { listen: LEAFS, authorization { users: [%s] } }"
	)
	accounts := func(a, b string) string {
		return fmt.Sprintf("accounts { A {jetstream: enabled, users: [%s]}, B {users: [%s]} }\nleafnodes { listen: LEAFS }", a, b)
	}
	both, bothInBlock := accounts(north+","+south, ""), fmt.Sprintf(inBlock, north+","+south)
	withResponses := accounts("{user: north, password: n, permissions: {allow_responses: true, subscribe: 'north.>'}},"+south, "")
	for name, c := range map[string]struct {
		before, after  string
		staysOpen      bool // north's connection
		admittedAgain  bool // north, with its old password
		southIsAlsoOut bool
	}{
		"deleted":              {before: both, after: accounts(south, "")},
		"new password":         {before: both, after: accounts("{user: north, password: other},"+south, "")},
		"narrowed":             {before: both, after: accounts("{user: north, password: n, permissions: {publish: 'north.>'}},"+south, ""), admittedAgain: true},
		"another account":      {before: both, after: accounts(south, north), admittedAgain: true},
		"one more user":        {before: both, after: accounts(south+",{user: east, password: e},"+north, ""), staysOpen: true, admittedAgain: true},
		"another setting":      {before: withResponses, after: withResponses + "\nping_max: 7", staysOpen: true, admittedAgain: true},
		"deleted in the block": {before: bothInBlock, after: fmt.Sprintf(inBlock, south)},
		"moved in the block":   {before: bothInBlock, after: fmt.Sprintf(inBlock, "{user: north, password: n, account: B},"+south), admittedAgain: true},
		"added to the block":   {before: bothInBlock, after: fmt.Sprintf(inBlock, north+","+south+",{user: east, password: e}"), staysOpen: true, admittedAgain: true},
		"a first password":     {before: "leafnodes { listen: LEAFS }", after: "leafnodes { listen: LEAFS, authorization { user: u, password: p } }", southIsAlsoOut: true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			address := stationAddress(t)
			fill := strings.NewReplacer("LEAFS", fmt.Sprintf("%q", address)).Replace
			hub := startStation(t, "", fill(c.before))
			atNorth, atSouth := sendLogin(t, address, "north", "n"), sendLogin(t, address, "south", "s")
			if !atNorth.isOpen() || !atSouth.isOpen() {
				t.Fatal("the hub refuses a login before the reload")
			}
			hub.reloadWith(fill(c.after))
			got := fmt.Sprint(atNorth.isOpen(), sendLogin(t, address, "north", "n").isOpen(), atSouth.isOpen())
			if want := fmt.Sprint(c.staysOpen, c.admittedAgain, !c.southIsAlsoOut); got != want {
				t.Errorf("north stays, north is admitted again, south stays: %s, want %s", got, want)
			}
			awaitText(t, hub.status, "!need a restart")
		})
	}
}

// Beside only a system account, the server makes up a user for connections without a login.
func TestAReloadKeepsALeafConnectionThatNeedsNoLogin(t *testing.T) {
	t.Parallel()
	address := stationAddress(t)
	settings := fmt.Sprintf("system_account: SYS, accounts { SYS {users: [{user: sys, password: s}]} }\nleafnodes { listen: %q }", address)
	hub := startStation(t, "", settings)
	site := sendLogin(t, address, "", "")
	if !site.isOpen() {
		t.Fatal("the hub refuses the connection before the reload")
	}
	hub.reloadWith(settings + "\nping_max: 7")
	if !site.isOpen() {
		t.Error("the reload has closed the connection")
	}
}

func TestALoginThatIsBeingCheckedDoesNotOutliveItsUser(t *testing.T) {
	t.Parallel()
	address := stationAddress(t)
	settings := func(users string) string {
		return fmt.Sprintf("authorization { users: [{user: app, password: a}, %s] }\nleafnodes { listen: %q, authorization { timeout: 120 } }", users, address)
	}
	slowHash := sure(bcrypt.GenerateFromPassword([]byte("n"), 12))
	hub := startStation(t, "", settings(fmt.Sprintf("{user: north, password: %q}", slowHash)))
	north := sendLogin(t, address, "north", "n")
	hub.reloadWith(settings(""))
	if north.isOpen() {
		t.Error("the deleted user is connected")
	}
}

func TestAReloadRefusesALeafUserOfAnUnknownAccount(t *testing.T) {
	t.Parallel()
	address := stationAddress(t)
	settings := func(user string) string {
		return fmt.Sprintf("leafnodes { listen: %q, authorization { users: [%s] } }", address, user)
	}
	hub := startStation(t, "", settings("{user: north, password: n}"))
	north := sendLogin(t, address, "north", "n")
	writeFile(t, hub.include, settings("{user: north, password: other, account: NONE}"))
	if err := hub.reload(); err == nil || !strings.Contains(err.Error(), `"NONE"`) {
		t.Errorf("the reload says %v", err)
	}
	if !north.isOpen() || !sendLogin(t, address, "north", "n").isOpen() {
		t.Error("the refused reload has changed the login")
	}
}
