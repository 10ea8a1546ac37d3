package httpapi_test

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
)

func TestPagesOfSubjectsArePartsOfTheSortedList(t *testing.T) {
	t.Parallel()
	r := start(t, listens, "")
	js, c := r.connect(""), r.as("")
	stream := js.stream("S", "s.>")
	random := rand.New(rand.NewPCG(1, 142))
	var stored []string
	for range 20 {
		added := make([]string, random.IntN(100))
		for i := range added {
			added[i] = fmt.Sprintf("s.%c.%d", "abAB"[random.IntN(4)], random.IntN(500))
		}
		js.fill(added...)
		purged := fmt.Sprint(".", random.IntN(500))
		must(t, stream.Purge(t.Context(), jetstream.WithPurgeSubject("s.*"+purged)))
		stored = slices.DeleteFunc(append(stored, added...), func(s string) bool { return strings.HasSuffix(s, purged) })
		slices.Sort(stored)
		stored = slices.Compact(stored)

		match := []string{"", "a.", "7", "none"}[random.IntN(4)]
		want := slices.DeleteFunc(slices.Clone(stored), func(s string) bool { return !strings.Contains(strings.ToLower(s), match) })
		target := fmt.Sprintf("/v1/streams/S/subjects?match=%s&limit=%d", match, 10+random.IntN(100))
		equal(t, target, c.names(target), strings.Join(want, " "))
	}
	contains(t, c.expect(200, "GET /v1/streams/S/subjects?offset=5000", "").body, `{"items":[]}`)
}

func TestAWorkerSeesItsStreamButNotTheSubjects(t *testing.T) {
	t.Parallel()
	r := start(t, listens+admin+user("worker", "consume = ['S/worker']"), "")
	js := r.connect("admin")
	js.stream("S", "s.>")
	js.fill("s.secret")
	r.as("worker").expect(200, "GET /v1/streams/S", "")
	r.as("worker").expect(403, "GET /v1/streams/S/subjects", "")
}

func TestAnAccountListsTheSubjectsOfAnImportedAPI(t *testing.T) {
	t.Parallel()
	r := start(t, listens, `accounts {
		OWNER { jetstream: enabled, users: [{user: owner, password: p}], exports: [{service: "$JS.API.STREAM.INFO.S"}] }
		GUEST {
			users: [{user: guest, password: p}], mappings: {"$JS.API.STREAM.INFO.S": "owner.info"}
			imports: [{service: {account: OWNER, subject: "$JS.API.STREAM.INFO.S"}, to: "owner.info"}]
		}
	}`)
	js := r.connect("owner")
	js.stream("S", "s.>")
	js.fill("s.c", "s.a", "s.b")
	equal(t, "the subjects", r.as("guest").names("/v1/streams/S/subjects?limit=2"), "s.a s.b s.c")
}

// The jetstream package is the model.
func TestAGetFindsWhatAClientOfTheBucketFinds(t *testing.T) {
	t.Parallel()
	r := start(t, listens, "")
	js, c := r.connect(""), r.as("")
	bucket := js.bucket("b")
	headers := []nats.Header{
		nil, nil, {"KV-Operation": {"DEL"}}, {"KV-Operation": {"PURGE"}}, {"KV-Operation": {"PUT"}},
		{jetstream.MarkerReasonHeader: {"MaxAge"}}, {jetstream.MarkerReasonHeader: {"Other"}},
	}
	random := rand.New(rand.NewPCG(2, 142))
	key := func() string { return []string{"a", "a.b", "c=d"}[random.IntN(3)] }
	for i := range uint64(60) {
		_, err := js.PublishMsg(t.Context(), &nats.Msg{Subject: "$KV.b." + key(), Header: headers[random.IntN(len(headers))], Data: fmt.Append(nil, i)})
		must(t, err)
		for _, revision := range []uint64{0, i + 2 - min(i+1, random.Uint64N(4))} {
			name := key()
			line := "GET /v1/kv/b/" + name
			if revision > 0 {
				line += fmt.Sprint("?revision=", revision)
			}
			entry, err := bucket.GetRevision(t.Context(), name, revision)
			if errors.Is(err, jetstream.ErrKeyNotFound) {
				c.expect(404, line, "")
				continue
			}
			must(t, err)
			equal(t, line, c.expect(200, line, "").body, string(entry.Value()))
		}
	}
}

func BenchmarkKeys(b *testing.B) {
	for _, keys := range []int{20_000, 200_000} {
		r := start(b, listens, "")
		js := r.connect("")
		js.bucket("b")
		subjects := make([]string, keys)
		for i := range subjects {
			subjects[i] = fmt.Sprintf("$KV.b.g%d.k%d", i/10, i%10)
		}
		for part := range slices.Chunk(subjects, 2000) {
			js.fill(part...)
		}
		for _, request := range []struct{ name, line string }{
			{"first page", "GET /v1/kv/b"},
			{"last page", fmt.Sprint("GET /v1/kv/b?offset=", keys-50)},
			{"page with a match", "GET /v1/kv/b?match=7.k"},
			{"get", "GET /v1/kv/b/g1.k1"},
			{"put", "PUT /v1/kv/b/g1.k1"},
		} {
			b.Run(fmt.Sprintf("%s/keys=%d", request.name, keys), func(b *testing.B) {
				c := r.as("")
				c.t = b
				for b.Loop() {
					c.expect(200, request.line, "")
				}
			})
		}
	}
}
