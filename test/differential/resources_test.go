package differential

import (
	"bytes"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"holdfast/test/servers"
	"holdfast/test/tier"
)

func TestAStreamLargerThanTheFileStore(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	const limit = 64 << 20
	wanted, got := startSides(t, `jetstream { max_file_store: 67108864 }, accounts {A {jetstream: enabled, users [{user: u, password: p}]}}`)
	compareOn(t, wanted, got, func(s *session) {
		refusing := object{"discard": "new"}
		s.create(single, refusing, object{"max_bytes": limit + 1})
		s.api("STREAM.RESTORE."+s.name, object{"config": s.stream(single, object{"max_bytes": limit + 1}), "state": object{}})
		s.create(single, refusing, object{"max_bytes": limit})
		s.update(single, refusing, object{"max_bytes": limit + 1})
		s.update(single, refusing, object{"max_bytes": limit - 1})
		s.delete()
		s.create(single, refusing, object{"max_bytes": limit + 1, "storage": "memory"})
		s.delete()
		s.known("A ring that fills the store", "*")
		s.create(single, object{"max_bytes": limit})
	})
}

func TestARestoreBeyondTheLimitsIsRefusedAtOnce(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	wanted, got := startSides(t, limited)
	compareOn(t, wanted, got, func(s *session) {
		restore := func(change object) {
			s.api("STREAM.RESTORE."+s.name, object{"config": s.stream(single, change), "state": object{}})
		}
		create := func(name string, bytes int) {
			s.mustAsk("STREAM.CREATE."+name, object{"name": name, "max_bytes": bytes})
		}
		restore(nil)
		restore(object{"max_bytes": 2001})
		restore(object{"max_bytes": 100, "max_consumers": 3})
		create("A", 2000)
		create("B", 1000)
		restore(object{"max_bytes": 1001})
		create("C", 1)
		create("D", 1)
		restore(object{"max_bytes": 1})
	})
}

// TestABackupOverASlowLink subscribes as the nats command does: after the response, and to a subject
// that the client's subscription for responses matches too.
func TestABackupOverASlowLink(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	const roundTrip = 800 * time.Millisecond
	wanted, got := startSides(t, importing)
	compareOn(t, wanted, got, func(s *session) {
		s.create(single)
		s.ask(s.name+".a", "text")
		far, err := nats.Connect(s.side.url, nats.SetCustomDialer(slowDialer(roundTrip)), nats.Timeout(servers.Timeout))
		s.must(err)
		defer far.Close()
		deliver := far.NewRespInbox()
		response, err := far.Request("$JS.API.STREAM.SNAPSHOT."+s.name, s.encode(object{"deliver_subject": deliver}), answerLimit)
		s.must(err)
		s.note("refused", strings.Contains(string(response.Data), `"error"`))
		chunks, err := far.SubscribeSync(deliver)
		s.must(err)
		first, err := chunks.NextMsg(answerLimit)
		s.must(err)
		s.note("the first chunk begins the backup", bytes.HasPrefix(first.Data, []byte("\xff\x06\x00\x00S2sTwO")))
	})
}

// slowDialer makes connections on which the client's bytes arrive that much later.
type slowDialer time.Duration

func (d slowDialer) Dial(network, address string) (net.Conn, error) {
	conn, err := net.Dial(network, address)
	return &slowConn{Conn: conn, delay: time.Duration(d)}, err
}

type slowConn struct {
	net.Conn
	delay   time.Duration
	written chan struct{} // closed when the last write has been passed on
}

func (c *slowConn) Write(p []byte) (int, error) {
	data, previous, written := bytes.Clone(p), c.written, make(chan struct{})
	c.written = written
	time.AfterFunc(c.delay, func() {
		defer close(written)
		if previous != nil {
			<-previous
		}
		_, _ = c.Conn.Write(data) // a failure shows in a read
	})
	return len(p), nil
}
