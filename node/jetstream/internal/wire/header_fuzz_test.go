package wire

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"

	natsheader "holdfast/internal/header"
)

// probeTimeout finds a wedge, and says nothing about speed.
const probeTimeout = time.Minute

// probe shows how a real NATS server reads a header block. Its lookups are private, so it observes their effects.
type probe struct {
	raw      net.Conn // nats.go cannot send a malformed block
	messages chan *nats.Msg
}

func newProbe(f *testing.F) *probe {
	must := func(err error) {
		if err != nil {
			f.Fatal(err)
		}
	}
	s, err := server.NewServer(&server.Options{DontListen: true, NoLog: true, NoSigs: true, JetStream: true, StoreDir: f.TempDir()})
	must(err)
	s.Start()
	f.Cleanup(s.Shutdown)
	client, err := nats.Connect("", nats.InProcessServer(s), nats.Timeout(probeTimeout), nats.ErrorHandler(func(*nats.Conn, *nats.Subscription, error) {}))
	must(err)
	f.Cleanup(client.Close)
	_, err = client.Request("$JS.API.STREAM.CREATE.S", []byte(`{"name":"S","subjects":["stored"],"storage":"memory","max_msgs":1}`), probeTimeout)
	must(err)
	p := &probe{messages: make(chan *nats.Msg, 64)}
	_, err = client.ChanSubscribe(">", p.messages)
	must(err)
	must(client.FlushTimeout(probeTimeout))
	p.raw, err = s.InProcessConn()
	must(err)
	f.Cleanup(func() { p.raw.Close() })
	go io.Copy(io.Discard, p.raw)
	_, err = io.WriteString(p.raw, "CONNECT {\"headers\":true,\"verbose\":false}\r\n")
	must(err)
	return p
}

func (p *probe) publish(t *testing.T, subjects string, block []byte) {
	if _, err := fmt.Fprintf(p.raw, "HPUB %s %d %[2]d\r\n%s\r\n", subjects, len(block), block); err != nil {
		t.Fatal(err)
	}
}

// until returns the messages up to the first one with that subject.
func (p *probe) until(t *testing.T, subject string) (all []*nats.Msg) {
	for len(all) == 0 || all[len(all)-1].Subject != subject {
		select {
		case m := <-p.messages:
			all = append(all, m)
		case <-time.After(probeTimeout):
			t.Fatalf("no message on %s", subject)
		}
	}
	return all
}

// isPlain reports whether the server delivers a message with that header, and sends no trace of it. The server sends
// its traces in order, so that of a later message is the marker.
func (p *probe) isPlain(t *testing.T, block []byte) bool {
	p.publish(t, "plain", block)
	p.publish(t, "traced", WithLine(nil, server.MsgTraceDest, "marker"))
	seen := p.until(t, "marker")
	if !slices.ContainsFunc(seen, func(m *nats.Msg) bool { return m.Subject == "traced" }) {
		seen = append(seen, p.until(t, "traced")...)
	}
	return len(seen) == 3 && seen[0].Subject == "plain"
}

// expectsOtherStream reports whether the server finds a value of Nats-Expected-Stream other than S.
func (p *probe) expectsOtherStream(t *testing.T, block []byte) bool {
	p.publish(t, "stored ack", block)
	seen := p.until(t, "ack")
	if len(seen) == 1 { // the stream was faster than the subscription
		p.until(t, "stored")
	}
	var ack server.JSPubAckResponse
	if err := json.Unmarshal(seen[len(seen)-1].Data, &ack); err != nil {
		t.Fatal(err)
	}
	return ack.Error != nil && ack.Error.ErrCode == uint16(server.JSStreamNotMatchErr)
}

// endsSearch matches the one known difference. The server's lookup gives up at a name that follows itself within two
// bytes, so the parser may find a later field that the server misses.
var endsSearch = regexp.MustCompile("(?s)" + server.JSExpectedStream + ".?" + server.JSExpectedStream)

// FuzzHeadersAgainstNATS compares the parser, and the headers that are built with it, with the lookups of the NATS
// server and of nats.go. In the input, | is a line ending, and a sign stands for each name that the server looks for.
func FuzzHeadersAgainstNATS(f *testing.F) {
	for _, seed := range []string{
		"|A: 1||", "|#: S||", "|#: T|#: S||", "|#:|#: T||", "|#:\tS||", "|#:  S ||", "|A: #: T||", "|A: 1\n#: T||", "||#: T||", "|#: T", "|# : T||", "|##: T||",
		"|##|#: T||",
		"|@: a||", "|Note: a\n@: a||", "|Note: a\r@: a||", "|@:\ta ||", "|@:|@: a||", "|junk|@: a|@: b||", "|@: a b|@: c||", "|@: a b|!: true||",
		" 503|@: a||", " 503|@:\ta|!: 1||", "|@: a", "|@: aXX", "||@: a||", "| @: a||", "|A: 1| folded||", "|: 1||", "|nats-rollup: all|Status: 404||",
		"|traceparent: 00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01||", "|A: 1\nHoldfast-Site: south|holdfast-site: south||", "", "\n",
	} {
		f.Add(seed)
	}
	p := newProbe(f)
	names := strings.NewReplacer("|", CRLF, "#", server.JSExpectedStream, "@", server.MsgTraceDest, "!", server.MsgTraceOnly)
	f.Fuzz(func(t *testing.T, text string) {
		if p.isPlain(t, WithLine(nil, server.MsgTraceDest, "a")) {
			t.Fatal("the probe sees no trace")
		}
		if len(text) > 1000 || strings.Contains(text, "Nats-") { // other names would have effects of their own
			return
		}
		block := []byte("NATS/1.0" + names.Replace(text))
		if !strings.Contains(text, "@") {
			value := string(natsheader.Value(block, server.JSExpectedStream))
			ours, theirs := value != "" && value != "S", p.expectsOtherStream(t, block)
			if ours != theirs && (theirs || !endsSearch.Match(block)) {
				t.Errorf("%q: the parser finds %q, and the server disagrees", block, value)
			}
		}
		compareWithClient(t, block)
		stored := AppendWithout(nil, WithoutTracing(block))
		if delivered := WithLine(stored, server.JSStream, "S"); !p.isPlain(t, delivered) {
			t.Errorf("%q is delivered as %q, which the server traces", block, delivered)
		}
		collected := append(AppendCollected(nil, block, Collected{Site: "north", IsEmpty: true}), CRLF...)
		if !p.isPlain(t, collected) || p.expectsOtherStream(t, collected) {
			t.Errorf("%q is collected as %q, which acts at the server", block, collected)
		}
		checkCollected(t, collected)
	})
}

// fieldsOf returns the fields as nats.go presents them.
func fieldsOf(block []byte) nats.Header {
	fields := nats.Header{}
	for s := natsheader.Scan(block); s.Next(); {
		if name := string(s.Name()); name != "" {
			fields.Add(name, strings.TrimLeft(string(s.Value()), " \t"))
		}
	}
	return fields
}

// compareWithClient takes the blocks whose lines nats.go finds in the same places.
func compareWithClient(t *testing.T, block []byte) {
	theirs, err := nats.DecodeHeadersMsg(block)
	sameLines := bytes.Count(block, []byte("\n")) == bytes.Count(block, []byte(CRLF)) && bytes.Index(block, []byte(CRLF+CRLF)) == len(block)-4
	if err != nil || !sameLines || !bytes.HasPrefix(block, []byte(HeaderLine)) {
		return
	}
	if ours := fieldsOf(block); fmt.Sprintf("%q", ours) != fmt.Sprintf("%q", theirs) {
		t.Errorf("%q: the parser finds %q, and nats.go %q", block, ours, theirs)
	}
}

// checkCollected makes sure that a client reads a collected header as the parser does, and finds only data in it.
func checkCollected(t *testing.T, block []byte) {
	theirs, err := nats.DecodeHeadersMsg(block)
	if ours := fieldsOf(block); err != nil || fmt.Sprintf("%q", ours) != fmt.Sprintf("%q", theirs) {
		t.Fatalf("%q: the parser finds %q, and nats.go %q, %v", block, ours, theirs, err)
	}
	for name, values := range theirs {
		lower := strings.ToLower(name)
		forged := lower == "holdfast-site" && (name != natsheader.Site || !slices.Equal(values, []string{"north"}))
		if forged || strings.HasPrefix(lower, "nats-") || lower == "status" || lower == "traceparent" {
			t.Errorf("%q has the field %s", block, name)
		}
	}
}
