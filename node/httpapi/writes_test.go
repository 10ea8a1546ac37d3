package httpapi_test

import (
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"net"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"holdfast/test/tier"
)

func TestPublishStoresTheBodyAndItsHeaders(t *testing.T) {
	t.Parallel()
	r := start(t, listens, "max_payload: 1024")
	js, c := r.connect(""), r.as("")
	s := js.create(jetstream.StreamConfig{Name: "S", Subjects: []string{"s.>"}, MaxMsgs: 2, Discard: jetstream.DiscardNew, MaxMsgSize: 900})
	const line = "POST /v1/publish/s.a%2Fb.%C3%A4?header=x-y:1&header=x-y:+%C3%A4"
	equal(t, "the ack", c.expect(200, line, "\x00\xff", "Idempotency-Key", "k").body, `{"stream":"S","seq":1}`+"\n")
	contains(t, c.expect(200, line, "\x00\xff", "Idempotency-Key", "k").body, `"duplicate":true`)
	m, err := s.GetMsg(t.Context(), 1)
	must(t, err)
	m.Header.Del("Holdfast-Request-Digest")
	equal(t, "the message", fmt.Sprintf("%s %x %v", m.Subject, m.Data, m.Header), "s.a/b.ä 00ff map[Nats-Msg-Id:[k] x-y:[1 ä]]")

	for _, target := range []string{
		"", "s.*", "s.%3E", "s..a", "s.a%20b", "s.a%0D%0APUB%20s.b%200", "s.a//b", "$JS.API.STREAM.DELETE.S", "$SYS.REQ.USER.INFO", "s." + strings.Repeat("a", 5000),
		"s.a?header=nocolon", "s.a?header=:b", "s.a?header=a%0D%0Ab:c", "s.a?header=a%20b:c", "s.a?header=a:b%0D%0Ac:d", "s.a?header=a:b;c",
	} {
		c.expect(400, "POST /v1/publish/"+target, "")
	}
	c.expect(400, "POST /v1/publish/s.a", "x", "Content-Range", "bytes 1-1/2")
	c.expect(404, "POST /v1/publish/nowhere", "")
	c.expect(413, "POST /v1/publish/s.a", strings.Repeat("x", 1025))
	c.expect(413, "POST /v1/publish/s.a", strings.Repeat("x", 1025), "Transfer-Encoding", "chunked")
	c.expect(413, "POST /v1/publish/s.a", strings.Repeat("x", 1024), "Idempotency-Key", "too much")
	c.expect(413, "POST /v1/publish/s.a", strings.Repeat("x", 901))
	equal(t, "stored messages", js.messages(s), 1)
	c.expect(200, "POST /v1/publish/s.a", "x", "Transfer-Encoding", "chunked")
	c.expect(507, "POST /v1/publish/s.a", "")
}

func TestBodiesInFlightAreBounded(t *testing.T) {
	t.Parallel()
	r := start(t, listens, "max_payload: 32MB")
	r.connect("").stream("S", "s")
	conn, err := net.Dial("tcp", r.HTTPAddr().String())
	must(t, err)
	defer conn.Close()
	// The sockets cannot buffer this much, so the node has counted the body when the write returns.
	_, err = fmt.Fprintf(conn, "POST /v1/publish/s HTTP/1.1\r\nHost: localhost\r\nContent-Length: %d\r\n\r\n%s", 32<<20, make([]byte, 32<<20-1))
	must(t, err)
	c, large := r.as(""), strings.Repeat("x", 20_000)
	c.expect(503, "POST /v1/publish/s", large)
	c.expect(200, "POST /v1/publish/s", "small", "Transfer-Encoding", "chunked")
	conn.Close()
	must(t, c.persist("POST /v1/publish/s", large))
}

// A plain subscriber stands in for a stream whose response is lost.
func TestAnUnknownOutcomeIsNoRefusal(t *testing.T) {
	t.Parallel()
	r := start(t, listens, "")
	nc := r.connect("").Conn()
	_, err := nc.Subscribe("echo", func(m *nats.Msg) { _ = m.Respond(m.Data) })
	must(t, err)
	must(t, nc.Flush())
	contains(t, r.as("").expect(504, "POST /v1/publish/echo", `{"error": {"code": 503, "err_code": 10008}}`).body, "the outcome is unknown")
	r.as("").expect(502, "POST /v1/publish/echo", "no acknowledgement")
	r.as("").expect(502, "POST /v1/publish/echo", `{"error": {"code": 200}}`)
}

func TestASilentStreamGives504(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	r := start(t, listens, "")
	js := r.connect("")
	s := js.create(jetstream.StreamConfig{Name: "S", Subjects: []string{"s"}, NoAck: true})
	contains(t, r.as("").expect(504, "POST /v1/publish/s", "").body, "the outcome is unknown")
	equal(t, "stored messages", js.messages(s), 1)
}

func TestConditionsTakeTagsAndRevisions(t *testing.T) {
	t.Parallel()
	r := start(t, listens, "")
	kv, c := r.connect("").bucket("b"), r.as("")
	const key = " /v1/kv/b/dir/a.b"
	c.expect(404, "GET"+key, "")
	c.expect(412, "PUT"+key, "", "If-Match", "*")
	tag := c.expect(200, "PUT"+key, "<h1>", "If-None-Match", "*").header.Get("ETag")
	contains(t, tag, `"1-`)
	c.expect(400, "PUT"+key, "2", "Content-Range", "bytes 2-2/4")
	c.expect(412, "PUT"+key, "", "If-None-Match", "*")
	got := c.expect(200, "GET"+key, "")
	equal(t, "the value", got.body+got.header.Get("ETag"), "<h1>"+tag)
	isDownload(t, got)
	for _, current := range []string{tag, "W/" + tag, `"1"`, `"7", W/"1"`} {
		c.expect(304, "GET"+key, "", "If-None-Match", current)
		c.expect(412, "PUT"+key, "", "If-None-Match", current)
	}
	c.expect(412, "GET"+key, "", "If-Match", `"2"`)

	for _, stale := range []string{`"7"`, `"0"`, `W/"1"`, `"7", "8"`, "nonsense"} {
		c.expect(412, "PUT"+key, "", "If-Match", stale)
		c.expect(412, "DELETE"+key, "", "If-Match", stale)
	}
	c.expect(200, "PUT"+key, "two", "If-Match", `"1"`, "Idempotency-Key", "k")
	repeated := c.expect(200, "PUT"+key, "two", "If-Match", `"1"`, "Idempotency-Key", "k")
	equal(t, "the tag of a repeated put", repeated.header.Get("ETag"), `"2`+tag[2:])
	c.expect(200, "PUT"+key, "three", "If-Match", `"9", "2"`)
	entry, err := kv.Get(t.Context(), "dir/a.b")
	must(t, err)
	equal(t, "the value for a NATS client", string(entry.Value()), "three")

	c.expect(200, "DELETE"+key, "", "If-Match", "3")
	c.expect(404, "GET"+key, "")
	_, err = kv.Get(t.Context(), "dir/a.b")
	equal[error](t, "the deleted key for a NATS client", err, jetstream.ErrKeyNotFound)
	equal(t, "an old value", c.expect(200, "GET"+key+"?revision=2", "").body, "two")
	equal(t, "deleted in the list", get[list](c, "/v1/kv/b").Items[0].Deleted, true)
	c.expect(200, "PUT"+key, "five", "If-None-Match", "*")
	var history []string
	for _, v := range get[list](c, "/v1/history/b/dir/a.b").Items {
		history = append(history, fmt.Sprint(v.Revision, string(v.Data), v.Deleted))
	}
	equal(t, "the history", strings.Join(history, " "), "5fivefalse 4true 3threefalse 2twofalse 1<h1>false")

	for _, method := range []string{"GET", "PUT", "DELETE"} {
		c.expect(404, method+" /v1/kv/absent/a", "")
		for _, target := range []string{"b/", "b/a*", "b/%3E", "b/a..b", "b/a%20b", "b/a//b", "b.c/a", "b!/a"} {
			c.expect(400, method+" /v1/kv/"+target, "")
		}
	}
	c.expect(404, "GET /v1/history/b/absent", "")
	c.expect(400, "GET /v1/history/b/%3E", "")
}

func TestAUserWhoCannotSeeABucketStillWritesToIt(t *testing.T) {
	t.Parallel()
	r := start(t, listens+admin+user("device", "publish = ['$KV.b.k']"), "")
	r.connect("admin").bucket("b")
	tag := r.as("device").expect(200, "PUT /v1/kv/b/k", "one").header.Get("ETag")
	equal(t, "the tag", tag, `"1"`)
	r.as("device").expect(200, "PUT /v1/kv/b/k", "two", "If-Match", tag)
}

func isDownload(t *testing.T, got response) {
	t.Helper()
	equal(t, "the type", got.header.Get("Content-Type")+" "+got.header.Get("X-Content-Type-Options"), "application/octet-stream nosniff")
	contains(t, got.header.Get("Content-Disposition"), "attachment")
	contains(t, got.header.Get("Content-Security-Policy"), "sandbox")
}

// loopbackCertificate writes the certificate of httptest. Unlike those of testcert, it has a subject, which curl demands.
func loopbackCertificate(t *testing.T) (certificate, key string) {
	t.Helper()
	donor := httptest.NewTLSServer(nil)
	defer donor.Close()
	pair := donor.TLS.Certificates[0]
	der, err := x509.MarshalPKCS8PrivateKey(pair.PrivateKey)
	must(t, err)
	certificate, key = filepath.Join(t.TempDir(), "cert.pem"), filepath.Join(t.TempDir(), "key.pem")
	must(t, os.WriteFile(certificate, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: pair.Certificate[0]}), 0o600))
	must(t, os.WriteFile(key, pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der}), 0o600))
	return certificate, key
}

// The comments in the manual's examples are their output.
func TestTheExamplesOfTheManualWork(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	tier.Program(t, "curl")
	tier.Program(t, "jq")
	certificate, key := loopbackCertificate(t)
	r := start(t, listens+fmt.Sprintf("nats.tls = {cert = %q, key = %q}\n", certificate, key)+
		user("app", "publish = ['orders.>']\nread = ['ORDERS']\nwrite_buckets = ['settings']")+
		"[[stream]]\nname = 'ORDERS'\nsubjects = ['orders.>']\n[[bucket]]\nname = 'settings'\n", "")
	page, err := os.ReadFile("../../docs/develop/http.md")
	must(t, err)
	blocks := regexp.MustCompile("(?s)```sh\n(.*?)```").FindAllStringSubmatch(string(page), -1)
	equal(t, "examples", len(blocks), 4)
	for _, block := range blocks {
		var want string
		for line := range strings.Lines(block[1]) {
			if output, is := strings.CutPrefix(line, "# "); is {
				want += output
			}
		}
		command := exec.Command("sh", "-ec", block[1])
		command.Dir = t.TempDir()
		command.Env = []string{"PATH=" + os.Getenv("PATH"), "API=https://" + r.HTTPAddr().String() + "/v1", "LOGIN=app:p", "CURL_CA_BUNDLE=" + certificate}
		got, err := command.CombinedOutput()
		if err != nil || string(got) != want {
			t.Errorf("%s\n%v, with the output:\n%s", block[1], err, got)
		}
	}
}
