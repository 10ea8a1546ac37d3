package integration

import (
	"bufio"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"maps"
	"math/big"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"holdfast/test/tier"
)

// exportOf stops a node and exports its store.
func exportOf(t *testing.T, n *node) string {
	t.Helper()
	n.stop(t)
	file := filepath.Join(n.folder, "export.jsonl")
	if e := runToEnd(t, nil, "inspect", "--store", n.store(), "--export", file); e.code != 0 {
		t.Fatalf("inspect: %d\n%s", e.code, e.output)
	}
	return file
}

// importsAll imports a choice of an export, and wants these words about it.
func importsAll(t *testing.T, url, file, option, value, words string) {
	t.Helper()
	if e := runToEnd(t, nil, "import", "--server", url, "--file", file, option, value); e.code != 0 || !strings.Contains(e.output, words) {
		t.Errorf("import: %d, want %q\n%s", e.code, words, e.output)
	}
}

// TestEveryKindOfStreamIsImported exports streams of which many do not take their own
// messages as they are, and imports them: what can be there is there, and what cannot
// is named, with the reason, and stops nothing else.
func TestEveryKindOfStreamIsImported(t *testing.T) {
	tier.Long(t)
	requireHoldfast(t)
	t.Parallel()
	n := startCluster(t, 1).nodes[0]
	c := newClient(t, n)
	const window = 100 * time.Millisecond
	for _, config := range []jetstream.StreamConfig{
		// The names of those that copy come first.
		{Name: "COPY", Mirror: &jetstream.StreamSource{Name: "ORDERS"}},
		{Name: "ALL", Subjects: []string{"all.>"}, Sources: []*jetstream.StreamSource{{Name: "ORDERS"}}},
		{Name: "ORDERS", Subjects: []string{"orders.>"}, Duplicates: window},
		{Name: "BATCH", Subjects: []string{"batch.>"}, AllowAtomicPublish: true},
		{Name: "COUNT", Subjects: []string{"count.>"}, AllowMsgCounter: true},
		{Name: "EVENTS", Subjects: []string{"events.>"}, Retention: jetstream.InterestPolicy},
		{Name: "MOVED", Subjects: []string{"in.>"}, SubjectTransform: &jetstream.SubjectTransformConfig{Source: "in.>", Destination: "out.>"}},
		{Name: "SEALED", Subjects: []string{"sealed.>"}},
		{Name: "WORK", Subjects: []string{"work.>"}, Retention: jetstream.WorkQueuePolicy},
	} {
		_, err := c.js.CreateStream(c.ctx, config)
		do(t, err)
	}
	_, err := c.js.CreateConsumer(c.ctx, "EVENTS", jetstream.ConsumerConfig{Durable: "d", AckPolicy: jetstream.AckExplicitPolicy})
	do(t, err)
	publish := func(subject, data string, header ...string) *jetstream.PubAck {
		t.Helper()
		m := nats.NewMsg(subject)
		m.Data = []byte(data)
		for i := 0; i < len(header); i += 2 {
			m.Header.Set(header[i], header[i+1])
		}
		ack, err := c.js.PublishMsg(c.ctx, m)
		do(t, err)
		return ack
	}
	publish("orders.a", "\x00\xff")
	publish("orders.a", "first", jetstream.MsgIDHeader, "x")
	eventually(t, callLimit, "the stream does not forget the message ID", func() error {
		if publish("orders.a", "second", jetstream.MsgIDHeader, "x").Duplicate {
			return fmt.Errorf("it is a duplicate")
		}
		return nil
	})
	publish("all.own", "own")
	for range 3 {
		publish("count.a", "", "Nats-Incr", "+2")
		publish("events.a", "")
		publish("in.a", "")
		publish("sealed.a", "")
		publish("work.a", "")
	}
	for i, commit := range []string{"", "1"} {
		m := nats.NewMsg("batch.a")
		m.Header = nats.Header{"Nats-Batch-Id": {"b"}, "Nats-Batch-Sequence": {fmt.Sprint(i + 1)}}
		if commit != "" {
			m.Header.Set("Nats-Batch-Commit", commit)
		}
		_, err := c.nc.RequestMsg(m, callLimit)
		do(t, err)
	}
	sealed, err := c.js.Stream(c.ctx, "SEALED")
	do(t, err)
	config := sealed.CachedInfo().Config
	config.Sealed = true
	_, err = c.js.UpdateStream(c.ctx, config)
	do(t, err)
	keys, err := c.js.CreateKeyValue(c.ctx, jetstream.KeyValueConfig{Bucket: "keys", History: 3})
	do(t, err)
	for _, key := range []string{"a", "b", "a"} {
		_, err := keys.Put(c.ctx, key, []byte("of "+key))
		do(t, err)
	}
	do(t, keys.Delete(c.ctx, "b"))
	objects, err := c.js.CreateObjectStore(c.ctx, jetstream.ObjectStoreConfig{Bucket: "objects"})
	do(t, err)
	object := strings.Repeat("large", 100_000)
	_, err = objects.PutString(c.ctx, "large", object)
	do(t, err)
	sizes := func(c *client) map[string]uint64 {
		found := map[string]uint64{}
		for s := range c.js.ListStreams(c.ctx).Info() {
			found[s.Config.Name] = s.State.Msgs
		}
		return found
	}
	awaitSizes := func(c *client, want map[string]uint64) {
		t.Helper()
		eventually(t, callLimit, "other numbers of messages", func() error {
			if found := sizes(c); !maps.Equal(found, want) {
				return fmt.Errorf("%v, want %v", found, want)
			}
			return nil
		})
	}
	want := map[string]uint64{"COPY": 3, "ALL": 4, "ORDERS": 3, "BATCH": 2, "COUNT": 3, "EVENTS": 3, "MOVED": 3,
		"SEALED": 3, "WORK": 3, "KV_keys": 4, "OBJ_objects": sizes(c)["OBJ_objects"]}
	awaitSizes(c, want)

	file := exportOf(t, n)
	fresh := startCluster(t, 1).nodes[0]
	e := runToEnd(t, nil, "import", "--server", fresh.clientURL(), "--file", file)
	e.want(t, exitFailed, "6 messages are missing")
	for _, words := range []string{"EVENTS: 0 messages imported, 3 MISSING", "MOVED: 0 messages imported, 3 MISSING", "COPY: 0 messages imported, 3 will be copied from the stream's sources"} {
		if !strings.Contains(e.output, "stream "+words) {
			t.Errorf("import does not say %q:\n%s", words, e.output)
		}
	}
	c = newClient(t, fresh)
	want["EVENTS"], want["MOVED"], want["KV_holdfast_imports"] = 0, 0, 8
	awaitSizes(c, want)

	keys, err = c.js.KeyValue(c.ctx, "keys")
	do(t, err)
	names, err := keys.Keys(c.ctx)
	do(t, err)
	if !slices.Equal(names, []string{"a"}) {
		t.Errorf("keys %q", names)
	}
	_, err = keys.Put(c.ctx, "a", []byte("new"))
	do(t, err)
	objects, err = c.js.ObjectStore(c.ctx, "objects")
	do(t, err)
	if got, err := objects.GetString(c.ctx, "large"); err != nil || got != object {
		t.Errorf("an object of %d bytes: %v", len(got), err)
	}
	if sealed, err = c.js.Stream(c.ctx, "SEALED"); err != nil || !sealed.CachedInfo().Config.Sealed {
		t.Errorf("not sealed any more: %v", err)
	}

	// What is there does not come again; a stream that was refused takes its messages once
	// the reason is gone.
	_, err = c.js.CreateConsumer(c.ctx, "EVENTS", jetstream.ConsumerConfig{Durable: "d", AckPolicy: jetstream.AckExplicitPolicy})
	do(t, err)
	importsAll(t, fresh.clientURL(), file, "--stream", "COUNT", "stream COUNT: 0 messages imported, 3 already present")
	importsAll(t, fresh.clientURL(), file, "--stream", "EVENTS", "stream EVENTS: 3 messages imported")
	counter, err := c.js.Stream(c.ctx, "COUNT")
	do(t, err)
	total, err := counter.GetLastMsgForSubject(c.ctx, "count.a")
	do(t, err)
	check(t, "total", string(total.Data), `{"val":"6"}`)
}

// TestAccountsAreImportedApart has a stream of the same name in two accounts.
func TestAccountsAreImportedApart(t *testing.T) {
	tier.Long(t)
	requireHoldfast(t)
	t.Parallel()
	start := func() *node {
		c := newCluster(t, 1)
		c.include = accounts
		c.nodes[0].configure(t, c)
		c.nodes[0].start(t)
		c.waitReady(t)
		return c.nodes[0]
	}
	n := start()
	for _, account := range []string{"a", "b"} {
		c := in(t, n, account)
		c.create(jetstream.StreamConfig{Name: "ORDERS", Subjects: []string{"orders"}})
		_, err := c.js.Publish(c.ctx, "orders", []byte("of "+account))
		do(t, err)
	}
	file := exportOf(t, n)
	fresh := start()
	url := func(account string) string {
		return strings.Replace(fresh.clientURL(), "nats://", "nats://"+account+":"+account+"@", 1)
	}
	runToEnd(t, nil, "import", "--server", url("a"), "--file", file).want(t, exitFailed, "accounts A and B", "--account")
	if _, err := in(t, fresh, "a").js.Stream(t.Context(), "ORDERS"); err == nil {
		t.Error("a refused import has created a stream")
	}
	runToEnd(t, nil, "import", "--server", url("b"), "--file", file, "--account", "D").want(t, exitFailed, "nothing in the export matches")
	importsAll(t, url("b"), file, "--account", "B", "stream ORDERS: 1 messages imported")
	c := in(t, fresh, "b")
	s, err := c.js.Stream(c.ctx, "ORDERS")
	do(t, err)
	m, err := s.GetMsg(c.ctx, 1)
	do(t, err)
	check(t, "message", string(m.Data), "of b")

	store, err := os.ReadFile(n.storeFile(t))
	do(t, err)
	write(t, n.storeFile(t), strings.ReplaceAll(string(store), "of a", "of x"))
	if e := runToEnd(t, nil, "verify", "--store", n.store()); e.code != exitFailed || !strings.Contains(e.output, `stream "ORDERS" of account "A": 1 of 1 messages cannot be read`) {
		t.Errorf("verify: %d\n%s", e.code, e.output)
	}
}

// TestImportWithAClientCertificate publishes to a server that wants to see one.
func TestImportWithAClientCertificate(t *testing.T) {
	tier.Long(t)
	requireHoldfast(t)
	t.Parallel()
	n := startCluster(t, 1).nodes[0]
	newClient(t, n).create(jetstream.StreamConfig{Name: "ORDERS", Subjects: []string{"orders"}})
	file := exportOf(t, n)

	c := newCluster(t, 1)
	fresh := c.nodes[0]
	certificate, key := fresh.path("client.pem"), fresh.path("client.key")
	writeCertificate(t, fresh.at.Host, certificate, key)
	c.include = fmt.Sprintf("tls { cert_file: %q, key_file: %q, ca_file: %q, verify: true }", certificate, key, certificate)
	fresh.configure(t, c)
	fresh.start(t)
	c.waitReady(t)
	importing := []string{"import", "--server", fresh.clientURL(), "--file", file, "--tlsca", certificate}
	runToEnd(t, nil, importing...).want(t, exitFailed, "tls")
	if e := runToEnd(t, nil, append(importing, "--tlscert", certificate, "--tlskey", key)...); e.code != 0 || !strings.Contains(e.output, "ORDERS") {
		t.Errorf("import: %d\n%s", e.code, e.output)
	}
}

// writeCertificate makes a certificate for a host, which is its own authority, and its key.
func writeCertificate(t *testing.T, host, certificate, key string) {
	t.Helper()
	public, private, err := ed25519.GenerateKey(rand.Reader)
	do(t, err)
	template := &x509.Certificate{SerialNumber: big.NewInt(1), NotAfter: time.Now().Add(time.Hour), IPAddresses: []net.IP{net.ParseIP(host)}, IsCA: true, BasicConstraintsValid: true}
	der, err := x509.CreateCertificate(rand.Reader, template, template, public, private)
	do(t, err)
	secret, err := x509.MarshalPKCS8PrivateKey(private)
	do(t, err)
	write(t, certificate, string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})))
	write(t, key, string(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: secret})))
}

// TestImportedMessagesAreAsTheyWere has streams that just hold what is in them, one
// that does not acknowledge, and headers that no client library sends. All messages
// come back as they were; those with such headers are named, and stop nothing else.
func TestImportedMessagesAreAsTheyWere(t *testing.T) {
	tier.Long(t)
	requireHoldfast(t)
	t.Parallel()
	n := startCluster(t, 1).nodes[0]
	c := newClient(t, n)
	for _, config := range []jetstream.StreamConfig{
		{Name: "FULL", Subjects: []string{"full.>"}, MaxBytes: 4000},
		{Name: "HEADERS", Subjects: []string{"headers.>"}},
		{Name: "LARGE", Subjects: []string{"large"}},
		{Name: "SILENT", Subjects: []string{"silent"}, NoAck: true},
	} {
		_, err := c.js.CreateStream(c.ctx, config)
		do(t, err)
	}
	for i := range 100 {
		_, err := c.js.Publish(c.ctx, "full.a", fmt.Appendf(nil, "%040d", i))
		do(t, err)
		do(t, c.nc.Publish("silent", fmt.Appendf(nil, "%d", i)))
	}
	_, err := c.js.Publish(c.ctx, "large", []byte(strings.Repeat("x", int(c.nc.MaxPayload()))))
	do(t, err)
	for _, header := range []string{"No colon", "With space: 1", "Empty:\r\nlower-case: 1\r\nlower-case: 2"} {
		publishRaw(t, n, "headers.a", "NATS/1.0\r\n"+header+"\r\n\r\n", header)
	}
	before := map[string][]string{}
	for name, first := range map[string]uint64{"FULL": 0, "HEADERS": 3, "LARGE": 0, "SILENT": 0} {
		eventually(t, callLimit, "not everything is stored", func() error {
			s, err := c.js.Stream(c.ctx, name)
			if last := s.CachedInfo().State.LastSeq; err != nil || last < first || name == "SILENT" && last < 100 {
				return fmt.Errorf("%s ends at %d, %v", name, last, err)
			}
			return nil
		})
		before[name] = contents(c, name, first)
	}

	file := exportOf(t, n)
	fresh := startCluster(t, 1).nodes[0]
	e := runToEnd(t, nil, "import", "--server", fresh.clientURL(), "--file", file)
	e.want(t, exitFailed, "2 messages are missing")
	if !strings.Contains(e.output, "stream HEADERS: 1 messages imported, 2 MISSING: message 1 has headers") {
		t.Errorf("import says\n%s", e.output)
	}
	c = newClient(t, fresh)
	for name, want := range before {
		if got := contents(c, name, 0); !slices.Equal(got, want) {
			t.Errorf("%s has %d messages, want %d, each as it was; the first: %.200q, want %.200q", name, len(got), len(want), got[:min(1, len(got))], want[:1])
		}
	}
	silent, err := c.js.Stream(c.ctx, "SILENT")
	do(t, err)
	check(t, "no_ack", silent.CachedInfo().Config.NoAck, true)
	importsAll(t, fresh.clientURL(), file, "--stream", "FULL", "stream FULL: ")
	runToEnd(t, nil, "import", "--server", fresh.clientURL(), "--file", file, "--stream", "SILENT").want(t, exitFailed, "100 messages are missing")
}

// TestCountersAreImportedAsTotals has a counter with message IDs and a message that
// the stream refuses when it comes again: the others lead to the totals of the export. A
// stream that has counted on stays as it is when the import is repeated.
func TestCountersAreImportedAsTotals(t *testing.T) {
	tier.Long(t)
	requireHoldfast(t)
	t.Parallel()
	n := startCluster(t, 1).nodes[0]
	c := newClient(t, n)
	config := jetstream.StreamConfig{Name: "COUNT", Subjects: []string{"count.>"}, AllowMsgCounter: true}
	_, err := c.js.CreateStream(c.ctx, config)
	do(t, err)
	add := func(c *client, id, note string) {
		t.Helper()
		m := nats.NewMsg("count.a")
		m.Header = nats.Header{"Nats-Incr": {"+2"}, "Note": {note}, jetstream.MsgIDHeader: {id}}
		_, err := c.js.PublishMsg(c.ctx, m)
		do(t, err)
	}
	add(c, "1", "")
	add(c, "2", strings.Repeat("long", 1000))
	add(c, "3", "")
	config.MaxMsgSize = 1000
	_, err = c.js.UpdateStream(c.ctx, config)
	do(t, err)

	file := exportOf(t, n)
	fresh := startCluster(t, 1).nodes[0]
	c = newClient(t, fresh)
	total := func(want string) {
		t.Helper()
		s, err := c.js.Stream(c.ctx, "COUNT")
		do(t, err)
		last, err := s.GetLastMsgForSubject(c.ctx, "count.a")
		do(t, err)
		check(t, "total", string(last.Data), want)
	}
	importing := []string{"import", "--server", fresh.clientURL(), "--file", file}
	runToEnd(t, nil, importing...).want(t, exitFailed, "1 messages are missing")
	total(`{"val":"6"}`)
	add(c, "4", "")
	runToEnd(t, nil, importing...).want(t, exitFailed, "1 messages are missing")
	total(`{"val":"8"}`)
	if added := runToEnd(t, nil, append(importing, "--add")...); added.code != 0 || !strings.Contains(added.output, "1 skipped because") {
		t.Errorf("the old total must be skipped, but the exit code is %d:\n%s", added.code, added.output)
	}
	total(`{"val":"8"}`)
}

// TestImportIsRepeated cuts an import short while streams are open that do not take
// messages, or do not say so, when everything is in them. The next import closes them,
// and leaves one open that somebody else made.
func TestImportIsRepeated(t *testing.T) {
	tier.Long(t)
	requireHoldfast(t)
	t.Parallel()
	n := startCluster(t, 1).nodes[0]
	c := newClient(t, n)
	for _, name := range []string{"OTHER", "SEALED", "SILENT"} {
		config := jetstream.StreamConfig{Name: name, Subjects: []string{name}, Metadata: map[string]string{"of": "us"}}
		_, err := c.js.CreateStream(c.ctx, config)
		do(t, err)
		_, err = c.js.Publish(c.ctx, name, nil, jetstream.WithMsgID("1"))
		do(t, err)
		config.Sealed, config.NoAck = name != "SILENT", name == "SILENT"
		_, err = c.js.UpdateStream(c.ctx, config)
		do(t, err)
	}
	configs := func(c *client) map[string]string {
		found := map[string]string{}
		for s := range c.js.ListStreams(c.ctx).Info() {
			found[s.Config.Name] = fmt.Sprintf("%d messages, %+v", s.State.Msgs, s.Config)
		}
		delete(found, "KV_holdfast_imports")
		return found
	}
	want := configs(c)

	file := exportOf(t, n)
	whole, err := os.ReadFile(file)
	do(t, err)
	lines := strings.SplitAfter(string(whole), "\n")
	short := filepath.Join(n.folder, "short.jsonl")
	write(t, short, strings.Join(lines[:5], "")+`{"stream":"SILENT","account":"A","subject":"SILENT"}`)
	fresh := startCluster(t, 1).nodes[0]
	c = newClient(t, fresh)
	_, err = c.js.CreateStream(c.ctx, jetstream.StreamConfig{Name: "OTHER", Subjects: []string{"OTHER"}})
	do(t, err)
	runToEnd(t, nil, "import", "--server", fresh.clientURL(), "--file", short).want(t, exitFailed, "accounts $G and A")
	want["OTHER"] = configs(c)["OTHER"]
	importsAll(t, fresh.clientURL(), file, "--stream", "*", "stream SILENT: 1 messages imported")
	if got := configs(c); !maps.Equal(got, want) {
		t.Errorf("the streams are\n%v\nwant\n%v", got, want)
	}
}

// TestSealedWhenComplete imports a sealed stream that does not take its messages as it
// is. It stays open until they are in it: nothing opens a sealed stream again.
func TestSealedWhenComplete(t *testing.T) {
	tier.Long(t)
	requireHoldfast(t)
	t.Parallel()
	n := startCluster(t, 1).nodes[0]
	c := newClient(t, n)
	config := jetstream.StreamConfig{Name: "MOVED", Subjects: []string{"in.>"}, SubjectTransform: &jetstream.SubjectTransformConfig{Source: "in.>", Destination: "out.>"}}
	_, err := c.js.CreateStream(c.ctx, config)
	do(t, err)
	_, err = c.js.Publish(c.ctx, "in.a", nil)
	do(t, err)
	sealed := config
	sealed.Sealed = true
	_, err = c.js.UpdateStream(c.ctx, sealed)
	do(t, err)

	file := exportOf(t, n)
	fresh := startCluster(t, 1).nodes[0]
	e := runToEnd(t, nil, "import", "--server", fresh.clientURL(), "--file", file)
	if e.code != exitFailed || !strings.Contains(e.output, "; it is not sealed yet") {
		t.Errorf("import: %d\n%s", e.code, e.output)
	}
	c = newClient(t, fresh)
	s, err := c.js.Stream(c.ctx, "MOVED")
	do(t, err)
	config = s.CachedInfo().Config
	config.Subjects, config.SubjectTransform = []string{"out.>"}, nil
	_, err = c.js.UpdateStream(c.ctx, config)
	do(t, err)
	importsAll(t, fresh.clientURL(), file, "--stream", "MOVED", "stream MOVED: 1 messages imported")
	s, err = c.js.Stream(c.ctx, "MOVED")
	do(t, err)
	check(t, "sealed", s.CachedInfo().Config.Sealed, true)
}

// publishRaw publishes a message with a header block as it is.
func publishRaw(t *testing.T, n *node, subject, header, data string) {
	t.Helper()
	conn, err := net.Dial("tcp", n.clientAddress())
	do(t, err)
	defer conn.Close()
	_, err = fmt.Fprintf(conn, "CONNECT {\"verbose\":false,\"headers\":true}\r\nHPUB %s %d %d\r\n%s%s\r\nPING\r\n", subject, len(header), len(header)+len(data), header, data)
	do(t, err)
	do(t, conn.SetDeadline(time.Now().Add(callLimit)))
	for answers := bufio.NewScanner(conn); answers.Text() != "PONG"; {
		if !answers.Scan() {
			t.Fatalf("no answer to PING: %v", answers.Err())
		}
	}
}

// contents are the messages of a stream in their order, from a sequence on.
func contents(c *client, stream string, from uint64) (all []string) {
	c.t.Helper()
	s, err := c.js.Stream(c.ctx, stream)
	do(c.t, err)
	state := s.CachedInfo().State
	for seq := max(from, state.FirstSeq); seq <= state.LastSeq && state.Msgs > 0; seq++ {
		m, err := s.GetMsg(c.ctx, seq)
		do(c.t, err)
		all = append(all, fmt.Sprint(m.Subject, m.Header, string(m.Data)))
	}
	return all
}
