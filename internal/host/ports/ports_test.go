package ports

import (
	"errors"
	"net"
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
