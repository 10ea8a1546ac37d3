package peering

import (
	"errors"
	"net/netip"
	"syscall"
	"testing"

	"holdfast/internal/host/ports"
	"holdfast/node/config"
)

// The node listens on these ports only after it has opened its store.
func TestNoOtherSocketGetsThePortsThatANodeHasChosen(t *testing.T) {
	cfg := &config.Config{Name: "n2"}
	cfg.Cluster.Members = []config.Member{{Name: "n1", Mesh: "127.0.0.1:7422", Routes: "127.0.0.1:6222"}}
	cfg, release, err := WithOwnEntry(cfg)
	if err != nil {
		t.Fatal(err)
	}
	defer release()
	for _, address := range []string{cfg.Cluster.Listen, cfg.NATS.Routes} {
		if err := bindAsAClient(t, netip.MustParseAddrPort(address)); !errors.Is(err, syscall.EADDRINUSE) {
			t.Errorf("another socket binds %s with the error %v", address, err)
		}
		own, err := ports.Listen(address)
		if err != nil {
			t.Fatal(err)
		}
		defer own.Close()
	}
}

// bindAsAClient binds a socket without SO_REUSEADDR. The kernel applies the same rule when it picks a free port.
func bindAsAClient(t *testing.T, address netip.AddrPort) error {
	socket, err := syscall.Socket(syscall.AF_INET, syscall.SOCK_STREAM|syscall.SOCK_CLOEXEC, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer syscall.Close(socket)
	return syscall.Bind(socket, &syscall.SockaddrInet4{Addr: address.Addr().As4(), Port: int(address.Port())})
}
