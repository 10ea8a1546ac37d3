package clients

import (
	"context"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"holdfast/test/servers"
)

func TestMain(m *testing.M) { os.Exit(servers.RunTests(m)) }

// The distances of a member's ports from its mesh port, as init sets them.
const (
	clientPort  = 4222 - 7422
	consolePort = 8443 - 7422
	mqttPort    = 8883 - 7422
)

// site is the secure site that the tests share.
type site struct {
	servers.Cluster
	nc *nats.Conn // as admin
	js jetstream.JetStream
}

func must(owner servers.Owner, err error) {
	owner.Helper()
	if err != nil {
		owner.Fatalf("%v", err)
	}
}

// holdfast returns the path of the binary.
var holdfast = sync.OnceValue(func() string {
	program := filepath.Join(servers.Shared.TempDir(), "holdfast")
	must(servers.Shared, servers.Build(context.Background(), "", program, "holdfast"))
	return program
})

var secureSite = sync.OnceValue(func() *site {
	owner := servers.Shared
	s := &site{Cluster: servers.Cluster{Folder: owner.TempDir()}}
	words := []string{"init", "--secure"}
	for _, name := range []string{"n1", "n2", "n3"} {
		m := &servers.Member{Name: name, Folder: s.path(name)}
		must(owner, m.ChooseLoopback())
		s.Members = append(s.Members, m)
		words = append(words, name+"="+m.Address(servers.MeshPort))
	}
	s.command(words...)
	s.command("user", "add", "device", "--publish", "orders.>", "--subscribe", "orders.>")
	for _, m := range s.Members {
		s.enableMQTT(m)
		s.start(m)
	}
	must(owner, s.WaitWhole(context.Background(), servers.Timeout))

	admin := s.login(owner, "admin")
	var err error
	s.nc, err = nats.Connect(s.urls(), nats.RootCAs(admin.authority), nats.UserInfo(admin.user, admin.password), nats.Timeout(servers.Timeout))
	must(owner, err)
	owner.Cleanup(s.nc.Close)
	s.js, err = jetstream.New(s.nc, jetstream.WithDefaultTimeout(servers.Timeout))
	must(owner, err)
	return s
})

func (s *site) path(names ...string) string { return filepath.Join(s.Folder, filepath.Join(names...)) }

// command runs holdfast in the site's directory.
func (s *site) command(words ...string) {
	command := exec.Command(holdfast(), words...)
	command.Dir = s.Folder
	out, err := command.CombinedOutput()
	if err != nil {
		servers.Shared.Fatalf("holdfast %v: %v\n%s", words, err, out)
	}
}

// enableMQTT adds the manual's block to a member's nats.conf. The members share a machine here, so each gets a file of
// its own, with its address and its paths.
func (s *site) enableMQTT(m *servers.Member) {
	owner := servers.Shared
	block := strings.NewReplacer("0.0.0.0:8883", address(m, mqttPort), "/etc/holdfast", m.Folder).Replace(sample(owner, "mqtt {"))
	text := read(owner, s.path("nats.conf")) + block
	must(owner, os.WriteFile(m.Path("nats.conf"), []byte(text), 0o600))
}

// start moves the monitor from 127.0.0.1, where another test may have its port.
func (s *site) start(m *servers.Member) {
	n := &servers.Node{Member: m, Program: holdfast(), Arguments: []string{"run", "--config", "holdfast.toml", "--monitor", m.Address(servers.MonitorPort)}}
	must(servers.Shared, n.Start())
	servers.Shared.Cleanup(func() {
		n.Process.Kill()
		if servers.Shared.Failed() {
			servers.Shared.Logf("end of the log of %s:\n%s", m.Name, m.LastLines(30))
		}
	})
}

func address(m *servers.Member, port int) string {
	return net.JoinHostPort(m.Host, strconv.Itoa(m.Port+servers.MeshPort+port))
}

func (s *site) urls() string {
	var urls []string
	for _, m := range s.Members {
		urls = append(urls, "tls://"+address(m, clientPort))
	}
	return strings.Join(urls, ",")
}

func (s *site) consoleURL() string { return "https://" + address(s.Members[0], consolePort) }

// createOrders creates the manual's stream for the length of a test.
func (s *site) createOrders(t *testing.T) jetstream.Stream {
	stream, err := s.js.CreateStream(t.Context(), jetstream.StreamConfig{Name: "ORDERS", Subjects: []string{"orders.>"}})
	must(t, err)
	s.deleteAfter(t, "ORDERS")
	return stream
}

// createSettings creates the manual's bucket for the length of a test.
func (s *site) createSettings(t *testing.T) jetstream.KeyValue {
	bucket, err := s.js.CreateKeyValue(t.Context(), jetstream.KeyValueConfig{Bucket: "settings", History: 5})
	must(t, err)
	s.deleteAfter(t, "KV_settings")
	return bucket
}

func (s *site) deleteAfter(t *testing.T, stream string) {
	t.Cleanup(func() { must(t, s.js.DeleteStream(context.Background(), stream)) })
}

// wantMessages compares all messages of a stream with texts of the form "SUBJECT DATA".
func wantMessages(t *testing.T, stream jetstream.Stream, want ...string) {
	t.Helper()
	info, err := stream.Info(t.Context())
	must(t, err)
	var got []string
	for seq := uint64(1); seq <= info.State.LastSeq; seq++ {
		message, err := stream.GetMsg(t.Context(), seq)
		must(t, err)
		got = append(got, fmt.Sprintf("%s %s", message.Subject, message.Data))
	}
	if !slices.Equal(got, want) {
		t.Errorf("the stream has %q, want %q", got, want)
	}
}

func wantMode(t *testing.T, bucket jetstream.KeyValue, want string) {
	t.Helper()
	entry, err := bucket.Get(t.Context(), "mode")
	must(t, err)
	if string(entry.Value()) != want {
		t.Errorf("the key has %q, want %q", entry.Value(), want)
	}
}
