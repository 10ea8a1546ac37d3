package migrate_test

import (
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"

	"holdfast/cli/internal/migrate"
	"holdfast/cli/internal/migrate/jsclient"
	"holdfast/test/servers"
	"holdfast/test/servers/inprocess"
	"holdfast/test/servers/natsserver"
	"holdfast/test/wait"
)

var natsServer = flag.String("nats-server", "", "migrate from this nats-server `PROGRAM`, such as an older release, instead of the embedded one")

// patience bounds every wait on a busy machine.
const patience = servers.Timeout

func TestMain(m *testing.M) { os.Exit(servers.RunTests(m)) }

// side is a connection to the source or to the target.
type side struct {
	t    testing.TB
	conn *nats.Conn
	js   nats.JetStreamContext
}

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func check(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// connect returns when JetStream serves the connection.
func connect(t testing.TB, url string, options ...nats.Option) *side {
	s := &side{t: t}
	wait.For(t, patience, "the server takes connections", func() (err error) {
		s.conn, err = nats.Connect(url, append(options, nats.Timeout(patience), nats.ReconnectWait(20*time.Millisecond))...)
		return err
	})
	t.Cleanup(s.conn.Close)
	s.js = must(s.conn.JetStream(nats.MaxWait(patience)))
	wait.For(t, patience, "JetStream serves", func() error { _, err := s.js.AccountInfo(nats.MaxWait(time.Second)); return err })
	return s
}

// source is a nats-server.
type source struct {
	*side
	store string
	stop  func()
}

// startSource starts a nats-server with further lines of configuration.
func startSource(t testing.TB, more string, options ...nats.Option) *source {
	s, address := &source{store: t.TempDir()}, servers.Address(t)
	file := filepath.Join(t.TempDir(), "nats.conf")
	check(t, os.WriteFile(file, fmt.Appendf(nil, "listen: %q\njetstream { store_dir: %q }\n%s", address, s.store, more), 0o600))
	if *natsServer != "" {
		process := exec.Command(*natsServer, "-c", file)
		check(t, process.Start())
		s.stop = func() { process.Process.Signal(os.Interrupt); process.Wait() }
		t.Cleanup(s.stop)
	} else {
		embedded := natsserver.StartFile(t, file)
		s.stop = func() { natsserver.Shutdown(embedded) }
	}
	s.side = connect(t, "nats://"+address, options...)
	return s
}

// cluster is Holdfast in this process.
type cluster struct {
	*side
	nodes inprocess.Cluster
}

// startTarget starts a cluster, whose nodes include these lines of NATS configuration.
func startTarget(t testing.TB, size int, included ...string) *cluster {
	description := servers.Cluster{Name: "target", WhenMajorityLost: "wait", Include: strings.Join(included, "\n")}
	c := &cluster{}
	if size == 1 {
		c.nodes = inprocess.Cluster{inprocess.Start(t, description)}
	} else {
		c.nodes = inprocess.StartCluster(t, description, size)
	}
	c.side = connect(t, c.nodes.ClientURL())
	return c
}

func (s *side) source() migrate.Source { return jsclient.New(s.conn) }

// run migrates into s, and returns the output with the error.
func (s *side) run(ctx context.Context, from migrate.Source, dry bool) (string, error) {
	var out strings.Builder
	err := migrate.Run(ctx, migrate.Options{Source: from, Target: s.conn, DryRun: dry, Output: &out, Progress: io.Discard})
	return fmt.Sprintln(out.String(), err), err
}

// migrate expects success, and that many copied messages unless copied is negative.
func (s *side) migrate(from migrate.Source, copied int) string {
	s.t.Helper()
	out, err := s.run(s.t.Context(), from, false)
	if err != nil || copied >= 0 && !strings.Contains(out, fmt.Sprintf("Copied %d messages", copied)) {
		s.t.Fatalf("want success and %d copied messages:\n%s", copied, out)
	}
	return out
}

// failToMigrate expects an error, and the texts in the output.
func (s *side) failToMigrate(from migrate.Source, texts ...string) {
	s.t.Helper()
	out, err := s.run(s.t.Context(), from, false)
	if err == nil || slices.ContainsFunc(texts, func(text string) bool { return !strings.Contains(out, text) }) {
		s.t.Fatalf("want an error and %q:\n%s", texts, out)
	}
}

// api sends a request to $JS.API, and returns the response.
func (s *side) api(subject, body string) []byte {
	s.t.Helper()
	m, err := s.conn.Request("$JS.API."+subject, []byte(body), patience)
	check(s.t, err)
	var response server.ApiResponse
	check(s.t, json.Unmarshal(m.Data, &response))
	if response.Error != nil && response.Error.ErrCode != uint16(server.JSNoMessageFoundErr) {
		s.t.Fatalf("%s: %v", subject, response.Error)
	}
	return m.Data
}

// create creates a stream that listens to NAME.>, unless the JSON fields name an origin.
func (s *side) create(name, fields string) {
	s.t.Helper()
	if !strings.Contains(fields, `"name"`) {
		fields += fmt.Sprintf(`,"subjects":["%s.>"]`, name)
	}
	s.api("STREAM.CREATE."+name, fmt.Sprintf(`{"name":%q,%s}`, name, strings.TrimPrefix(fields, ",")))
}

func (s *side) consumer(stream, name, fields string) {
	s.t.Helper()
	s.api("CONSUMER.DURABLE.CREATE."+stream+"."+name, fmt.Sprintf(`{"stream_name":%q,"config":{"durable_name":%q,"ack_policy":"explicit"%s}}`, stream, name, fields))
}

// publish stores messages under NAME.0 to NAME.2 in turns.
func (s *side) publish(stream string, count, size int) {
	s.t.Helper()
	for i := range count {
		payload := fmt.Appendf(nil, "%d %d", i, time.Now().UnixNano())
		payload = append(payload, make([]byte, max(size-len(payload), 0))...)
		if subject := fmt.Sprint(stream, ".", i%3); i%1000 == 999 || i == count-1 || size > 1<<16 {
			must(s.js.Publish(subject, payload))
		} else {
			check(s.t, s.conn.Publish(subject, payload))
		}
	}
}

// fetch takes messages of a consumer, and acknowledges those at the given places among them.
func (s *side) fetch(stream, consumer string, count int, acks ...int) (seqs []uint64) {
	s.t.Helper()
	sub := must(s.conn.SubscribeSync(s.conn.NewInbox()))
	defer sub.Unsubscribe()
	check(s.t, s.conn.PublishRequest("$JS.API.CONSUMER.MSG.NEXT."+stream+"."+consumer, sub.Subject, fmt.Appendf(nil, `{"batch":%d,"expires":%d}`, count, patience)))
	var messages []*nats.Msg
	for range count {
		m, err := sub.NextMsg(patience)
		check(s.t, err)
		messages, seqs = append(messages, m), append(seqs, must(m.Metadata()).Sequence.Stream)
	}
	for _, at := range acks {
		check(s.t, messages[at].AckSync(nats.AckWait(patience)))
	}
	return seqs
}

// awaitMessages waits until a stream has that many.
func (s *side) awaitMessages(stream string, count uint64) {
	s.t.Helper()
	wait.For(s.t, patience, stream+" has its messages", func() error {
		if have := must(s.js.StreamInfo(stream)).State.Msgs; have != count {
			return fmt.Errorf("%d, want %d", have, count)
		}
		return nil
	})
}

// contents lists a stream's last sequence and all its messages, without using the code under test.
func (s *side) contents(stream string) []string {
	s.t.Helper()
	lines := []string{fmt.Sprint("last sequence ", must(s.js.StreamInfo(stream)).State.LastSeq)}
	for next := uint64(1); ; {
		var response server.JSApiMsgGetResponse
		check(s.t, json.Unmarshal(s.api("STREAM.MSG.GET."+stream, fmt.Sprintf(`{"seq":%d,"next_by_subj":">"}`, next)), &response))
		m := response.Message
		if m == nil {
			return lines
		}
		lines, next = append(lines, fmt.Sprintf("%d %d %s %q %s", m.Sequence, m.Time.UnixNano(), m.Subject, m.Header, m.Data)), m.Sequence+1
	}
}

func (s *side) expectContents(stream string, want []string) {
	s.t.Helper()
	got := s.contents(stream)
	for i := range min(len(got), len(want)) {
		if got[i] != want[i] {
			s.t.Fatalf("%s has\n%.200q, want\n%.200q", stream, got[i], want[i])
		}
	}
	equal(s.t, stream+": messages", len(got)-1, len(want)-1)
}

// expectSame checks that s has every stream of the other side, with the same messages.
func (s *side) expectSame(other *side) {
	s.t.Helper()
	for name := range other.js.StreamNames() {
		s.expectContents(name, other.contents(name))
	}
}

func equal(t testing.TB, what string, got, want any) {
	t.Helper()
	if fmt.Sprint(got) != fmt.Sprint(want) {
		t.Fatalf("%s: %v, want %v", what, got, want)
	}
}
