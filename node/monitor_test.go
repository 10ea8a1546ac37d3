package node_test

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"

	"holdfast/node"
	"holdfast/test/servers"
	"holdfast/test/servers/inprocess"
)

// scrape returns a node's samples by name and labels.
func scrape(t *testing.T, n *inprocess.Node) map[string]float64 {
	t.Helper()
	_, _, page := browse(t, n.MonitorURL(), "/metrics")
	samples := map[string]float64{}
	for line := range strings.Lines(page) {
		if at := strings.LastIndexByte(line, ' '); line[0] != '#' {
			samples[line[:at]], _ = strconv.ParseFloat(strings.TrimSpace(line[at:]), 64)
		}
	}
	return samples
}

// useStream gives each counter a different value.
func useStream(t *testing.T, js nats.JetStreamContext) {
	t.Helper()
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	_, err := js.AddStream(&nats.StreamConfig{Name: "S", Subjects: []string{"s"}, MaxMsgs: 10, Discard: nats.DiscardNew, MaxMsgSize: 100})
	check(err)
	_, _ = js.Publish("s", nil, nats.ExpectLastSequence(5))
	_, _ = js.Publish("s", make([]byte, 101))
	for _, id := range []string{"1", "1"} {
		_, err = js.Publish("s", nil, nats.MsgId(id))
		check(err)
	}
	for range 9 + 2 { // the last two do not fit
		_, _ = js.Publish("s", []byte("data"))
	}
	sub, err := js.PullSubscribe("s", "C")
	check(err)
	fetch := func() *nats.Msg {
		messages, err := sub.Fetch(1)
		check(err)
		return messages[0]
	}
	for range 3 {
		check(fetch().AckSync())
	}
	check(fetch().Nak(nats.AckWait(servers.Timeout)))
	fetch()
	fetch()
	_, err = sub.ConsumerInfo() // a first delivery arrives before its entry is applied, and a read waits for that
	check(err)
}

// sendInvalidPublishes sends four publishes that the front end refuses, and one that the log does.
func sendInvalidPublishes(t *testing.T, n *inprocess.Node) {
	t.Helper()
	nc := connect(t, n.ClientURL())
	request := func(subject, body string, header nats.Header, fails bool) {
		t.Helper()
		response, err := nc.RequestMsg(&nats.Msg{Subject: subject, Data: []byte(body), Header: header}, time.Minute)
		if err != nil || strings.Contains(string(response.Data), `"error"`) != fails {
			t.Fatal(subject, header, response, err)
		}
	}
	request("$JS.API.STREAM.CREATE.B", `{"name":"B","allow_atomic":true}`, nil, false)
	request("B", "", nats.Header{server.JSBatchId: {"no sequence"}}, true)
	request("B", "", nats.Header{server.JSBatchId: {"no start"}, server.JSBatchSeq: {"2"}}, true)
	request("B", "", nats.Header{server.JSBatchId: {"bad commit"}, server.JSBatchSeq: {"1"}, server.JSBatchCommit: {"maybe"}}, true)
	request("B", "", nats.Header{server.JSBatchId: {strings.Repeat("long", 20)}, server.JSBatchSeq: {"1"}}, true)
	request("B", "", nats.Header{server.JSMessageTTL: {"1m"}}, true)
	request("$JS.API.STREAM.DELETE.B", "", nil, false)
}

func TestMonitorOfACluster(t *testing.T) {
	t.Parallel()
	nodes := inprocess.StartCluster(t, servers.Cluster{}, 3)
	js := dial(t, nodes[1])
	sendInvalidPublishes(t, nodes[1])
	useStream(t, js)

	t.Run("counters add up over the members", func(t *testing.T) {
		sum := map[string]float64{}
		for _, n := range nodes {
			samples := scrape(t, n)
			for name, value := range samples {
				sum[name] += value
			}
			if samples["holdfast_fsync_duration_seconds_count"] == 0 || samples["process_resident_memory_bytes"] == 0 {
				t.Errorf("%s has timed no sync, or does not describe its process", n.Name())
			}
		}
		for name, want := range map[string]float64{
			"publishes_total": 10, "duplicate_publishes_total": 1, "deliveries_total": 6, "redeliveries_total": 1,
			`acks_total{kind="ack"}`: 3, `acks_total{kind="nak"}`: 1, `refusals_total{reason="stream_limit"}`: 2,
			`refusals_total{reason="wrong_expectation"}`: 1, `refusals_total{reason="too_large"}`: 1, `refusals_total{reason="invalid"}`: 5,
		} {
			if got, ok := sum["holdfast_"+name]; !ok || got != want {
				t.Errorf("%s is %v, want %v", name, got, want)
			}
		}
		if count := sum["holdfast_commit_duration_seconds_count"]; count < 15 || count != sum[`holdfast_commit_duration_seconds_bucket{le="10"}`] {
			t.Errorf("%v commits were timed", count)
		}
	})

	t.Run("every member shows the streams and consumers", func(t *testing.T) {
		const consumer = `{account="$G",consumer="C",stream="S"}`
		for _, n := range nodes {
			awaitProbe(t, func() error {
				samples := scrape(t, n)
				for name, want := range map[string]float64{
					`stream_messages{account="$G",stream="S"}`: 10, "consumer_pending_messages" + consumer: 5,
					"consumer_unacknowledged_messages" + consumer: 2, "consumer_redelivered_messages" + consumer: 1,
				} {
					if got := samples["holdfast_"+name]; got != want {
						return fmt.Errorf("%s on %s is %v, want %v", name, n.Name(), got, want)
					}
				}
				return nil
			})
		}
	})

	t.Run("varz and jsz are those of nats-server", func(t *testing.T) {
		pending := uint64(0) // the sum over all nodes, as nats-surveyor has it
		for _, n := range nodes {
			var varz server.Varz
			var jsz server.JSInfo
			for page, into := range map[string]any{"/varz?callback=steal": &varz, "/jsz?consumers=true&config=true": &jsz} {
				response, err := http.Get(n.MonitorURL() + page)
				if err != nil {
					t.Fatal(err)
				}
				err = json.NewDecoder(response.Body).Decode(into)
				if response.Body.Close(); err != nil || response.Header.Get("Access-Control-Allow-Origin") != "" {
					t.Fatalf("%s is not plain JSON, or other sites may read it: %v, %v", page, err, response.Header)
				}
			}
			if varz.Name != n.Name() || varz.JetStream.Stats.Store == 0 || jsz.Messages != 10 {
				t.Fatalf("%+v\n%+v", varz, jsz)
			}
			pending += jsz.AccountDetails[0].Streams[0].Consumer[0].NumPending
		}
		if pending != 5 {
			t.Errorf("the nodes report %d pending messages, want 5", pending)
		}
		if code, _, _ := browse(t, nodes[0].MonitorURL(), "/jsz?streams=maybe"); code != http.StatusBadRequest {
			t.Errorf("a bad query gets %d", code)
		}
	})

	t.Run("a blocked loop still has metrics", func(t *testing.T) {
		blocked, goOn := make(chan struct{}), make(chan struct{})
		defer close(goOn)
		nodes[0].PostToLoop(func(l node.Loop) {
			l.PublishStatus() // the last tick may have come before the stream
			close(blocked)
			<-goOn
		})
		<-blocked
		samples := scrape(t, nodes[0])
		if _, listed := samples["holdfast_messages"]; listed || samples["holdfast_streams"] != 1 {
			t.Errorf("%v", samples)
		}
	})
}

// BenchmarkPublishWhileScraped compares the latency of synchronous publishes on a node with 10,000
// streams and consumers, without scrapes and with scrapes that follow each other without a pause.
func BenchmarkPublishWhileScraped(b *testing.B) {
	n := inprocess.Start(b, servers.Cluster{})
	nc := connect(b, n.ClientURL())
	request := func(subject, body string) {
		if response, err := nc.Request(subject, []byte(body), time.Minute); err != nil || strings.Contains(string(response.Data), `"error"`) {
			b.Fatal(subject, response, err)
		}
	}
	for i := range 10_000 {
		name := fmt.Sprint("S", i)
		request("$JS.API.STREAM.CREATE."+name, fmt.Sprintf(`{"name":%q}`, name))
		request("$JS.API.CONSUMER.CREATE."+name+".C", fmt.Sprintf(`{"stream_name":%q,"config":{"durable_name":"C"}}`, name))
	}
	publish := func(b *testing.B) {
		defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(0))
		node.AddSpareProcessors() // as the binary does
		b.ReportAllocs()
		var took []time.Duration
		for b.Loop() {
			begin := time.Now()
			request("S0", "data")
			took = append(took, time.Since(begin))
		}
		slices.Sort(took)
		for unit, at := range map[string]int{"median-µs": len(took) / 2, "p99-µs": len(took) * 99 / 100, "max-µs": len(took) - 1} {
			b.ReportMetric(float64(took[at].Microseconds()), unit)
		}
	}
	b.Run("alone", publish)
	b.Run("scraped", func(b *testing.B) {
		stop, scrapes := make(chan struct{}), make(chan int)
		go func() { scrapes <- scrapeUntil(b, n.MonitorURL(), stop) }()
		publish(b)
		close(stop)
		b.ReportMetric(float64(<-scrapes), "scrapes")
	})
}

func scrapeUntil(b *testing.B, monitor string, stop <-chan struct{}) (scrapes int) {
	for ; ; scrapes++ {
		select {
		case <-stop:
			return scrapes
		default:
		}
		response, err := http.Get(monitor + "/metrics")
		if err != nil {
			b.Error(err)
			return scrapes
		}
		_, _ = io.Copy(io.Discard, response.Body)
		response.Body.Close()
	}
}
