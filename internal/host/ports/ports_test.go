package ports

import (
	"errors"
	"net"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
)

func TestCloseFreesAPortOfWhichACopyExists(t *testing.T) {
	l, err := Listen("127.0.0.9:0") // no other test could take the closed port at this address
	if err != nil {
		t.Fatal(err)
	}
	inherited, err := l.(listener).File() // as a child process has it before its exec
	if err != nil {
		t.Fatal(err)
	}
	defer inherited.Close()
	accepted := make(chan error)
	go func() {
		_, err := l.Accept()
		accepted <- err
	}()
	address := l.Addr().String()
	if err := Try(address); !errors.Is(err, syscall.EADDRINUSE) {
		t.Errorf("trying the open port ends with %v", err)
	}

	if err := l.Close(); err != nil {
		t.Fatal(err)
	}
	if err := <-accepted; !errors.Is(err, net.ErrClosed) {
		t.Errorf("Accept ends with %v", err)
	}
	if err := Try(address); err != nil {
		t.Errorf("trying the closed port ends with %v", err)
	}
}

func TestTryAdmitsNoClient(t *testing.T) {
	l, err := Listen("127.0.0.10:0") // no other test could take the closed port at this address
	if err != nil {
		t.Fatal(err)
	}
	address := l.Addr().String()
	l.Close()
	var done atomic.Bool
	var trying sync.WaitGroup
	defer trying.Wait()
	defer done.Store(true)
	trying.Go(func() {
		for !done.Load() {
			if err := Try(address); err != nil {
				t.Error(err)
				return
			}
		}
	})
	for range 2000 {
		conn, err := net.Dial("tcp", address)
		if err == nil {
			conn.Close()
		}
		if !errors.Is(err, syscall.ECONNREFUSED) {
			t.Fatalf("connecting ends with %v", err)
		}
	}
}

// Nothing listens on the wildcard addresses here: Try only binds.
func TestTryJudgesEveryFormOfAddress(t *testing.T) {
	l, err := Listen("127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	_, taken, _ := net.SplitHostPort(l.Addr().String())
	for _, host := range []string{"127.0.0.1", "localhost", "", "0.0.0.0"} {
		if err := Try(net.JoinHostPort(host, "0")); err != nil {
			t.Errorf("a free port of %q: %v", host, err)
		}
		if err := Try(net.JoinHostPort(host, taken)); !errors.Is(err, syscall.EADDRINUSE) {
			t.Errorf("a used port of %q: %v", host, err)
		}
	}
	if err := Try("192.0.2.1:0"); !errors.Is(err, syscall.EADDRNOTAVAIL) {
		t.Errorf("an address of another machine: %v", err)
	}
}

func TestAReservedPortIsClosedUntilAListenerTakesIt(t *testing.T) {
	for _, ip := range []string{"127.0.0.1", "::1"} {
		t.Run(ip, func(t *testing.T) {
			if err := Try(net.JoinHostPort(ip, "0")); err != nil {
				t.Skipf("this machine lacks the address: %v", err)
			}
			var reserved Reservation
			defer reserved.Release()
			address, err := reserved.Add(net.TCPAddr{IP: net.ParseIP(ip)})
			if err != nil {
				t.Fatal(err)
			}
			if _, err := net.Dial("tcp", address); !errors.Is(err, syscall.ECONNREFUSED) {
				t.Errorf("connecting to the reserved port ends with %v", err)
			}
			l, err := Listen(address)
			if err != nil {
				t.Fatal(err)
			}
			defer l.Close()
			if _, err := reserved.Add(*l.Addr().(*net.TCPAddr)); !errors.Is(err, syscall.EADDRINUSE) {
				t.Errorf("reserving a listener's port ends with %v", err)
			}
		})
	}
}
