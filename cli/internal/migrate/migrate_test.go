package migrate_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"

	"holdfast/cli/internal/migrate"
	"holdfast/cli/internal/migrate/jsclient"
	"holdfast/internal/migrateapi"
	"holdfast/test/tier"
)

// publishRaw publishes a header that nats.go could not produce.
func publishRaw(s *side, subject, header string) {
	conn := must(net.Dial("tcp", s.conn.ConnectedAddr()))
	defer conn.Close()
	must(fmt.Fprintf(conn, "CONNECT {\"verbose\":false,\"headers\":true}\r\nHPUB %s %d %d\r\n%s\r\n", subject, len(header), len(header), header))
	check(s.t, conn.(*net.TCPConn).CloseWrite())
	io.Copy(io.Discard, conn)
}

func TestEveryKindOfStreamIsCopiedAndFollowed(t *testing.T) {
	t.Parallel()
	from, to := startSource(t, ""), startTarget(t, 1)
	kinds := map[string]string{
		"limits": ``, "memory": `"storage":"memory"`, "ring": `"max_msgs":400`, "history": `"max_msgs_per_subject":150`,
		"queue": `"retention":"workqueue"`, "interest": `"retention":"interest"`,
	}
	for name, fields := range kinds {
		from.create(name, fields)
		from.consumer(name, "c", "")
		from.publish(name, 400, 0)
	}
	from.create("empty", ``)
	from.create("purged", ``)
	from.publish("purged", 5, 0)
	from.api("STREAM.PURGE.purged", "")
	from.create("large", ``)
	from.publish("large", 2, int(from.conn.MaxPayload()))
	from.create("sealed", ``)
	from.publish("sealed", 2, 0)
	from.api("STREAM.UPDATE.sealed", `{"name":"sealed","subjects":["sealed.>"],"sealed":true}`)
	must(from.js.Publish("limits.id", nil, nats.MsgId("once")))
	check(t, from.js.DeleteMsg("limits", 7))
	bucket := must(from.js.CreateKeyValue(&nats.KeyValueConfig{Bucket: "settings"}))
	objects := must(from.js.CreateObjectStore(&nats.ObjectStoreConfig{Bucket: "files"}))
	for _, key := range []string{"a", "b", "c", "b"} {
		must(bucket.PutString(key, "first"))
		must(objects.PutBytes(key, bytes.Repeat([]byte(key), 200_000)))
	}

	out, err := to.run(t.Context(), from.source(), true)
	if err != nil || !strings.Contains(out, "create") || must(to.js.AccountInfo()).Streams != 0 {
		t.Fatalf("dry run:\n%s", out)
	}
	to.migrate(from.source(), -1)
	to.expectSame(from.side)
	to.migrate(from.source(), 0)

	for name := range kinds {
		from.fetch(name, "c", 5, 0, 2)
		check(t, from.js.DeleteMsg(name, 350))
		from.publish(name, 300, 0)
	}
	publishRaw(from.side, "limits.raw", "NATS/1.0\r\nZ:1\r\na:   2\r\nZ: 3\r\n\r\n")
	from.awaitMessages("limits", 700)
	from.publish("limits", 1, 0)
	check(t, from.js.DeleteMsg("limits", 703))
	from.api("STREAM.PURGE.memory", `{"filter":"memory.1"}`)
	from.api("STREAM.PURGE.large", "")
	must(bucket.PutString("a", "second"))
	check(t, bucket.Purge("b"))
	check(t, objects.Delete("c"))
	from.api("STREAM.UPDATE.empty", `{"name":"empty","subjects":["other"],"description":"changed"}`)
	before := from.contents("queue")
	to.migrate(from.source(), 5*300+200+1+3)
	to.expectSame(from.side)
	from.expectContents("queue", before)

	// Applications go on as they did, including the creation of what exists.
	equal(t, "duplicate", must(to.js.Publish("limits.id", nil, nats.MsgId("once"))).Duplicate, true)
	equal(t, "next sequence", must(to.js.Publish("purged.x", nil)).Sequence, 6)
	equal(t, "new subject", must(to.js.Publish("other", nil)).Stream, "empty")
	to.create("ring", kinds["ring"])
	to.consumer("ring", "c", "")
	equal(t, "value", string(must(must(to.js.CreateKeyValue(&nats.KeyValueConfig{Bucket: "settings"})).Get("a")).Value()), "second")
	equal(t, "object", len(must(must(to.js.ObjectStore("files")).GetBytes("b"))), 200_000)
	equal(t, "sealed", must(to.js.StreamInfo("sealed")).Config.Sealed, true)
}

func TestConsumersKeepTheirPlaces(t *testing.T) {
	t.Parallel()
	from, to := startSource(t, ""), startTarget(t, 1)
	from.create("S", ``)
	from.publish("S", 30, 0)
	const quick = `,"ack_wait":200000000`
	from.consumer("S", "holes", quick)
	from.consumer("S", "filtered", quick+`,"filter_subject":"S.1"`)
	from.consumer("S", "new", quick+`,"deliver_policy":"new"`)
	from.consumer("S", "future", `,"deliver_policy":"by_start_sequence","opt_start_seq":20`)
	from.consumer("S", "retried", quick)
	from.consumer("S", "deleted", ``)
	from.fetch("S", "holes", 3, 0, 1, 2)
	to.migrate(from.source(), 30)

	to.consumer("S", "own", ``)
	from.publish("S", 3, 0)
	from.consumer("S", "last", `,"deliver_policy":"last_per_subject","filter_subject":"S.*"`)
	from.api("CONSUMER.DELETE.S.deleted", "")
	from.fetch("S", "holes", 6, 0, 2, 5)
	from.fetch("S", "filtered", 4, 0)
	from.fetch("S", "new", 2)
	from.fetch("S", "retried", 1)
	time.Sleep(400 * time.Millisecond)
	equal(t, "redelivery at the source", from.fetch("S", "retried", 1), "[1]")
	to.migrate(from.source(), 3)

	time.Sleep(1200 * time.Millisecond) // the ack wait, from a time that an older source rounds to seconds
	for name, want := range map[string][]uint64{
		"holes": {5, 7, 8, 10}, "filtered": {5, 8, 11, 14}, "new": {31, 32, 33}, "future": {20}, "last": {31, 32, 33}, "own": {1},
	} {
		got := to.fetch("S", name, len(want))
		slices.Sort(got)
		equal(t, name, got, want)
	}
	m := must(to.conn.Request("$JS.API.CONSUMER.MSG.NEXT.S.retried", nil, patience))
	equal(t, "deliveries", strings.Split(m.Reply, ".")[4], 3)
	if _, err := to.js.ConsumerInfo("S", "deleted"); !errors.Is(err, nats.ErrConsumerNotFound) {
		t.Errorf("the consumer that the source deleted: %v", err)
	}
	equal(t, "unacknowledged at the source", must(from.js.ConsumerInfo("S", "holes")).NumAckPending, 3)

	to.fetch("S", "future", 1, 0)
	to.api("CONSUMER.DELETE.S.future", "")
	to.consumer("S", "future", ``)
	to.fetch("S", "future", 25, 0, 1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14, 15, 16, 17, 18, 19, 20, 21)
	to.failToMigrate(from.source(), `"future" is in use at the target`)
}

// secretive is a source that lists no unacknowledged messages, like a cluster of nats-server 2.15.
type secretive struct{ migrate.Source }

func (secretive) ConsumerStates(context.Context, string, []string) (map[string]*server.ConsumerState, error) {
	return nil, nil
}

func TestUnknownAcknowledgementsLoseNothingAndAreReported(t *testing.T) {
	t.Parallel()
	from, to := startSource(t, ""), startTarget(t, 1)
	from.create("S", ``)
	from.publish("S", 9, 0)
	from.consumer("S", "c", ``)
	from.fetch("S", "c", 5, 0, 2)
	to.failToMigrate(secretive{from.source()}, "delivers all from sequence 2 again", "differs")
	equal(t, "deliveries", to.fetch("S", "c", 5), "[2 3 4 5 6]")
}

func TestMessagesThatWaitForTheirKeysAreNotSkipped(t *testing.T) {
	t.Parallel()
	from := startTarget(t, 1)
	from.create("S", ``)
	from.publish("S", 9, 0)
	from.consumer("S", "c", `,"metadata":{"holdfast.ordered_by":"subject"}`)
	from.fetch("S", "c", 3, 1, 2)
	equal(t, "deliveries beside the held key", from.fetch("S", "c", 2, 0, 1), "[5 6]")
	for source, want := range map[migrate.Source][2]string{from.source(): {"4", "[5 6]"}, secretive{from.source()}: {"1", "[1 2]"}} {
		to := startTarget(t, 1)
		if out := to.migrate(source, 9); !strings.Contains(out, "delivers all from sequence "+want[0]+" again") {
			t.Errorf("the rewind is not reported:\n%s", out)
		}
		equal(t, "pending", must(to.js.ConsumerInfo("S", "c")).NumPending >= 6, true)
		equal(t, "deliveries", to.fetch("S", "c", 2), want[1])
	}
}

func TestMirrorsAndSourcesGoOn(t *testing.T) {
	t.Parallel()
	from, to := startSource(t, ""), startTarget(t, 1)
	from.create("X", ``)
	from.create("Y", ``)
	from.create("mirror", `"mirror":{"name":"X"}`)
	from.create("both", `"sources":[{"name":"X","filter_subject":"X.1"},{"name":"Y"}]`)
	from.create("chain", `"sources":[{"name":"both"}]`)
	from.create("drained", `"sources":[{"name":"Y"}],"retention":"workqueue"`)
	from.consumer("drained", "c", ``)
	round := func(s *side, n uint64) {
		t.Helper()
		s.publish("X", 3, 0)
		s.publish("Y", 3, 0)
		s.awaitMessages("mirror", 3*n)
		s.awaitMessages("chain", 4*n)
		// The first message stays, so the stream has no trace of its last.
		if n == 1 {
			s.fetch("drained", "c", 3, 1, 2)
		} else {
			equal(t, "sourced", s.fetch("drained", "c", 3, 0, 1, 2), []uint64{3*n - 2, 3*n - 1, 3 * n})
		}
		s.awaitMessages("drained", 1)
	}
	round(from.side, 1)
	to.migrate(from.source(), -1)
	round(from.side, 2)
	to.migrate(from.source(), 3+3+3+4+4)
	to.expectSame(from.side)
	round(to.side, 3)
	equal(t, "last of both", must(to.js.StreamInfo("both")).State.LastSeq, 12)
	equal(t, "last of drained", must(to.js.StreamInfo("drained")).State.LastSeq, 9)
}

func TestMessagesThatTheTargetDerivedAreReplaced(t *testing.T) {
	t.Parallel()
	from, to := startSource(t, ""), startTarget(t, 1)
	from.create("sum", `"sources":[{"name":"origin"}],"subjects":["sum.>"]`)
	from.publish("sum", 2, 0)
	to.migrate(from.source(), 2)
	to.create("origin", ``)
	to.publish("origin", 1, 0)
	to.awaitMessages("sum", 3)
	to.api("STREAM.DELETE.origin", "")
	from.publish("sum", 2, 0)
	to.migrate(from.source(), 4)
	to.expectSame(from.side)

	to.publish("sum", 1, 0)
	to.failToMigrate(from.source(), "it took its own after sequence 4")
}

func TestStreamsWithOtherMessagesAreRefused(t *testing.T) {
	t.Parallel()
	from, to := startSource(t, ""), startTarget(t, 1)
	for _, name := range []string{"foreign", "used", "recreated", "prepared", "overlap", "damaged"} {
		from.create(name, ``)
		from.publish(name, 3, 0)
	}
	from.create("follower", `"mirror":{"name":"foreign"}`)
	to.create("foreign", ``)
	to.publish("foreign", 2, 0)
	to.create("prepared", `"description":"made by a deployment tool"`)
	to.api("STREAM.CREATE.owner", `{"name":"owner","subjects":["overlap.1"]}`)
	to.failToMigrate(from.source(), "3 of 7 streams", "foreign: the stream exists at the target with other messages",
		`overlap: the stream "owner"`, `follower: its origin "foreign"`, "owner: only the target has this stream")
	to.expectContents("prepared", from.contents("prepared"))

	to.publish("used", 1, 0)
	from.publish("used", 2, 0)
	check(t, from.js.DeleteMsg("used", 4))
	from.api("STREAM.DELETE.recreated", "")
	from.create("recreated", ``)
	from.publish("recreated", 5, 0)
	check(t, to.js.DeleteMsg("damaged", 2))
	before := map[string][]string{"foreign": to.contents("foreign"), "used": to.contents("used"), "recreated": to.contents("recreated")}
	to.failToMigrate(from.source(), "6 of 7 streams", "used: the target has other messages", "recreated: the target has other messages",
		"damaged: messages: 3 at the source, 2 at the target")
	for name, want := range before {
		to.expectContents(name, want)
	}
	if out, err := to.run(t.Context(), from.source(), true); err == nil {
		t.Errorf("the dry run succeeded:\n%s", out)
	}
}

// tripwire is a source that calls a function when a message is read for the first time.
type tripwire struct {
	migrate.Source
	seq  uint64
	once *sync.Once
	trip func()
}

func (w tripwire) Read(ctx context.Context, info *server.StreamInfo, first uint64, emit jsclient.Emit) error {
	return w.Source.Read(ctx, info, first, func(m *migrateapi.Message) error {
		if m.Seq == w.seq {
			w.once.Do(w.trip)
		}
		return emit(m)
	})
}

func TestARunSurvivesInterruptionsAndTheLeadersDeath(t *testing.T) {
	t.Parallel()
	from, to := startSource(t, ""), startTarget(t, 3)
	from.create("S", ``)
	from.publish("S", 350, 32<<10)
	ctx, cancel := context.WithCancel(t.Context())
	out, _ := to.run(ctx, tripwire{from.source(), 150, new(sync.Once), cancel}, false)
	if !strings.Contains(out, "run the same command again") {
		t.Fatalf("the interrupted run:\n%s", out)
	}
	if info := must(to.js.StreamInfo("S")); info.State.Msgs == 0 || info.Config.Metadata[migrateapi.IncompleteKey] == "" || len(info.Config.Subjects) > 0 {
		t.Fatalf("the incomplete stream is %+v", info)
	}
	to.migrate(tripwire{from.source(), 300, new(sync.Once), to.nodes.Leader().Kill}, -1)
	to.expectSame(from.side)
}

func TestASourceInUseDiffers(t *testing.T) {
	t.Parallel()
	from, to := startSource(t, ""), startTarget(t, 1)
	from.create("S", ``)
	from.publish("S", 3, 0)
	to.failToMigrate(tripwire{from.source(), 2, new(sync.Once), func() { from.publish("S", 1, 0) }},
		"last sequence: 4 at the source, 3 at the target", "stop its applications")
	to.migrate(from.source(), 1)
}

func TestManyGapsAreFoundWithoutAList(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	from, to := startSource(t, ""), startTarget(t, 1)
	from.create("S", `"storage":"memory"`)
	must(from.js.Publish("S.first", nil))
	from.publish("S", 900, 0)
	to.migrate(from.source(), 901)
	for range 101_000 {
		check(t, from.conn.Publish("S.1", nil))
	}
	from.awaitMessages("S", 101_901)
	from.api("STREAM.PURGE.S", `{"filter":"S.1"}`)
	to.migrate(from.source(), 0)
	to.expectSame(from.side)
}

func TestExpiryIsNoDifference(t *testing.T) {
	t.Parallel()
	from, to := startSource(t, ""), startTarget(t, 1)
	from.create("S", `"max_age":1000000000`)
	for range 100 {
		from.publish("S", 5, 0)
		time.Sleep(10 * time.Millisecond)
	}
	for range 3 {
		to.migrate(from.source(), -1)
		time.Sleep(100 * time.Millisecond)
	}
}

func TestAMessageAboveTheTargetsLimitIsNamed(t *testing.T) {
	t.Parallel()
	from, to := startSource(t, "max_payload: 4MB"), startTarget(t, 1)
	from.create("S", ``)
	from.publish("S", 1, 2<<20)
	to.failToMigrate(from.source(), "message 1 has 2097152 bytes", "max_payload")
}

func TestBadRequestsChangeNothing(t *testing.T) {
	t.Parallel()
	to := startTarget(t, 1)
	to.create("own", `"deny_delete":true`)
	to.publish("own", 1, 0)
	to.api("STREAM.MIGRATE.BEGIN.open", `{"config":{"name":"open"}}`)
	record := func(previous uint64, carried int, subject string) string {
		return string((&migrateapi.Message{Seq: 5, Subject: []byte(subject)}).Append(migrateapi.AppendPrefix(nil, previous, carried)))
	}
	for _, request := range [][2]string{
		{"BEGIN.own", `{"config":{"name":"own"}}`}, {"REMOVE.own", `{"ranges":[[1,1]]}`}, {"STORE.own", record(1, 0, "a")}, {"BEGIN.other", `{"config":{"name":"own"}}`},
		{"STORE.absent", record(0, 0, "a")}, {"STORE.open", ""}, {"STORE.open", record(4, 0, "a")}, {"STORE.open", record(0, 9, "a")},
		{"STORE.open", record(0, 0, "a 1\r\nPUB b")}, {"STORE.open", "\x00\x00\x01\x01\xff\xff\xff\xff\x7f\x00\x00"},
		{"SKIP.open", `{"last":18446744073709551615}`}, {"CONSUMER.open", `{}`}, {"CONSUMER.open", `{"config":{"name":"a.b"}}`},
		{"SEQUENCES.open", `{"filters":[".."]}`}, {"END.open", `{"config":{"name":"open","subjects":["own.>"]}}`},
	} {
		m := must(to.conn.Request("$JS.API.STREAM.MIGRATE."+request[0], []byte(request[1]), patience))
		if err := jsclient.Decode(m.Data, &migrateapi.Response{}); !errors.As(err, new(*server.ApiError)) {
			t.Errorf("%q: %s", request, m.Data)
		}
	}
	equal(t, "own", len(to.contents("own")), 2)
	to.expectContents("open", []string{"last sequence 0"})
}
