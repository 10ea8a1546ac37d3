package cli

import (
	"net"
	"os"
	"path/filepath"
	"testing"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"

	"holdfast/test/servers/natsserver"
)

// A second connection would store later messages without those that the first has lost.
func TestImportEndsWithItsConnection(t *testing.T) {
	t.Parallel()
	s := natsserver.StartOptions(t, &server.Options{Host: "127.0.0.1", Port: server.RANDOM_PORT})
	api := sure(nats.Connect(s.ClientURL()))
	defer api.Close()
	sure(api.Subscribe("$JS.API.>", func(*nats.Msg) {
		_ = s.DisconnectClientByID(sure(api.GetClientID()) + 1) // only the first connection of the import has that ID
	}))
	equal(t, "the flush", api.Flush(), nil)
	export := filepath.Join(t.TempDir(), "export.jsonl")
	equal(t, "writing the export", os.WriteFile(export, []byte(`{"stream": "ORDERS", "subject": "orders.new"}`), 0o600), nil)
	code, _ := holdfast("import", "--server", s.ClientURL(), "--file", export)
	equal(t, "the exit code", code, exitFailed)
	equal(t, "the connections, with that of the test", sure(s.Varz(nil)).TotalConnections, 2)
}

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
