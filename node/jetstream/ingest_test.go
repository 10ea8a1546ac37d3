package jetstream

import (
	"errors"
	"fmt"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/server"
)

// withIngest is a fixture with a stream for fast-ingest batches.
func withIngest(t *testing.T, change ...func(*Options)) *fixture {
	f := newFixture(t, change...)
	config := orders()
	config.AllowBatchPublish = true
	f.createStream(config)
	return f
}

// ingest sends a message of a fast-ingest batch. What comes back is heard with told.
func (f *fixture) ingest(batch string, seq, operation int, header ...string) {
	block := ""
	if len(header) > 0 {
		block = "NATS/1.0\r\n" + strings.Join(header, "\r\n") + "\r\n\r\n"
	}
	id, gaps, _ := strings.Cut(batch, " ")
	f.send("orders.a", fmt.Sprintf("in.%s.4.%s.%d.%d.$FI", id, gaps, seq, operation), block, "x")
}

// told returns what publishers of batches were told, in short.
func (f *fixture) told() string {
	var all []string
	rest := f.bus.sent[:0]
	for _, s := range f.bus.sent {
		if strings.HasPrefix(s.to, "in.") {
			all = append(all, s.payload)
		} else {
			rest = append(rest, s)
		}
	}
	f.bus.sent = rest
	return strings.Join(all, " ")
}

func (f *fixture) wantTold(wanted string) {
	f.Helper()
	if got := f.told(); got != wanted {
		f.Errorf("told %s, want %s", got, wanted)
	}
}

// Another leader goes on with a batch where the log has it, and says how far it is.
func TestFastBatchesOutliveTheirLeader(t *testing.T) {
	f := withIngest(t)
	f.ingest("b fail", 1, server.FastBatchOpStart)
	for seq := 2; seq <= 6; seq++ {
		f.ingest("b fail", seq, server.FastBatchOpAppend)
	}
	f.run()
	f.wantTold(`{"type":"ack","seq":0,"msgs":4} {"type":"ack","seq":4,"msgs":4}`)
	f.replaceLeader()
	f.wantTold(`{"type":"ack","seq":6,"msgs":4}`)
	f.ingest("b fail", 7, server.FastBatchOpAppend)
	f.ingest("b fail", 8, server.FastBatchOpCommit)
	f.run()
	f.wantTold(`{"stream":"ORDERS","seq":8,"batch":"b","count":8}`)
	if left := f.machine.Stream("ORDERS").FastBatches(); len(left) != 0 {
		t.Errorf("left %v", left)
	}
}

// What a leader took and did not get into the log is a gap for the next one.
func TestMessagesLostWithALeaderAreAGap(t *testing.T) {
	for gaps, want := range map[string]string{
		"fail": `{"type":"gap","last_seq":2,"seq":3} {"stream":"ORDERS","seq":1,"batch":"b","count":1}`,
		"ok":   `{"type":"gap","last_seq":2,"seq":3} {"stream":"ORDERS","seq":2,"batch":"b","count":3}`,
	} {
		f := withIngest(t)
		batch := "b " + gaps
		f.ingest(batch, 1, server.FastBatchOpStart)
		f.run()
		f.ingest(batch, 2, server.FastBatchOpAppend)
		f.killLeader()
		f.told()
		f.ingest(batch, 3, server.FastBatchOpCommit)
		f.run()
		f.wantTold(want)
	}
}

// A batch whose beginning did not get into the log is over, and nothing behind it counts as
// stored.
func TestABatchWithoutItsBeginningIsOver(t *testing.T) {
	f := withIngest(t)
	f.node.refuse = errors.New("refused")
	f.ingest("b ok", 1, server.FastBatchOpStart)
	f.flush()
	f.node.refuse = nil
	f.ingest("b ok", 2, server.FastBatchOpCommit)
	f.run()
	f.wantTold(`{"type":"ack","seq":0,"msgs":4} {"error":{"code":400,"err_code":10208,"description":"batch publish ID unknown"},"stream":"ORDERS","seq":0}`)
}

// Messages that were sent before the publisher could know of a refusal are not
// stored behind it, unless gaps do not matter.
func TestARefusalEndsWhatIsOnItsWay(t *testing.T) {
	f := withIngest(t)
	for _, gaps := range []string{"fail", "ok"} {
		batch := gaps + " " + gaps
		f.ingest(batch, 1, server.FastBatchOpStart)
		f.ingest(batch, 2, server.FastBatchOpAppend, "Nats-Expected-Stream: other")
		f.ingest(batch, 3, server.FastBatchOpAppend)
		f.ingest(batch, 4, server.FastBatchOpCommitEob)
	}
	f.run()
	refused := `{"type":"err","seq":2,"error":{"code":400,"err_code":10060,"description":"expected stream does not match"}}`
	f.wantTold(strings.Join([]string{
		`{"type":"ack","seq":0,"msgs":4} {"type":"ack","seq":0,"msgs":1}`,
		refused, `{"stream":"ORDERS","seq":1,"batch":"fail","count":1}`,
		`{"error":{"code":400,"err_code":10208,"description":"batch publish ID unknown"},"stream":"ORDERS","seq":0}`,
		`{"type":"ack","seq":1,"msgs":2}`, refused, `{"stream":"ORDERS","seq":3,"batch":"ok","count":3}`,
	}, " "))
	if f.last() != 3 {
		t.Errorf("%d messages", f.last())
	}
}

func TestSilentFastBatchesAreGivenUp(t *testing.T) {
	f := withIngest(t)
	f.ingest("b ok", 1, server.FastBatchOpStart)
	f.ingest("c ok", 1, server.FastBatchOpStart)
	f.wait(9 * time.Second)
	f.ingest("b ok", 1, server.FastBatchOpPing)
	f.wait(2 * time.Second)
	f.told()
	if left := fmt.Sprint(f.machine.Stream("ORDERS").FastBatches()); left != "[{b 1 1 4 true in.b.4.ok.1.0.$FI}]" {
		t.Errorf("left %s", left)
	}
	f.replaceLeader()
	f.wait(11 * time.Second)
	if left := f.machine.Stream("ORDERS").FastBatches(); len(left) != 0 || f.number("publisher", "fast", "order", "len") != 0 {
		t.Errorf("left %v", left)
	}
}

func TestFastBatchesAreBounded(t *testing.T) {
	f := withIngest(t, func(o *Options) { o.Batches = BatchLimits{FastPerStream: 2, FastTotal: 2} })
	for _, batch := range []string{"a ok", "b ok", "c ok"} {
		f.ingest(batch, 1, server.FastBatchOpStart)
	}
	f.run()
	if told := f.told(); !strings.Contains(told, `"err_code":10211`) || f.last() != 2 {
		t.Errorf("told %s", told)
	}
}

// Through an import of another account, the reply subject is another one.
func TestFastBatchesThroughImports(t *testing.T) {
	f := withIngest(t)
	f.send("orders.a", "_R_.x.y", "NATS/1.0\r\nNats-Request-Info: {\"acc\":\"A\",\"reply\":\"in.b.4.ok.1.2.$FI\"}\r\n\r\n", "x")
	f.run()
	f.want("_R_.x.y", `{"stream":"ORDERS","seq":1,"batch":"b","count":1}`)
}

// A message of a batch costs no memory of its own.
func TestIngestDoesNotAllocate(t *testing.T) {
	f := withIngest(t)
	f.bus.quiet = true
	m := Message{Subject: []byte("orders.a"), Payload: []byte("x")}
	f.ingest("b ok", 1, server.FastBatchOpStart)
	f.run()
	seq := uint64(1)
	publish := func() {
		for range 1000 {
			seq++
			m.Reply = strconv.AppendUint(append(m.Reply[:0], "in.b.100.ok."...), seq, 10)
			m.Reply = append(m.Reply, ".1.$FI"...)
			f.handle(&m)
		}
		f.run()
	}
	for range 20 {
		publish()
	}
	if n := testing.AllocsPerRun(10, publish); n > 200 {
		t.Errorf("%v allocations for 1000 messages", n)
	}
}

// A publisher that has read the stream after the end of its batch finds that batch closed.
func TestAReadWaitsForTheEndOfABatchThatStoresNoMessage(t *testing.T) {
	f := withIngest(t)
	f.ingest("b fail", 1, server.FastBatchOpStart)
	f.run()
	f.told()
	f.ingest("b fail", 2, server.FastBatchOpCommitEob)
	f.send("$JS.API.STREAM.INFO.ORDERS", "in.info", "", "")
	f.flush()
	for _, context := range f.node.barriers { // a barrier needs no disk, so it can overtake the commit
		f.door.Barriered(context, true)
	}
	f.node.barriers = nil
	f.flush()
	f.run()
	if told := f.told(); !strings.HasPrefix(told, `{"stream":"ORDERS","seq":1,"batch":"b","count":1} {"type":`) {
		t.Errorf("told %s", told)
	}
}
