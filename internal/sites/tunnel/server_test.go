package tunnel

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"

	"holdfast/internal/sites/sitelink"
	"holdfast/internal/sites/tunnel/pipe"
)

// refusals is an uplink that keeps the reasons of the aborts.
type refusals chan string

func (r refusals) Reaches(string) bool { return true }

func (r refusals) Send(_ string, message []byte) error {
	if pipe.IsAbort(message) {
		r <- string(message[1:])
	}
	return nil
}

func (r refusals) expect(t *testing.T, want string) {
	t.Helper()
	select {
	case reason := <-r:
		if !strings.Contains(reason, want) {
			t.Errorf("the reason is %q, want %q", reason, want)
		}
	case <-time.After(time.Minute):
		t.Fatalf("no abort with %q", want)
	}
}

func TestAServerRefusesWhatItCannotCarry(t *testing.T) {
	var listeners [2]net.Listener
	for i := range listeners {
		var err error
		listeners[i], err = net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		defer listeners[i].Close()
	}
	s, uplink := NewServer("north", "n1", slog.New(slog.DiscardHandler)), make(refusals, 2*maxOpen)
	defer s.Close()
	s.Configure(Settings{Addresses: map[string]string{"n1": listeners[0].Addr().String(), "n2": listeners[1].Addr().String()}})
	send := func(id, message string) {
		s.Receive(uplink, sitelink.TunnelOf("north").ToSite("n1", id), []byte(message))
	}
	for message, want := range map[string]string{
		"{": "malformed", `{"member":"n1","user":"` + strings.Repeat("x", maxRequestBytes) + `"}`: "malformed", "\x01\x00\x00\x00": "no longer has this tunnel",
		fmt.Sprintf(`{"member":%q}`, listeners[0].Addr()): "has no member",
	} {
		send("refused", message)
		uplink.expect(t, want)
	}
	for i := range maxOpen + 1 {
		send(fmt.Sprint(i), `{"member":"n1"}`)
	}
	uplink.expect(t, "32 tunnels already")
	s.Close()
	for range maxOpen {
		uplink.expect(t, "is stopping")
	}

	s = NewServer("north", "n1", slog.New(slog.DiscardHandler))
	defer s.Close()
	s.Configure(Settings{Addresses: map[string]string{"n2": listeners[1].Addr().String()}})
	listeners[1].Close()
	send("closed", `{"member":"n2"}`)
	uplink.expect(t, "tunnel.ssh_port")
}

// The subscriptions stand for a site as a hub sees it.
func TestAClientSaysWhyItHasNoTunnel(t *testing.T) {
	hub, err := server.NewServer(&server.Options{DontListen: true, NoSigs: true})
	if err != nil {
		t.Fatal(err)
	}
	go hub.Start()
	defer hub.Shutdown()
	if !hub.ReadyForConnections(time.Minute) {
		t.Fatal("the server has not started")
	}
	for site, want := range map[string]error{"away": errOffline, "old": errTooOld, "killed": errUplink} {
		conn, err := nats.Connect("", nats.InProcessServer(hub), nats.NoReconnect(), nats.Timeout(time.Minute))
		if err != nil {
			t.Fatal(err)
		}
		_, _ = conn.Subscribe("$JS.old.API.INFO", func(m *nats.Msg) { _ = m.Respond(nil) }) // a failure shows in the result
		_, _ = conn.Subscribe(sitelink.TunnelOf("killed").Call("*"), func(m *nats.Msg) {
			_ = conn.Publish(strings.Replace(m.Subject, "CALL", "OUT", 1), []byte(`{"carrier":"n1"}`))
		})
		ssh, local := net.Pipe()
		if err := Connect(context.Background(), conn, Target{Site: site, Member: "n1"}, wholeClose{local}); err != want {
			t.Errorf("site %s: the error is %v, want %v", site, err, want)
		}
		ssh.Close()
		conn.Close()
	}
}

type wholeClose struct{ net.Conn }

func (c wholeClose) CloseWrite() error { return c.Close() }
