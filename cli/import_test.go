package cli

import (
	"net"
	"os"
	"testing"
)

// A password in the URL would be seen on the command line.
func TestImportTakesTheURLFromTheEnvironment(t *testing.T) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	dialled := make(chan error, 1)
	go func() {
		conn, err := listener.Accept()
		if err == nil {
			err = conn.Close()
		}
		dialled <- err
	}()
	t.Setenv("NATS_URL", "nats://"+listener.Addr().String())
	if code, _ := holdfast("import", "--file", os.DevNull); code != exitFailed {
		t.Error("imported to no server")
	}
	_ = listener.Close()
	if err := <-dialled; err != nil {
		t.Error("the server of NATS_URL was not asked:", err)
	}
}
