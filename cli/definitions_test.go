package cli

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"holdfast/node/config"
	"holdfast/test/servers/inprocess"
	"holdfast/test/tier"
	"holdfast/test/wait"
)

const siteDefinitions = `
[[stream]]
name = "READINGS"
subjects = ["readings.>"]
max_age = "30d"
max_bytes = "1GiB"

[[stream.consumer]]
name = "worker"
ack_wait = "45s"

[[bucket]]
name = "settings"
history = 5
`

const twoAccounts = "accounts { A { jetstream: { max_streams: 1 }, users: [{user: a, password: a}] }, B { jetstream: enabled } }"

// edit replaces pairs of texts in the node's file.
func (s *station) edit(pairs ...string) *station {
	text, err := os.ReadFile(s.file)
	s.must(err)
	writeFile(s.t, s.file, strings.NewReplacer(pairs...).Replace(string(text)))
	return s
}

// awaitWarnings waits until the status has exactly one warning about definitions for each text.
func (s *station) awaitWarnings(texts ...string) {
	s.t.Helper()
	wait.For(s.t, time.Minute, fmt.Sprint("the warnings ", texts), func() error {
		got := slices.DeleteFunc(slices.Clone(s.node.Status().Warnings), func(w string) bool { return !strings.Contains(w, "definition") })
		if !slices.EqualFunc(got, texts, strings.Contains) {
			return fmt.Errorf("%q", got)
		}
		return nil
	})
}

func (s *station) awaitApplied() {
	s.t.Helper()
	awaitText(s.t, outputOf("definitions --diff --monitor "+s.node.MonitorAddr().String()), "a reload would change nothing")
}

// configurations returns those of all streams and consumers as JSON.
func (s *station) configurations() string {
	var all []any
	for info := range s.js.ListStreams(s.t.Context()).Info() {
		all = append(all, info.Config)
		for consumer := range s.stream(info.Config.Name).ListConsumers(s.t.Context()).Info() {
			all = append(all, consumer.Config)
		}
	}
	text, err := json.Marshal(all)
	s.must(err)
	return string(text)
}

func TestCheckFindsTheMistakesOfDefinitions(t *testing.T) {
	t.Parallel()
	const stream = "[[stream]]\nname = 'S'\n"
	accounts := fmt.Sprintf("nats.include = %q\n", writeFile(t, "nats.conf", twoAccounts))
	for _, c := range [][]string{
		{stream + "subjects = ['s.>']\nmax_age = 30\nretension = 'limits'\n[[stream]]\nname = 'T'\nsubjects = ['s.t']",
			`:4: max_age = 30: a duration needs a unit; write "30s"`, `:5: unknown key "retension" in [[stream]]; did you mean "retention"?`, `:8: stream "T": the subject "s.t" overlaps`},
		{stream + "storage = 'disk'\nreplicas = 3\nsubjects = 's'\nmax_msg_size = '2GiB'\nmax_bytes = 'big'\nmax_age = '1M'",
			`:3: storage = "disk": must be one of "file", "memory"`, `did you mean "num_replicas"`, ":5: subjects must be a list", "out of range", ":7: max_bytes", ":8: max_age"},
		{stream + "sources = [\n{ name = 'O', domian = 'x' },\n{ name = 'P', opt_start_time = 2026-01-01T00:00:00 }]", `:4: unknown key "domian"`, ":5: opt_start_time"},
		{stream + "[[stream.consumer]]\n[[stream.consumer]]\nname = 'c'\nflow_control = true", ":3: this [[stream.consumer]] has no name", `:4: consumer "c" of stream "S"`},
		{stream + "[[stream.consumer]]\nname = 'c'\nmetadata = { 'holdfast.ordered_by' = 'device' }", `:3: consumer "c"`, `"device" is not a key`},
		{stream + "[[stream.consumer]]\nname = 'c'\nmetadata = { 'holdfast.nak_delay' = '30' }", `:3: consumer "c"`, `"30" is no delay`},
		{stream + stream, `:4: stream "S" is defined twice`},
		{stream + "account = 'A'", ":3: ", "this node has no accounts"},
		{accounts + stream + stream + "account = 'C'", ":2: ", "the account is missing", ":6: ", "an account with JetStream (A, B)"},
		{"[[bucket]]\nname = 'a.b'\nhistory = 65", ":2: name", ":3: history"},
		{"[stream]\n[[buckets]]\n[[consumer]]", "write [[stream]]", `did you mean "bucket"`, "write [[stream.consumer]]"},
		{strings.Repeat("[[object_store]]\nname = 'o'\n", 10_001), ":20001: a file may have at most 10000 definitions"},
	} {
		expect(t, "check -c "+writeFile(t, "holdfast.toml", c[0]), exitFailed, c[1:]...)
	}
}

func TestAReloadAppliesEditsAndLosesNothing(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	s := startStation(t, siteDefinitions, "").connect()
	stored := s.publish("readings.a", "r", 3)

	s.edit(`"45s"`, `"1m"`, `"30d"`, `"30m"`, "history = 5", "history = 5\nstorage = 'memory'")
	expect(t, "definitions --diff -c "+s.file, 0, "update consumer \"worker\" of stream \"READINGS\"\n  ack_wait: \"45s\" -> \"1m\"", `max_age: "30d" -> "30m"`)
	expect(t, "check -c "+s.file, 0, "forbids this change of storage", `add allow_shrink = true; max_age: "30d" -> "30m"; the stream has 3 messages of`)
	s.must(s.reload())
	s.awaitWarnings("forbids this change of storage", "the new max_age would remove stored messages")
	expect(t, "definitions -c "+s.file, 0, `ack_wait = "1m"`, `max_age = "30d"`)
	s.edit(`"30m"`, "'30m'\nallow_shrink = true", "storage = 'memory'", "")
	const loss = `the new max_age of stream "READINGS" removes messages earlier than the present one: the stream has 3 messages of`
	expect(t, "check -c "+s.file, 0, loss)
	s.must(s.reload())
	s.awaitWarnings()
	expect(t, "definitions -c "+s.file, 0, `max_age = "30m"`)
	expect(t, "check -c "+s.file, 0, `the allow_shrink of stream "READINGS" has done its work`)

	changed := s.stream("READINGS").CachedInfo().Config
	changed.MaxMsgs = 7
	_, err := s.js.UpdateStream(t.Context(), changed)
	s.must(err)
	const drift = `drift: stream "READINGS" differs from its definition in max_msgs;`
	for _, again := range []func(){func() { s.must(s.reload()) }, func() { s.node.Kill(); s.start(); s.connect() }} {
		s.must(s.js.DeleteKeyValue(t.Context(), "settings"))
		s.awaitWarnings(`drift: bucket "settings" was deleted`, drift)
		again()
		s.awaitWarnings(drift)
		s.stream("KV_settings")
	}

	text, err := os.ReadFile(s.file)
	s.must(err)
	before := s.configurations()
	s.must(s.edit(string(text[strings.Index(string(text), "[[stream]]"):]), "").reload())
	s.awaitWarnings()
	if s.awaitMessages("READINGS", stored); s.configurations() != before {
		t.Error("removing the definitions has changed an object")
	}
}

func TestARefusedDefinitionBlocksNothing(t *testing.T) {
	t.Parallel()
	s := startStation(t, "stream = [{name = 'S', account = 'A'}, {name = 'T', account = 'A'}, {name = 'S', account = 'B'}]", twoAccounts)
	s.connect(nats.UserInfo("a", "a")).publish("S", "m", 1)
	s.awaitWarnings(`stream "T" in account "A" is not applied: maximum number of streams`)
	expect(t, "check -c "+s.file, 0, `would refuse stream "T"`)
	expect(t, "definitions --diff -c "+s.file, 0, `stream "T" in account "A" is not applied: maximum number of streams`)
	writeFile(t, s.include, strings.Replace(twoAccounts, "max_streams: 1", "max_streams: 2", 1))
	expect(t, "definitions --diff -c "+s.file, 0, `create stream "T" in account "A"`)
	s.must(s.reload())
	s.awaitWarnings()
	expect(t, "definitions -c "+s.file, 0, "name = \"T\"\naccount = \"A\"", "name = \"S\"\naccount = \"B\"")
}

func TestARenamedAccountShowsWhatItHidesAlsoWhileTheNodeIsDown(t *testing.T) {
	t.Parallel()
	const account = "accounts { A { jetstream: enabled, users: [{user: a, password: a}] } }"
	s := startStation(t, "stream = [{name = 'S'}]", account)
	s.connect(nats.UserInfo("a", "a")).publish("S", "m", 2)
	writeFile(t, s.include, strings.Replace(account, "A {", "B {", 1))
	want := []string{`no client can reach stream "S" of account A`, "the account has 2 messages of", `create stream "S" in account "B"`}
	expect(t, "definitions --diff -c "+s.file, 0, want...)
	s.node.Kill()
	expect(t, "definitions --diff -c "+s.file, 0, append(want, "note: the node does not run")...)
}

func TestDefinitionsTakeSubjectsOnceTheyAreFree(t *testing.T) {
	t.Parallel()
	s := startStation(t, "stream = [{name = 'A', subjects = ['one']}, {name = 'B', subjects = ['two']}]", "").connect()
	s.edit("'one'", "'two'", "'two'", "'three'")
	expect(t, "definitions --diff -c "+s.file, 0, `but not while the subject "two" overlaps the subjects of stream "B"`)
	s.must(s.reload())
	awaitText(t, s.configurations, `"two"`, `"three"`, `!"one"`)
	s.awaitWarnings()
}

func TestDefinitionsWorkInOperatorMode(t *testing.T) {
	t.Parallel()
	settings, account, user := newOperator(t)
	s := startStation(t, fmt.Sprintf("[[stream]]\nname = 'S'\nmax_bytes = '1MB'\naccount = %q", account), settings)
	s.connect(nats.UserCredentials(user())).stream("S")
	expect(t, "check -c "+s.edit(account, "APP").file, exitFailed, "it must be the public key")
}

func TestTheFleetShowsDriftFromDefinitions(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	s := startStation(t, "fleet.site = 'north'"+siteDefinitions, "").connect()
	s.must(s.js.DeleteConsumer(t.Context(), "READINGS", "worker"))
	s.awaitWarnings("was deleted")
	expect(t, "fleet --create-stream --server "+s.url, 0)
	awaitText(t, outputOf("fleet --server "+s.url), `drift: consumer "worker" of stream "READINGS" was deleted`)
}

func TestDefinitionsGiveWhatAClientCreatesAndPrintAgain(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	const definitions = `
bucket = [
  { name = "all", history = 5, ttl = "1m", limit_marker_ttl = "1 day", max_value_size = "1.5KiB", compression = true, num_replicas = 3, sources = [{ name = "plain" }, { name = "all", domain = "hub" }] },
  { name = "copy", mirror = { name = "plain" } }, { name = "plain" },
]
object_store = [{ name = "files", max_age = "1w", storage = "memory" }]
[[stream]]
name = "A"
mirror = { name = "S", opt_start_time = 2026-01-02T03:04:05+02:00 }
[[stream]]
name = "S"
description = " a \"b\"\n\u001B\\ ü\U000E0001"
allow_direct = true
discard = "new"
max_age = "1d12h"
metadata = { Team.Name = "ops" }
republish = { src = "S", dest = "out" }
consumer_limits.max_ack_pending = 50
consumer = [{ name = "pull", backoff = ["500ms", "2m"] }, { name = "push", deliver_subject = "to", ack_policy = "all", deliver_policy = "new" }]
[[stream]]
name = "T"
consumer = [{ name = "quiet", ack_policy = "none" }]
`
	s, ctx := startStation(t, "# definitions", "").connect(), t.Context()
	must := func(_ any, err error) { t.Helper(); s.must(err) }
	must(s.js.CreateKeyValue(ctx, jetstream.KeyValueConfig{Bucket: "plain"}))
	must(s.js.CreateKeyValue(ctx, jetstream.KeyValueConfig{Bucket: "copy", Mirror: &jetstream.StreamSource{Name: "plain"}}))
	must(s.js.CreateKeyValue(ctx, jetstream.KeyValueConfig{Bucket: "all", History: 5, TTL: time.Minute, LimitMarkerTTL: 24 * time.Hour, MaxValueSize: 1536,
		Compression: true, Replicas: 3, Sources: []*jetstream.StreamSource{{Name: "plain"}, {Name: "all", Domain: "hub"}}}))
	must(s.js.CreateObjectStore(ctx, jetstream.ObjectStoreConfig{Bucket: "files", TTL: 7 * 24 * time.Hour, Storage: jetstream.MemoryStorage}))
	s.create(jetstream.StreamConfig{Name: "S", Description: " a \"b\"\n\x1b\\ ü\U000E0001", AllowDirect: true, Discard: jetstream.DiscardNew, MaxAge: 36 * time.Hour,
		Metadata: map[string]string{"Team.Name": "ops"}, RePublish: &jetstream.RePublish{Source: "S", Destination: "out"},
		ConsumerLimits: jetstream.StreamConsumerLimits{MaxAckPending: 50}})
	s.create(jetstream.StreamConfig{Name: "A", Mirror: &jetstream.StreamSource{Name: "S", OptStartTime: new(time.Date(2026, 1, 2, 3, 4, 5, 0, time.FixedZone("", 7200)))}})
	s.create(jetstream.StreamConfig{Name: "T"})
	must(s.js.CreateConsumer(ctx, "S", jetstream.ConsumerConfig{Durable: "pull", BackOff: []time.Duration{time.Second / 2, 2 * time.Minute}}))
	must(s.js.CreatePushConsumer(ctx, "S", jetstream.ConsumerConfig{Durable: "push", DeliverSubject: "to", AckPolicy: jetstream.AckAllPolicy, DeliverPolicy: jetstream.DeliverNewPolicy}))
	must(s.js.CreateConsumer(ctx, "T", jetstream.ConsumerConfig{Durable: "quiet", AckPolicy: jetstream.AckNonePolicy}))

	want := s.configurations()
	_, printed := holdfast("definitions", "-c", s.file)
	if strings.Count(printed, "[[bucket]]") != 3 || !strings.Contains(printed, "[[object_store]]") {
		t.Errorf("buckets are printed as streams:\n%s", printed)
	}
	for _, text := range []string{definitions, printed} {
		if got := startStation(t, text, "").connect().configurations(); got != want {
			t.Errorf("%s\ngives %s\nwant  %s", text, got, want)
		}
		if _, diff := holdfast("definitions", "--diff", "-c", writeFile(t, "new.toml", text), "--monitor", s.node.MonitorAddr().String()); diff != "a reload would change nothing\n" {
			t.Errorf("%s\nwould change:\n%s", text, diff)
		}
	}
	applied := s.node.Status().Applied
	s.must(s.edit("# definitions", printed).reload())
	wait.Until(t, time.Minute, "the definitions are recorded", func() bool { return s.node.Status().Applied > applied })
	if got := s.configurations(); got != want {
		t.Errorf("after the reload: %s\nwant %s", got, want)
	}
}

// copyByBackup restores a backup of a stream at another station.
func (s *station) copyByBackup(name string, to *station) error {
	ask := func(at *station, subject string, body []byte, response any) {
		m, err := at.js.Conn().Request(subject, body, time.Minute)
		if s.must(err); response != nil {
			s.must(json.Unmarshal(m.Data, response))
		}
	}
	chunks, err := s.js.Conn().SubscribeSync(nats.NewInbox())
	s.must(err)
	var backup server.JSApiStreamSnapshotResponse
	ask(s, "$JS.API.STREAM.SNAPSHOT."+name, fmt.Appendf(nil, `{"deliver_subject":%q}`, chunks.Subject), &backup)
	request, err := json.Marshal(server.JSApiStreamRestoreRequest{Config: *backup.Config, State: *backup.State})
	s.must(err)
	var restore server.JSApiStreamRestoreResponse
	for ask(to, "$JS.API.STREAM.RESTORE."+name, request, &restore); restore.Error == nil; {
		chunk, err := chunks.NextMsg(time.Minute)
		if s.must(err); len(chunk.Data) == 0 {
			ask(to, restore.DeliverSubject, nil, &restore)
			break
		}
		ask(to, restore.DeliverSubject, chunk.Data, nil)
		if chunk.Reply != "" {
			s.must(chunk.Respond(nil))
		}
	}
	return restore.ToError()
}

func TestDataMovesIntoDeclaredStreams(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	const others = "[[stream]]\nname = 'SILENT'\nno_ack = true\n[[stream]]\nname = 'COPY'\nmirror.name = 'READINGS'"
	old := startStation(t, strings.Replace(siteDefinitions, "worker", "former", 1)+others, "").connect()
	old.must(old.js.Conn().Publish("SILENT", []byte("s ")))
	stored := old.publish("readings.a", "r", 3)
	old.awaitMessages("COPY", stored)
	move := func(how func(to *station)) {
		s := startStation(t, siteDefinitions+others, "").connect()
		how(s)
		s.awaitMessages("READINGS", stored)
		s.awaitMessages("COPY", stored)
		s.awaitMessages("SILENT", "s ")
		s.awaitApplied()
		s.awaitWarnings()
		worker, err := s.js.Consumer(t.Context(), "READINGS", "worker")
		if s.must(err); worker.CachedInfo().NumPending != 3 || !s.stream("SILENT").CachedInfo().Config.NoAck {
			t.Errorf("the declared consumer lacks messages, or no_ack is lost: %+v", worker.CachedInfo())
		}
	}
	move(func(to *station) { expect(t, "migrate --from "+old.url+" --server "+to.url, 0) })
	move(func(to *station) {
		to.must(old.copyByBackup("READINGS", to))
		to.must(old.copyByBackup("SILENT", to))
		if old.copyByBackup("READINGS", to) == nil {
			t.Error("a restore has replaced a stream with messages")
		}
	})
	old.node.Kill()
	export := filepath.Join(t.TempDir(), "export")
	expect(t, "inspect --store "+old.store+" --export "+export, 0)
	move(func(to *station) { expect(t, "import --file "+export+" --server "+to.url, 0) })
}

// BenchmarkStartWithDefinitions measures a first start, from reading the file until the node serves. Half of the
// definitions are streams, and half are consumers.
func BenchmarkStartWithDefinitions(b *testing.B) {
	for _, count := range []int{0, 1000, 10_000} {
		b.Run(fmt.Sprint(count), func(b *testing.B) {
			var text []byte
			for i := range count / 2 {
				text = fmt.Appendf(text, "[[stream]]\nname = 'S%d'\nsubjects = ['s%[1]d.>']\nmax_age = '30d'\n[[stream.consumer]]\nname = 'worker'\n", i)
			}
			file := filepath.Join(b.TempDir(), "holdfast.toml")
			if err := os.WriteFile(file, text, 0o600); err != nil {
				b.Fatal(err)
			}
			for b.Loop() {
				n := inprocess.FromFile(b, file)
				n.Overrides = config.Overrides{Store: b.TempDir(), Listen: "127.0.0.1:0", Monitor: "127.0.0.1:0"}
				n.Start()
				n.AwaitServing()
				if streams := n.Status().Streams; streams != count/2 {
					b.Errorf("%d streams", streams)
				}
				b.StopTimer()
				n.Kill()
				b.StartTimer()
			}
		})
	}
}
