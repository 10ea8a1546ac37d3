package cli

import (
	"encoding/json"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"holdfast/test/servers"
	"holdfast/test/servers/inprocess"
	"holdfast/test/servers/natsserver"
	"holdfast/test/tier"
	"holdfast/test/wait"
)

// station is a hub or a site with one server.
type station struct {
	t       *testing.T
	include string // the path of its NATS configuration
	url     string
	reload  func() error
	js      jetstream.JetStream // set by connect

	node        *inprocess.Node // nil for nats-server
	file, store string
}

// stationHost is the one loopback address of all stations, so that certificates can name it.
const stationHost = "127.0.0.1"

func stationAddress(t *testing.T) (address string) {
	wait.For(t, time.Minute, "a port is free", func() error {
		_, port, _ := net.SplitHostPort(servers.Address(t))
		address = net.JoinHostPort(stationHost, port)
		listener, err := net.Listen("tcp", address)
		if err != nil {
			return err
		}
		return listener.Close()
	})
	return address
}

// withEachHub runs a test with a Holdfast hub and with a nats-server hub.
func withEachHub(t *testing.T, test func(t *testing.T, startHub func(settings string) *station)) {
	t.Run("Holdfast", func(t *testing.T) {
		t.Parallel()
		test(t, func(settings string) *station { return startStation(t, "", settings) })
	})
	t.Run("nats-server", func(t *testing.T) {
		t.Parallel()
		test(t, func(settings string) *station { return startNATSStation(t, settings) })
	})
}

func startNATSStation(t *testing.T, settings string) *station {
	s := &station{t: t, include: writeFile(t, "nats.conf", settings)}
	address := stationAddress(t)
	hub := natsserver.StartFile(t, writeFile(t, s.include+".main", fmt.Sprintf("listen: %q\nstore_dir: %q\ninclude nats.conf\n", address, t.TempDir())))
	s.url, s.reload = "nats://"+address, hub.Reload
	return s
}

func startStation(t *testing.T, keys, settings string) *station {
	s := &station{t: t, include: writeFile(t, "nats.conf", settings), store: filepath.Join(t.TempDir(), "store")}
	s.file = writeFile(t, "holdfast.toml", fmt.Sprintf("store = %q\nnats.listen = %q\nmonitor.listen = %q\nnats.include = %q\n%s\n",
		s.store, stationAddress(t), servers.Address(t), s.include, keys))
	s.start()
	return s
}

func (s *station) start() {
	s.node = inprocess.StartFile(s.t, s.file)
	s.url, s.reload = s.node.ClientURL(), s.node.Reload
	expect(s.t, "health --wait 1m -c "+s.file, 0, "ok")
}

func (s *station) must(err error) {
	if s.t.Helper(); err != nil {
		s.t.Fatal(err)
	}
}

func (s *station) connect(options ...nats.Option) *station {
	nc, err := nats.Connect(s.url, append(options, nats.NoReconnect())...)
	s.must(err)
	s.t.Cleanup(nc.Close)
	s.js, err = jetstream.New(nc, jetstream.WithDefaultTimeout(time.Minute))
	s.must(err)
	return s
}

func (s *station) backUp() (file string) {
	file = filepath.Join(s.t.TempDir(), "backup")
	expect(s.t, "backup -c "+s.file+" --file "+file, 0)
	return file
}

// replaceStore restarts the node from a backup, or with an empty store.
func (s *station) replaceStore(backup string) {
	s.node.Kill()
	if s.must(os.RemoveAll(s.store)); backup != "" {
		expect(s.t, "restore -c "+s.file+" --file "+backup, 0)
	}
	s.start()
	s.connect()
}

// create creates a stream. Without a mirror or sources, its subject is its name.
func (s *station) create(config jetstream.StreamConfig) {
	_, err := s.js.CreateStream(s.t.Context(), config)
	s.must(err)
}

// publish stores so many numbered messages, and returns their texts.
func (s *station) publish(subject, prefix string, count int) (texts string) {
	for i := range count {
		text := fmt.Sprint(prefix, i+1, " ")
		_, err := s.js.Publish(s.t.Context(), subject, []byte(text))
		s.must(err)
		texts += text
	}
	return texts
}

func (s *station) stream(name string) jetstream.Stream {
	stream, err := s.js.Stream(s.t.Context(), name)
	s.must(err)
	return stream
}

// awaitMessages waits until a stream has exactly these texts.
func (s *station) awaitMessages(name, want string) {
	s.t.Helper()
	var stream jetstream.Stream
	wait.Reached(time.Minute, func() bool {
		stream = s.stream(name)
		return stream.CachedInfo().State.Msgs == uint64(strings.Count(want, " "))
	})
	got, state := "", stream.CachedInfo().State
	for seq := max(state.FirstSeq, 1); seq <= state.LastSeq; seq++ {
		m, err := stream.GetMsg(s.t.Context(), seq)
		s.must(err)
		got += string(m.Data)
	}
	if got != want {
		s.t.Fatalf("%s has %q, want %q", name, got, want)
	}
}

// restoreStream backs up a stream, deletes it and restores it, as `nats backup` does.
func (s *station) restoreStream(name string) {
	nc := s.js.Conn()
	request := func(subject string, body []byte, response any) {
		s.must(json.Unmarshal(sure(nc.Request(subject, body, time.Minute)).Data, response))
	}
	inbox := sure(nc.SubscribeSync(nats.NewInbox()))
	var backup server.JSApiStreamSnapshotResponse
	request("$JS.API.STREAM.SNAPSHOT."+name, fmt.Appendf(nil, `{"deliver_subject":%q,"no_consumers":true}`, inbox.Subject), &backup)
	var chunks [][]byte
	for more := true; more; {
		m := sure(inbox.NextMsg(time.Minute))
		if chunks, more = append(chunks, m.Data), len(m.Data) > 0; m.Reply != "" {
			s.must(m.Respond(nil))
		}
	}
	s.must(s.js.DeleteStream(s.t.Context(), name))
	var restore server.JSApiStreamRestoreResponse
	request("$JS.API.STREAM.RESTORE."+name, sure(json.Marshal(server.JSApiStreamRestoreRequest{Config: *backup.Config, State: *backup.State})), &restore)
	for _, chunk := range chunks {
		sure(nc.Request(restore.DeliverSubject, chunk, time.Minute))
	}
}

// startLinked starts a hub and the site north.
func startLinked(t *testing.T, startHub func(string) *station) (hub, site *station) {
	leafs := servers.Address(t)
	hub = startHub(fmt.Sprintf("jetstream { domain: hub }\nleafnodes { listen: %q }", leafs)).connect()
	site = startStation(t, "fleet.site = 'north'", fmt.Sprintf("jetstream { domain: north }\nleafnodes { remotes: [{url: 'nats://%s'}] }", leafs)).connect()
	wait.For(t, time.Minute, "the hub reaches the site", func() error {
		_, err := hub.js.Conn().Request("$JS.north.API.INFO", nil, time.Second)
		return err
	})
	return hub, site
}

func sourceOf(name, origin, domain string) jetstream.StreamConfig {
	return jetstream.StreamConfig{Name: name, Sources: []*jetstream.StreamSource{{Name: origin, Domain: domain, OptStartSeq: 1}}}
}

func mirrorOf(origin string) jetstream.StreamConfig {
	return jetstream.StreamConfig{Name: origin, Mirror: &jetstream.StreamSource{Name: origin, Domain: "hub"}}
}

func TestTheHubGetsAllMessagesOfARestoredSite(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	withEachHub(t, func(t *testing.T, startHub func(string) *station) {
		hub, site := startLinked(t, startHub)
		origins := []string{jetstream.LimitsPolicy: "LIMITS", jetstream.InterestPolicy: "INTEREST", jetstream.WorkQueuePolicy: "QUEUE"}
		for retention, name := range origins {
			site.create(jetstream.StreamConfig{Name: name, Retention: jetstream.RetentionPolicy(retention)})
			hub.create(sourceOf("ALL_"+name, name, "north"))
		}
		site.create(sourceOf("LOCAL", "LIMITS", ""))
		// The interest stream needs the hub's consumer before a publish, and the work queue before the backup.
		for _, name := range origins {
			wait.Until(t, time.Minute, "the hub sources "+name, func() bool { return hub.stream("ALL_" + name).CachedInfo().Sources[0].Active >= 0 })
		}
		publish := func(prefix string, count int) (texts string) {
			for _, name := range origins {
				texts = site.publish(name, prefix, count)
			}
			return texts
		}
		arrive := func(want string) {
			t.Helper()
			for _, name := range origins {
				hub.awaitMessages("ALL_"+name, want)
			}
		}
		kept := publish("kept", 10)
		backup := site.backUp()
		all := kept + publish("lost", 20)
		arrive(all)

		site.replaceStore(backup)
		fresh := publish("new", 25)
		arrive(all + fresh)
		site.awaitMessages("LOCAL", kept+fresh)
		site.awaitMessages("QUEUE", "")
		site.awaitMessages("INTEREST", "")

		site.replaceStore(backup) // the backup knows nothing of the identity that the hub has now
		hub.awaitMessages("ALL_LIMITS", all+fresh+kept+site.publish("LIMITS", "again", 40))
	})
}

func TestCopiesOfRecreatedStreamsSkipNothing(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	withEachHub(t, func(t *testing.T, startHub func(string) *station) {
		hub, site := startLinked(t, startHub)
		expect(t, "fleet --create-stream --server "+hub.url, 0)
		hub.create(jetstream.StreamConfig{Name: "COMMANDS"})
		site.create(mirrorOf("COMMANDS"))
		site.create(jetstream.StreamConfig{Name: "READINGS"})
		hub.create(sourceOf("ALL", "READINGS", "north"))
		old, readings := hub.publish("COMMANDS", "old", 20), site.publish("READINGS", "old", 30)
		site.awaitMessages("COMMANDS", old)
		hub.awaitMessages("ALL", readings)
		hub.create(jetstream.StreamConfig{Name: "PRICES"})
		site.create(mirrorOf("PRICES"))
		prices := hub.publish("PRICES", "old", 5)
		site.awaitMessages("PRICES", prices)

		hub.restoreStream("PRICES")
		hub.must(hub.js.DeleteStream(t.Context(), "COMMANDS"))
		hub.create(jetstream.StreamConfig{Name: "COMMANDS"})
		fresh := hub.publish("COMMANDS", "new", 25)
		site.awaitMessages("PRICES", prices+hub.publish("PRICES", "new", 5))
		const reason = "the origin was recreated; back up this mirror, then delete it and create it again"
		awaitText(t, func() string {
			info, err := site.js.Conn().Request("$JS.API.STREAM.INFO.COMMANDS", nil, time.Minute)
			site.must(err)
			return string(info.Data)
		}, reason)
		awaitText(t, outputOf("status -c "+site.file), reason)
		awaitText(t, outputOf("fleet --server "+hub.url), "1 warning", "COMMANDS from COMMANDS: "+reason)
		site.awaitMessages("COMMANDS", old)

		site.replaceStore("") // as after the loss of all RAM disks
		site.create(mirrorOf("COMMANDS"))
		site.create(jetstream.StreamConfig{Name: "READINGS"})
		hub.awaitMessages("ALL", readings+site.publish("READINGS", "new", 25))
		site.awaitMessages("COMMANDS", fresh)
	})
}

func TestMirrorsOfARestoredHubContinueIfTheyCan(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	hub, site := startLinked(t, func(settings string) *station { return startStation(t, "", settings) })
	var kept string
	for _, name := range []string{"LEVEL", "AHEAD"} {
		hub.create(jetstream.StreamConfig{Name: name})
		site.create(mirrorOf(name))
		kept = hub.publish(name, "kept", 10)
		site.awaitMessages(name, kept)
	}
	backup := hub.backUp()
	ahead := kept + hub.publish("AHEAD", "lost", 1)
	site.awaitMessages("AHEAD", ahead)
	hub.replaceStore(backup)
	hub.publish("AHEAD", "new", 25)
	site.awaitMessages("LEVEL", kept+hub.publish("LEVEL", "new", 25))
	awaitText(t, outputOf("status -c "+site.file), "1 of 2 sources", "the origin has lost messages")
	site.awaitMessages("AHEAD", ahead)
}
