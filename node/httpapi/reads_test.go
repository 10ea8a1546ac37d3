package httpapi_test

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"net/url"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go/jetstream"

	"holdfast/test/tier"
	"holdfast/test/wait"
)

func TestMessagesPageInBothDirections(t *testing.T) {
	t.Parallel()
	r := start(t, listens, "")
	js, c := r.connect(""), r.as("")
	const first = 1 << 60
	s := js.create(jetstream.StreamConfig{Name: "S", Subjects: []string{"s.>"}, FirstSeq: first})
	equal(t, "an empty stream", c.expect(200, "GET /v1/streams/S/messages?order=newest", "").body, `{"items":[]}`+"\n")
	random := rand.New(rand.NewPCG(1, 2))
	var subjects []string
	for range 200 {
		subjects = append(subjects, []string{"s.rare.a", "s.rare.b", "s.gone", "s.gone", "s.usual", "s.usual", "s.gone", "s.gone"}[random.IntN(8)])
	}
	js.fill(subjects[:100]...)
	js.fill(subjects[100:]...)
	must(t, s.Purge(t.Context(), jetstream.WithPurgeSubject("s.gone")))
	sequences := func(items []item) (list []uint64) {
		for _, m := range items {
			list = append(list, m.Seq)
		}
		return list
	}
	for _, filter := range []string{">", "s.rare.*", "s.rare.b", "s.none"} {
		var want []uint64
		for i, subject := range subjects {
			if subject != "s.gone" && server.SubjectMatchesFilter(subject, filter) {
				want = append(want, first+uint64(i))
			}
		}
		for _, order := range []string{"oldest", "newest"} {
			got := sequences(c.all("/v1/streams/S/messages?limit=17&order="+order+"&subject="+url.QueryEscape(filter), "seq"))
			equal(t, order+" first of "+filter, fmt.Sprint(got), fmt.Sprint(want))
			slices.Reverse(want)
		}
	}

	everything := c.all("/v1/streams/S/messages?limit=1000", "seq")
	for _, at := range []time.Time{everything[0].Time, everything[len(everything)-1].Time, time.Unix(1, 0), time.Now().Add(time.Hour)} {
		before := 0
		for before < len(everything) && everything[before].Time.Before(at) {
			before++
		}
		target := "/v1/streams/S/messages?limit=40&time=" + at.UTC().Format(time.RFC3339Nano)
		equal(t, "from a time", fmt.Sprint(sequences(c.all(target, "seq"))), fmt.Sprint(sequences(everything[before:])))
		equal(t, "before a time", len(c.all(target+"&order=newest", "seq")), before)
	}
	for _, query := range []string{"seq=0", "seq=-1", "limit=1001", "limit=x", "order=up", "time=noon", "time=9999-01-01T00:00:00Z", "subject=a..b", "preview=x", "subject=s.100%", "subject=s.a;b"} {
		c.expect(400, "GET /v1/streams/S/messages?"+query, "")
	}
	c.expect(400, "GET /v1/streams/*/messages", "")
	c.expect(404, "GET /v1/streams/ABSENT/messages", "")
	c.expect(404, "GET /v1/streams/S/messages/1", "")
}

func TestLargeMessagesMakeShortPages(t *testing.T) {
	t.Parallel()
	r := start(t, listens, "")
	r.connect("").stream("S", "s")
	c, payload := r.as(""), strings.Repeat("x", 600_000)
	for range 3 {
		c.expect(200, "POST /v1/publish/s", payload)
	}
	whole, cut := get[list](c, "/v1/streams/S/messages"), get[list](c, "/v1/streams/S/messages?preview=2")
	equal(t, "a page of whole messages", fmt.Sprint(len(whole.Items), whole.Next, len(whole.Items[0].Data)), "2 3 600000")
	equal(t, "a page of previews", fmt.Sprint(len(cut.Items), cut.Next, len(cut.Items[0].Data), cut.Items[0].Size), "3 0 2 600000")
	equal(t, "one message", len(get[item](c, "/v1/streams/S/messages/3").Data), len(payload))
}

func TestListsPageAndMatch(t *testing.T) {
	t.Parallel()
	r := start(t, listens, "")
	js, c := r.connect(""), r.as("")
	for _, name := range []string{"C", "Ab", "B", "aa"} {
		js.stream(name, name+".>")
		js.consumer("C", jetstream.ConsumerConfig{Durable: name})
	}
	js.bucket("b")
	js.fill("C.z", "C.y", "C.y", "C.x", "$KV.b.k2", "$KV.b.k1", "$KV.b.other")
	for target, want := range map[string]string{
		"streams?limit=2": "Ab B C KV_b aa", "streams?limit=1&match=A": "Ab aa", "streams?kind=stream": "Ab B C aa", "streams?kind=kv": "KV_b",
		"streams?offset=99": "", "streams/C/consumers?limit=3": "Ab B C aa", "streams/C/subjects?limit=2": "C.x C.y C.z",
		"streams/C/subjects?match=y": "C.y", "streams/C/subjects?subject=*.z": "C.z", "kv/b?limit=1&match=k": "k1 k2",
	} {
		equal(t, target, c.names("/v1/"+target), want)
	}
	c.expect(400, "GET /v1/streams?kind=other", "")
	for _, target := range []string{"streams/X/consumers", "streams/C/consumers/X", "streams/X/subjects", "kv/X", "objects/X", "objects/X/a"} {
		c.expect(404, "GET /v1/"+target, "")
	}
}

// JetStream lists 1,024 names or 100,000 subjects at a time.
func TestListsGoOnBeyondAPageOfJetStream(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	var streams strings.Builder
	for i := range server.JSApiNamesLimit + 1 {
		fmt.Fprintf(&streams, "[[stream]]\nname = 'S%04d'\nsubjects = ['s%[1]d.>']\n", i)
	}
	r := start(t, listens+streams.String(), "")
	c := r.as("")
	wait.Until(t, timeout, "all streams are listed", func() bool { return len(c.all("/v1/streams?limit=1000", "offset")) == server.JSApiNamesLimit+1 })
	var subjects []string
	for i := range server.JSMaxSubjectDetails + 1 {
		subjects = append(subjects, fmt.Sprintf("s0.%06d", i))
	}
	r.connect("").fill(subjects...)
	equal(t, "a subject of each block", c.names("/v1/streams/S0000/subjects?match=00000&limit=10"), strings.Join(subjects[:10], " ")+" s0.100000")
}

func TestObjectsAreListedAndDownloaded(t *testing.T) {
	t.Parallel()
	r := start(t, listens+admin+user("viewer", "read_buckets = ['files']"), "")
	js, c := r.connect("admin"), r.as("viewer")
	store, err := js.CreateObjectStore(t.Context(), jetstream.ObjectStoreConfig{Bucket: "files"})
	must(t, err)
	large := bytes.Repeat([]byte("<script>\x00"), 100_000)
	infos := map[string]*jetstream.ObjectInfo{}
	for name, content := range map[string][]byte{"dir/ä \"page\".html": large, "empty": nil, "deleted": {1}, "broken": large} {
		infos[name], err = store.PutBytes(t.Context(), name, content)
		must(t, err)
	}
	_, err = store.AddLink(t.Context(), "link", infos["dir/ä \"page\".html"])
	must(t, err)
	must(t, store.Delete(t.Context(), "deleted"))
	equal(t, "the objects", c.names("/v1/objects/files?limit=2"), `broken dir/ä "page".html empty link`)
	for _, name := range []string{"link", url.PathEscape(`dir/ä "page".html`)} {
		got := c.expect(200, "GET /v1/objects/files/"+name, "")
		equal(t, "the content is right", got.body == string(large), true)
		isDownload(t, got)
	}
	equal(t, "an empty object", c.expect(200, "GET /v1/objects/files/empty", "").body, "")
	c.expect(404, "GET /v1/objects/files/deleted", "")

	// The chunks have the right size, and other content.
	stream, err := js.Stream(t.Context(), "OBJ_files")
	must(t, err)
	chunks := "$O.files.C." + infos["broken"].NUID
	must(t, stream.Purge(t.Context(), jetstream.WithPurgeSubject(chunks)))
	c.expect(409, "GET /v1/objects/files/broken", "")
	for range 2 {
		_, err = js.Publish(t.Context(), chunks, make([]byte, len(large)/2))
		must(t, err)
	}
	if _, err := c.try("GET /v1/objects/files/broken", ""); err == nil {
		t.Error("the download of a corrupt object looks complete")
	}
}

func TestSlowDownloadsDoNotStopOtherReads(t *testing.T) {
	t.Parallel()
	r := start(t, listens, "")
	store, err := r.connect("").CreateObjectStore(t.Context(), jetstream.ObjectStoreConfig{Bucket: "files"})
	must(t, err)
	_, err = store.PutBytes(t.Context(), "firmware", make([]byte, 8<<20))
	must(t, err)
	c := r.as("")
	for range 40 {
		unread, err := c.client.Get(c.base + "/v1/objects/files/firmware")
		must(t, err)
		defer unread.Body.Close()
		equal(t, "the status", unread.StatusCode, 200)
	}
	c.expect(200, "GET /v1/streams", "")
}

func TestAConsumerShowsItsBlockedKeys(t *testing.T) {
	t.Parallel()
	r := start(t, listens+admin+user("reader", "read = ['S']")+user("worker", "consume = ['S/w']"), "")
	js := r.connect("admin")
	js.stream("S", "s.*")
	consumer := js.consumer("S", jetstream.ConsumerConfig{Durable: "w", AckWait: time.Hour, Metadata: map[string]string{"holdfast.ordered_by": "subject:2"}})
	const keys = 60
	var subjects, want []string
	for i := range keys {
		subjects = append(subjects, fmt.Sprint("s.", i))
		want = append(want, fmt.Sprintf("{%d %d 1}", i, i+1))
	}
	js.fill(subjects...)
	slices.Reverse(subjects)
	js.fill(append(subjects, "s.free")...)
	take(t, consumer, keys+1)
	type blocked struct {
		Keys struct {
			Count  int
			Oldest []struct {
				Key          string
				Seq, Waiting int
			}
		} `json:"blocked_keys"`
	}
	const target = "/v1/streams/S/consumers/w"
	equal(t, "for a reader", fmt.Sprint(get[blocked](r.as("reader"), target).Keys), fmt.Sprintf("{%d %v}", keys, want[:50]))
	equal(t, "for a worker", fmt.Sprint(get[blocked](r.as("worker"), target).Keys.Oldest[1]), "{ 2 1}")
}

// take receives messages, and acknowledges none.
func take(t testing.TB, consumer jetstream.Consumer, count int) (messages []jetstream.Msg) {
	t.Helper()
	wait.Until(t, timeout, "all messages are received", func() bool { // a change of leader ends a pull
		batch, err := consumer.Fetch(count-len(messages), jetstream.FetchMaxWait(timeout))
		must(t, err)
		for m := range batch.Messages() {
			messages = append(messages, m)
		}
		return len(messages) == count
	})
	return messages
}

func TestLookingWritesNothing(t *testing.T) {
	t.Parallel()
	r := start(t, listens, "")
	js, c := r.connect(""), r.as("")
	js.create(jetstream.StreamConfig{Name: "Q", Subjects: []string{"q"}, Retention: jetstream.WorkQueuePolicy})
	js.consumer("Q", jetstream.ConsumerConfig{Durable: "w"})
	js.bucket("b")
	store, err := js.CreateObjectStore(t.Context(), jetstream.ObjectStoreConfig{Bucket: "o"})
	must(t, err)
	_, err = store.PutString(t.Context(), "a", "content")
	must(t, err)
	js.fill("q", "$KV.b.k")
	// A status that was built after the second of two others has everything that came before them.
	applied := func() uint64 {
		for range 2 {
			before := r.Status()
			wait.Until(t, timeout, "a new status", func() bool { return r.Status() != before })
		}
		return r.Status().Applied
	}
	before := applied()
	for _, target := range []string{
		"user", "findings", "streams", "streams?kind=dead_letters", "streams/Q", "streams/Q/subjects", "streams/Q/messages", "streams/Q/messages?order=newest", "streams/Q/messages/1",
		"streams/Q/consumers", "streams/Q/consumers/w", "kv/b", "kv/b/k", "history/b/k", "objects/o", "objects/o/a",
		"streams/Q/messages?since=2025-03-04T02:00Z", "streams/Q/messages?format=csv", "streams/Q/plot", "topics/streams?topic=q",
	} {
		c.expect(200, "GET /v1/"+target, "")
	}
	equal(t, "the last entry of the log", applied(), before)
}

func TestDeletedObjectsTakeNoPlaceOnAPage(t *testing.T) {
	t.Parallel()
	r := start(t, listens, "")
	js, c := r.connect(""), r.as("")
	store, err := js.CreateObjectStore(t.Context(), jetstream.ObjectStoreConfig{Bucket: "files"})
	must(t, err)
	for name := range strings.SplitSeq("a b c D e F G h i j K l m n", " ") { // only those in upper case stay
		_, err = store.PutString(t.Context(), strings.ToLower(name), "x")
		must(t, err)
		if name == strings.ToLower(name) {
			must(t, store.Delete(t.Context(), name))
		}
	}
	first := get[list](c, "/v1/objects/files?limit=2")
	last := get[list](c, fmt.Sprint("/v1/objects/files?limit=2&offset=", first.Next))
	equal(t, "the sizes of the pages, and the third", fmt.Sprint(len(first.Items), len(last.Items), last.Next), "2 2 0")
	equal(t, "the objects", c.names("/v1/objects/files?limit=3"), "d f g k")
}

func TestASearchIgnoresThePrefixOfABucketsStream(t *testing.T) {
	t.Parallel()
	r := start(t, listens, "")
	js, c := r.connect(""), r.as("")
	for _, name := range []string{"valves", "jobs", "files"} {
		js.bucket(name)
		_, err := js.CreateObjectStore(t.Context(), jetstream.ObjectStoreConfig{Bucket: name})
		must(t, err)
	}
	equal(t, "buckets", c.names("/v1/streams?kind=kv&match=v"), "KV_valves")
	equal(t, "object stores", c.names("/v1/streams?kind=objects&match=j"), "OBJ_jobs")
	equal(t, "a stream's name", c.names("/v1/streams?kind=kv&match=KV_j"), "KV_jobs")
}
