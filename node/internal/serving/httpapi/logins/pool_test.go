package logins

import (
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/test/servers/natsserver"
	"holdfast/test/wait"
)

// openServer admits everybody. Without a NATS server, each login takes a second and fails.
type openServer struct {
	nats  *server.Server
	dials atomic.Int32
}

func (s *openServer) InProcessConn() (net.Conn, error) {
	s.dials.Add(1)
	if s.nats == nil {
		time.Sleep(time.Second)
		return nil, net.ErrClosed
	}
	return s.nats.InProcessConn()
}

func (*openServer) CheckHTTP() error                               { return nil }
func (*openServer) NeedsLogin() bool                               { return false }
func (*openServer) Permissions(string) (*server.Permissions, bool) { return nil, false }
func (*openServer) AccountOf(uint64) (string, error)               { return "", nil }

func poolOf(t *testing.T, srv Server) *Pool {
	p := NewPool(slog.New(slog.DiscardHandler))
	p.Attach(srv)
	t.Cleanup(p.Close)
	return p
}

func address(i int) netip.Addr { return netip.AddrFrom4([4]byte{127, 0, byte(i >> 8), byte(i)}) }

func TestSessionsAreSharedAndBounded(t *testing.T) {
	nats := natsserver.StartOptions(t, &server.Options{DontListen: true})
	srv := &openServer{nats: nats}
	p := poolOf(t, srv)
	login := func(i int) (func(), error) {
		_, release, err := p.Login(t.Context(), Credentials{User: fmt.Sprint(i)}, address(0))
		return release, err
	}
	var release func()
	var err error
	for i := range 2 * maxSessions {
		if release, err = login(i / 2); err != nil {
			t.Fatal(err)
		}
		if i%2 == 0 {
			release()
		}
	}
	if dials := srv.dials.Load(); dials != maxSessions {
		t.Errorf("%d logins for %d users", dials, maxSessions)
	}
	if _, err := login(maxSessions); !errors.Is(err, ErrBusy) {
		t.Errorf("with all sessions in use: %v", err)
	}
	release()
	if _, err := login(maxSessions); err != nil {
		t.Errorf("with an idle session: %v", err)
	}
	wait.Until(t, time.Minute, "the idle session is closed", func() bool { return nats.NumClients() == maxSessions })
	p.Close()
	wait.Until(t, time.Minute, "all sessions are closed", func() bool { return nats.NumClients() == 0 })
}

func TestFailedLoginsTakeAQuarterOfTheTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		srv := &openServer{}
		p := poolOf(t, srv)
		var callers sync.WaitGroup
		var refused atomic.Int32
		for i := range maxWaiting + 5 {
			callers.Go(func() {
				if _, _, err := p.Login(t.Context(), Credentials{Password: fmt.Sprint(i)}, address(i)); errors.Is(err, ErrBusy) {
					refused.Add(1)
				}
			})
		}
		time.Sleep(39 * time.Second)
		if dials := srv.dials.Load(); dials != 10 || refused.Load() != 5 {
			t.Errorf("%d logins of a second began in 39 s, and %d were refused at once", dials, refused.Load())
		}
		callers.Wait()
	})
}

func TestTheThrottleForgetsAndStaysSmall(t *testing.T) {
	var th throttle
	now := time.Now()
	for i := range maxAttempts {
		th.of(netip.MustParseAddr(fmt.Sprintf("2001:db8::%d", i)), now).add("a")
	}
	network := netip.MustParseAddr("2001:db8::ffff")
	attempts := th.of(network, now)
	if !attempts.suspect("a") || attempts.suspect("b") || attempts.add("b") || !attempts.suspect("b") {
		t.Errorf("an IPv6 network at its limit: %+v", attempts)
	}
	for i := range 2 * maxNames {
		attempts.add(fmt.Sprint(i))
	}
	if len(attempts.byName) != maxNames || !attempts.suspect("c") {
		t.Errorf("after many names, it remembers %d", len(attempts.byName))
	}
	for i := range 2 * maxAddresses {
		th.of(address(i), now).add("a")
	}
	if len(th.byNetwork) > maxAddresses+1 || th.of(address(3*maxAddresses), now).add("a") {
		t.Errorf("after many addresses, it remembers %d", len(th.byNetwork))
	}
	if !th.of(network, now.Add(throttleWindow)).add("a") {
		t.Error("the next window is closed too")
	}
}
