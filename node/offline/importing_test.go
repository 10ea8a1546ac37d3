package offline

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"

	"holdfast/test/servers/natsserver"
)

// startServer starts a server without JetStream and returns how to connect to it.
func startServer(t *testing.T) (connect func() *nats.Conn) {
	t.Helper()
	s := natsserver.StartOptions(t, &server.Options{DontListen: true})
	return func() *nats.Conn {
		nc, err := nats.Connect("", nats.InProcessServer(s))
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(nc.Close)
		return nc
	}
}

// serve answers requests from now on.
func serve(t *testing.T, nc *nats.Conn, subject string, answer func(*nats.Msg)) {
	if _, err := nc.Subscribe(subject, answer); err != nil {
		t.Error(err)
	}
	if err := nc.Flush(); err != nil {
		t.Error(err)
	}
}

// orders is a stream of that name, as far as an import needs one.
type orders struct {
	config   string
	mu       sync.Mutex
	messages []server.StoredMsg
	drained  bool                        // they were consumed, and are gone
	refuse   map[string]*server.ApiError // by the subject, once
}

func (o *orders) serve(t *testing.T, nc *nats.Conn) {
	t.Helper()
	serve(t, nc, "$JS.API.STREAM.INFO.ORDERS", func(m *nats.Msg) {
		o.mu.Lock()
		defer o.mu.Unlock()
		last, left := len(o.messages), len(o.messages)
		if o.drained {
			left = 0
		}
		at := time.Unix(int64(last), 0).UTC().Format(time.RFC3339)
		_ = m.Respond(fmt.Appendf(nil, `{"config":{"name":"ORDERS",%s},"state":{"messages":%d,"last_seq":%d,"last_ts":%q}}`, o.config, left, last, at))
	})
	serve(t, nc, "$JS.API.STREAM.MSG.GET.ORDERS", func(m *nats.Msg) {
		o.mu.Lock()
		defer o.mu.Unlock()
		var request server.JSApiMsgGetRequest
		if err := json.Unmarshal(m.Data, &request); err != nil || request.Seq == 0 || request.Seq > uint64(len(o.messages)) {
			t.Errorf("asked for %s: %v", m.Data, err)
			return
		}
		found := server.JSApiMsgGetResponse{Message: &o.messages[request.Seq-1]}
		if o.drained {
			found = server.JSApiMsgGetResponse{ApiResponse: server.ApiResponse{Error: server.NewJSNoMessageFoundError()}}
		}
		answer, _ := json.Marshal(found)
		_ = m.Respond(answer)
	})
	serve(t, nc, "$JS.API.STREAM.MSG.GET.KV_"+recordBucket, func(m *nats.Msg) { // and it cannot be created
		answer, _ := json.Marshal(server.ApiResponse{Error: server.NewJSStreamNotFoundError()})
		_ = m.Respond(answer)
	})
	serve(t, nc, "orders.>", func(m *nats.Msg) {
		o.mu.Lock()
		defer o.mu.Unlock()
		if refused := o.refuse[m.Subject]; refused != nil {
			delete(o.refuse, m.Subject)
			answer, _ := json.Marshal(server.JSPubAckResponse{Error: refused})
			_ = m.Respond(answer)
			return
		}
		o.messages = append(o.messages, server.StoredMsg{Sequence: uint64(len(o.messages) + 1), Subject: m.Subject, Header: blockOf(m.Header), Data: m.Data, Time: time.Unix(int64(len(o.messages)+1), 0)})
		_ = m.Respond(fmt.Appendf(nil, `{"stream":"ORDERS","seq":%d}`, len(o.messages)))
	})
}

// blockOf is a header as a stream stores it.
func blockOf(header nats.Header) []byte {
	if len(header) == 0 {
		return nil
	}
	block := bytes.NewBufferString("NATS/1.0\r\n")
	_ = http.Header(header).Write(block)
	return append(block.Bytes(), "\r\n"...)
}

// wants compares the subjects of the messages, without "orders.".
func (o *orders) wants(t *testing.T, want ...string) {
	t.Helper()
	o.mu.Lock()
	defer o.mu.Unlock()
	var got []string
	for _, m := range o.messages {
		got = append(got, strings.TrimPrefix(m.Subject, "orders."))
	}
	if !slices.Equal(got, want) {
		t.Errorf("the stream has %q, want %q", got, want)
	}
}

// exportOf is an export with messages of these subjects, a second apart.
func exportOf(subjects ...string) Export {
	return func(fn func(line *Line) error) error {
		for i, subject := range subjects {
			at := time.Unix(int64(i+1), 0)
			if err := fn(&Line{Stream: "ORDERS", Sequence: uint64(i + 1), Time: &at, Subject: "orders." + subject}); err != nil {
				return err
			}
		}
		return nil
	}
}

// Nobody serves a stream when its first message comes, and somebody does from the
// second one on. The import does not store the first one behind it.
func TestImportKeepsTheOrder(t *testing.T) {
	connect := startServer(t)
	leader := connect()
	store := func(m *nats.Msg) { _ = m.Respond([]byte(`{"stream":"ORDERS","seq":1}`)) }
	serve(t, leader, "$JS.API.STREAM.INFO.ORDERS", func(m *nats.Msg) {
		_ = m.Respond([]byte(`{"config":{"name":"ORDERS","subjects":["orders.*"]}}`))
	})
	serve(t, leader, "orders.second", func(m *nats.Msg) {
		serve(t, leader, "orders.first", store)
		store(m)
	})

	var out strings.Builder
	export := `{"stream":"ORDERS","sequence":1,"subject":"orders.first"}{"stream":"ORDERS","sequence":2,"subject":"orders.second"}`
	err := Import(t.Context(), &out, Lines(strings.NewReader(export)), connect(), Choice{Stream: "*"})
	if err == nil || !strings.Contains(err.Error(), "stream ORDERS, message 1: ") || !strings.Contains(out.String(), "1 messages imported") {
		t.Errorf("import: %v\n%s", err, &out)
	}
}

// A server that is busy for a moment ends an import. The next one goes on there.
func TestImportGoesOnWhereItStopped(t *testing.T) {
	connect := startServer(t)
	o := &orders{config: `"subjects":["orders.>"]`, refuse: map[string]*server.ApiError{"orders.c": server.NewJSStreamTooManyRequestsError()}}
	o.serve(t, connect())
	nc := connect()
	export := exportOf("a", "a", "b", "c")
	var out strings.Builder
	if err := Import(t.Context(), &out, export, nc, Choice{Stream: "*"}); err == nil || errors.Is(err, ErrIncomplete) || !strings.Contains(err.Error(), "message 4: ") {
		t.Errorf("import: %v\n%s", err, &out)
	}
	o.wants(t, "a", "a", "b")
	for range 2 {
		if err := Import(t.Context(), &out, export, nc, Choice{Stream: "*"}); err != nil {
			t.Errorf("import: %v\n%s", err, &out)
		}
		o.wants(t, "a", "a", "b", "c")
	}
}

func TestAnInterruptedImportCountsAllThatItHasSent(t *testing.T) {
	const sent = 500
	connect := startServer(t)
	o := &orders{config: `"subjects":["orders.>"]`}
	o.serve(t, connect())
	ctx, interrupt := context.WithCancel(t.Context())
	export := func(fn func(line *Line) error) error {
		return exportOf(slices.Repeat([]string{"a"}, 2*sent)...)(func(line *Line) error {
			if line.Sequence > sent {
				interrupt()
			}
			return fn(line)
		})
	}
	var out strings.Builder
	err := Import(ctx, &out, export, connect(), Choice{Stream: "*"})
	if !errors.Is(err, context.Canceled) || !strings.Contains(out.String(), fmt.Sprint(sent, " ")) {
		t.Errorf("import: %v\n%s", err, &out)
	}
	o.wants(t, slices.Repeat([]string{"a"}, sent)...)
}

// Nothing is put behind other messages, unless that is asked for; then what the stream has
// kept does not come again.
func TestImportIntoAStreamWithOtherMessages(t *testing.T) {
	connect := startServer(t)
	o := &orders{config: `"subjects":["orders.>"]`}
	o.serve(t, connect())
	nc := connect()
	importing := func(export Export, choice Choice) error {
		choice.Stream = "*"
		return Import(t.Context(), &strings.Builder{}, export, nc, choice)
	}
	if err := importing(exportOf("a", "b", "new"), Choice{}); err != nil {
		t.Fatal(err)
	}
	lost := func(fn func(line *Line) error) error {
		return exportOf("a", "b", "lost", "last")(func(line *Line) error {
			if line.Sequence > 2 {
				at := line.Time.Add(time.Millisecond)
				line.Time = &at
			}
			return fn(line)
		})
	}
	if err := importing(lost, Choice{}); !errors.Is(err, ErrIncomplete) {
		t.Errorf("import: %v", err)
	}
	o.wants(t, "a", "b", "new")
	if err := importing(lost, Choice{Add: true}); err != nil {
		t.Errorf("import: %v", err)
	}
	o.wants(t, "a", "b", "new", "lost", "last")
	unnumbered := func(fn func(line *Line) error) error {
		return exportOf("a", "b", "lost", "lost", "last", "newer")(func(line *Line) error {
			line.Sequence = 0
			return fn(line)
		})
	}
	if err := importing(unnumbered, Choice{Add: true}); !errors.Is(err, ErrIncomplete) {
		t.Errorf("import: %v", err)
	}
	o.wants(t, "a", "b", "new", "lost", "last", "newer")
}

// What consumers have done does not come again, although nothing of it is left.
func TestImportIntoADrainedStream(t *testing.T) {
	connect := startServer(t)
	o := &orders{config: `"subjects":["orders.>"]`}
	o.serve(t, connect())
	nc := connect()
	importing := func(export Export, add bool) error {
		return Import(t.Context(), &strings.Builder{}, export, nc, Choice{Stream: "*", Add: add})
	}
	if err := importing(exportOf("a", "b"), false); err != nil {
		t.Fatal(err)
	}
	o.mu.Lock()
	o.drained = true
	o.mu.Unlock()
	for _, add := range []bool{false, true} {
		if err := importing(exportOf("a", "b"), add); !errors.Is(err, ErrIncomplete) {
			t.Errorf("import, behind other messages: %t: %v", add, err)
		}
		o.wants(t, "a", "b")
	}
}

// A session without its consumers, which are not in an export, gets no messages.
func TestImportPassesOverSessionsOfMQTT(t *testing.T) {
	connect := startServer(t)
	o := &orders{config: `"subjects":["orders.>"]`}
	o.serve(t, connect())
	export := `{"stream":"$MQTT_sess","config":{"name":"$MQTT_sess","subjects":["$MQTT.sess.>"]}}` +
		`{"stream":"$MQTT_sess","sequence":1,"subject":"$MQTT.sess.c1"}` +
		`{"stream":"$MQTT_qos2in","sequence":1,"subject":"$MQTT.qos2.in.c1.7"}` +
		`{"stream":"$MQTT_queue","sequence":1,"subject":"orders.queued"}` +
		`{"stream":"$MQTT_retained","sequence":1,"subject":"1.orders.a"}` +
		`{"stream":"$MQTT_msgs","sequence":1,"subject":"$MQTT.msgs.a"}` +
		`{"stream":"ORDERS","sequence":1,"subject":"orders.a"}`
	var out strings.Builder
	err := Import(t.Context(), &out, Lines(strings.NewReader(export)), connect(), Choice{Stream: "*"})
	if err != nil || !strings.Contains(out.String(), "MQTT sessions are not imported") {
		t.Errorf("import: %v\n%s", err, &out)
	}
	o.wants(t, "a")
}

// Subjects need not be UTF-8.
// The client does not send a header quite as it was, either. A second import finds the message.
func TestImportOfAnySubject(t *testing.T) {
	connect := startServer(t)
	o := &orders{config: `"subjects":["orders.>"]`}
	o.serve(t, connect())
	export := func(fn func(line *Line) error) error {
		return fn(&Line{Stream: "ORDERS", Sequence: 1, RawSubject: []byte("orders.caf\xe9"), Header: []byte("NATS/1.0\r\nNote: two\rlines \r\n\r\n")})
	}
	for range 2 {
		if err := Import(t.Context(), &strings.Builder{}, export, connect(), Choice{Stream: "*"}); err != nil {
			t.Error(err)
		}
		o.wants(t, "caf\xe9")
	}
}

// A delete marker takes the place of its own subject, also if that reads like a filter.
func TestImportOfDeleteMarkers(t *testing.T) {
	connect := startServer(t)
	o := &orders{config: `"subjects":["orders.>"]`}
	o.serve(t, connect())
	export := func(fn func(line *Line) error) error {
		return exportOf("a", "*")(func(line *Line) error {
			line.Header = []byte("NATS/1.0\r\nNats-Marker-Reason: MaxAge\r\nNats-Rollup: sub\r\n\r\n")
			return fn(line)
		})
	}
	if err := Import(t.Context(), &strings.Builder{}, export, connect(), Choice{Stream: "*"}); err != nil {
		t.Fatal(err)
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	for _, m := range o.messages {
		if rollup := bytes.Contains(m.Header, []byte(server.JSMsgRollup)); rollup != (m.Subject == "orders.a") {
			t.Errorf("%s has the header %q", m.Subject, m.Header)
		}
	}
}

// A counter whose subject reads like a filter does not begin with the total of another one.
func TestImportOfACounterThatReadsLikeAFilter(t *testing.T) {
	connect := startServer(t)
	leader := connect()
	serve(t, leader, "$JS.API.STREAM.INFO.ORDERS", func(m *nats.Msg) {
		_ = m.Respond([]byte(`{"config":{"name":"ORDERS","subjects":["orders.*"],"allow_msg_counter":true}}`))
	})
	serve(t, leader, "$JS.API.STREAM.MSG.GET.ORDERS", func(m *nats.Msg) {
		answer, _ := json.Marshal(server.JSApiMsgGetResponse{Message: &server.StoredMsg{Subject: "orders.a", Data: []byte(`{"val":"7"}`)}})
		_ = m.Respond(answer)
	})
	serve(t, leader, "orders.*", func(m *nats.Msg) {
		if got := m.Header.Get(server.JSMessageIncr); got != "+5" {
			t.Errorf("%s is counted up by %s, want +5", m.Subject, got)
		}
		_ = m.Respond([]byte(`{"stream":"ORDERS","seq":2,"val":"5"}`))
	})
	export := func(fn func(line *Line) error) error {
		return fn(&Line{Stream: "ORDERS", Sequence: 2, Subject: "orders.*", Data: []byte(`{"val":"5"}`)})
	}
	if err := Import(t.Context(), &strings.Builder{}, export, connect(), Choice{Stream: "*"}); err != nil {
		t.Error(err)
	}
}

// A mirror that began in the middle of its origin gets nothing from one that begins again.
func TestImportOfAMirrorThatBeganLater(t *testing.T) {
	connect := startServer(t)
	o := &orders{config: `"mirror":{"name":"ALL","opt_start_seq":5501}`}
	o.serve(t, connect())
	line := `{"stream":"ORDERS","sequence":5501,"subject":"orders.a","copied":true}`
	var out strings.Builder
	err := Import(t.Context(), &out, Lines(strings.NewReader(line)), connect(), Choice{Stream: "*"})
	if !errors.Is(err, ErrIncomplete) || !strings.Contains(out.String(), "1 MISSING: the stream copies another stream from sequence 5501") {
		t.Errorf("import: %v\n%s", err, &out)
	}
}

// Release 0.7 has stored the header with which a publish now acknowledges a job.
func TestImportAcknowledgesNoJob(t *testing.T) {
	const stored = "NATS/1.0\r\nHoldfast-Ack: $JS.ACK.JOBS.work.1.1.1.1.0\r\nOwn: kept\r\n\r\n"
	connect := startServer(t)
	o := &orders{config: `"subjects":["orders.>"]`}
	o.messages = []server.StoredMsg{{Sequence: 1, Subject: "orders.a", Header: []byte(stored), Time: time.Unix(1, 0)}} // from an import by 0.7
	o.serve(t, connect())
	export := func(fn func(line *Line) error) error {
		return exportOf("a", "b")(func(line *Line) error {
			line.Header = []byte(stored)
			return fn(line)
		})
	}
	for range 2 {
		if err := Import(t.Context(), &strings.Builder{}, export, connect(), Choice{Stream: "*"}); err != nil {
			t.Fatal(err)
		}
	}
	o.wants(t, "a", "b")
	o.mu.Lock()
	defer o.mu.Unlock()
	if got := string(o.messages[1].Header); got != "NATS/1.0\r\nOwn: kept\r\n\r\n" {
		t.Errorf("the header is %q", got)
	}
}
