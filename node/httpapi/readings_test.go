package httpapi_test

import (
	"encoding/csv"
	"encoding/json"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"net/url"
	"runtime"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go/jetstream"

	"holdfast/internal/migrateapi"
)

var tuesday = time.Date(2025, 3, 4, 0, 0, 0, 0, time.UTC)

// migrate creates a stream with messages of the past. Only a migration can choose their times and headers.
func (c client) migrate(name string, count int, message func(i int) migrateapi.Message) {
	c.t.Helper()
	step := func(step string, body []byte) {
		reply, err := c.Conn().Request(migrateapi.Subject(step, name), body, timeout)
		must(c.t, err)
		var response migrateapi.Response
		must(c.t, json.Unmarshal(reply.Data, &response))
		if response.Error != nil {
			c.t.Fatal(step, response.Error)
		}
	}
	config := server.StreamConfig{Name: name, Subjects: []string{"r.>"}, Storage: server.FileStorage}
	stream, err := json.Marshal(migrateapi.StreamRequest{Config: config, Created: tuesday})
	must(c.t, err)
	step(migrateapi.Begin, stream)
	for done := 0; done < count; {
		body := migrateapi.AppendPrefix(nil, uint64(done), 0)
		for end := min(count, done+1000); done < end; done++ {
			m := message(done)
			m.Seq = uint64(done + 1)
			body = m.Append(body)
		}
		step(migrateapi.Store, body)
	}
	step(migrateapi.End, stream)
}

// sheet returns the rows of an export, without its titles.
func (c caller) sheet(target string) [][]string {
	c.t.Helper()
	rows, err := csv.NewReader(strings.NewReader(c.expect(200, "GET "+target+"&format=csv", "").body)).ReadAll()
	must(c.t, err)
	return rows[1:]
}

// The rule: a row is selected if a filter covers its subject, and the earlier of its two times is in the range.
func TestRangesSelectByTheTimeOfARow(t *testing.T) {
	t.Parallel()
	r := start(t, listens, "")
	js, c := r.connect(""), r.as("")
	random := rand.New(rand.NewPCG(3, 4))
	type row struct {
		seq         int
		subject     string
		at, arrival time.Time
	}
	const count, layout = 20_000, "2006-01-02T15:04:05.000Z"
	var rows []row
	js.migrate("R", count, func(i int) migrateapi.Message {
		arrival := tuesday.Add(time.Duration(i/2) * time.Second)
		subject := []string{"r.a.x", "r.b.x", "r.b.y", "r.gone"}[random.IntN(4)]
		if random.IntN(4000) == 0 {
			subject = "r.rare"
		}
		m := migrateapi.Message{Timestamp: arrival.UnixNano(), Subject: []byte(subject), Payload: fmt.Append(nil, i+1)}
		at := arrival
		if random.IntN(3) == 0 {
			claimed := arrival.Add(time.Duration(1000-random.IntN(9000)) * time.Second)
			m.Header = fmt.Appendf(nil, "NATS/1.0\r\nHoldfast-Time: %d\r\n\r\n", claimed.UnixMilli())
			at = slices.MinFunc([]time.Time{claimed, arrival}, time.Time.Compare)
		}
		if subject != "r.gone" {
			rows = append(rows, row{i + 1, subject, at, arrival})
		}
		return m
	})
	stream, err := js.Stream(t.Context(), "R")
	must(t, err)
	must(t, stream.Purge(t.Context(), jetstream.WithPurgeSubject("r.gone")))

	for round := range 30 {
		filters := [][]string{{">"}, {"r.a.x"}, {"r.*.x", "r.b.*"}, {"r.rare"}, {"r.none"}}[round%5]
		since := tuesday.Add(time.Duration(random.IntN(count/2+1000)-1000) * time.Second)
		until := since.Add(time.Duration(random.IntN(60)) * time.Second)
		if round == 0 || filters[0] == "r.rare" { // more than a page of the largest size, and long spans without a row
			since, until = tuesday.Add(time.Hour), tuesday.Add(85*time.Minute+time.Duration(round)*time.Hour)
		}
		query := url.Values{"subject": filters, "since": {since.Format(time.RFC3339)}, "until": {until.Format(time.RFC3339)}}
		target := "/v1/streams/R/messages?" + query.Encode()
		var want, inSheet []string
		for _, row := range rows {
			covers := func(filter string) bool { return server.SubjectMatchesFilter(row.subject, filter) }
			if slices.ContainsFunc(filters, covers) && !row.at.Before(since) && row.at.Before(until) {
				want = append(want, fmt.Sprint(row.seq))
				inSheet = append(inSheet, fmt.Sprint([]any{row.at.Format(layout), row.subject, "", "", row.seq, row.arrival.Format(layout), row.seq}))
			}
		}
		equal(t, "CSV of "+target, fmt.Sprint(c.sheet(target)), fmt.Sprint(inSheet))
		for _, order := range []string{"oldest", "newest"} {
			var got []string
			for _, m := range c.all(fmt.Sprintf("%s&order=%s&limit=%d", target, order, min(1000, len(want)/2+1)), "seq") {
				got = append(got, fmt.Sprint(m.Seq))
			}
			equal(t, order+" first of "+target, fmt.Sprint(got), fmt.Sprint(want))
			slices.Reverse(want)
		}
	}
}

func TestAnyMemberExportsWhatWasAcknowledged(t *testing.T) {
	t.Parallel()
	nodes := startThree(t)
	js, follower := nodes[0].connect(""), nodes[2].as("")
	queue := js.create(jetstream.StreamConfig{Name: "Q", Subjects: []string{"q"}, Retention: jetstream.WorkQueuePolicy})
	for i := range 20 {
		js.fill("q")
		equal(t, "rows", len(follower.sheet("/v1/streams/Q/messages?subject=q")), i+1)
	}
	equal(t, "messages after the exports", js.messages(queue), 20)
	tenth := get[item](follower, "/v1/streams/Q/messages/10").Time.Format(time.RFC3339Nano)
	equal(t, "rows until the tenth", len(follower.sheet("/v1/streams/Q/messages?until="+tenth)), 9)
	equal(t, "rows since the tenth", len(follower.sheet("/v1/streams/Q/messages?since="+tenth)), 11)
}

func TestReadingsNeedTheRightToRead(t *testing.T) {
	t.Parallel()
	r := start(t, listens+admin+user("reader", "read = ['R']")+user("sensor", "publish = ['r.>']"), "")
	r.connect("admin").migrate("R", 1, func(int) migrateapi.Message {
		return migrateapi.Message{
			Timestamp: tuesday.Add(time.Hour).UnixNano(), Subject: []byte("r.a"), Payload: []byte(`{"t":-18.5}`),
			Header: fmt.Appendf(nil, "NATS/1.0\r\nHoldfast-Sender: anna\r\nHoldfast-Sender-Client: probe\r\nHoldfast-Time: %d\r\n\r\n", tuesday.UnixMilli()),
		}
	})
	for target, want := range map[string]string{
		"streams/R/messages?format=csv&fields=t&decimal=comma": "\ufefftime;subject;sender;client;sequence;arrival;t\r\n" +
			"2025-03-04T00:00:00.000Z;r.a;anna;probe;1;2025-03-04T01:00:00.000Z;\"-18,5\"\r\n",
		"streams/R/messages?until=2025-03-04T00:01Z": `"time":"2025-03-04T01:00:00Z","origin_time":"2025-03-04T00:00:00Z","subject":"r.a","sender":"anna","client":"probe"`,
		"streams/R/plot?fields=t":                    `"min":-18.5,"max":-18.5`,
	} {
		contains(t, r.as("reader").expect(200, "GET /v1/"+target, "").body, want)
		r.as("sensor").expect(403, "GET /v1/"+target, "")
	}
	contains(t, r.as("reader").expect(200, "GET /v1/topics/streams?topic=r/a", "").body, `[{"stream":"R","subject":"r.a"}]`)
	contains(t, r.as("reader").expect(200, "GET /v1/topics/streams?topic=r/b", "").body, `[]`)
	contains(t, r.as("sensor").expect(200, "GET /v1/topics/streams?topic=r/a", "").body, `[]`)
}

func TestWrongSelectionsNameTheirRemedy(t *testing.T) {
	t.Parallel()
	r := start(t, listens, "")
	js, c := r.connect(""), r.as("")
	js.stream("R", "r.>")
	js.fill("r.a.t", "r.with/slash")
	for i := range 7 {
		c.expect(200, fmt.Sprint("POST /v1/publish/r.n.", i), "1")
	}
	for query, remedy := range map[string]string{
		"messages?subject=r/a/t": "write r.a.t", "messages?subject=r/%23&format=csv": `write r.\u003e`, "plot?subject=r/+/t": "write r.*.t",
		"subjects?subject=r/%2B/t": "write r.*.t", "messages?since=noon": "must be like", "messages?until=9999-12-31T00:00Z": "to 2261", "messages?until=2025-03-04T02:00": "must be like",
		"messages?since=2025-03-04T02:00Z&until=2025-03-04T01:00Z": "until is before since", "messages?format=xls": "json or csv",
		"messages?format=csv&limit=5": "takes subject, original, since, until, fields", "messages?fields=t": "unknown here",
		"messages?format=csv&decimal=,": "point or comma", "messages?format=csv&fields=a,,b": "empty name", "plot": "at most 6 lines",
		"plot?" + strings.Repeat("subject=a&", 17): "wildcards",
	} {
		contains(t, c.expect(400, "GET /v1/streams/R/"+query, "").body, remedy)
	}
	equal(t, "rows of a subject with a slash", len(c.sheet("/v1/streams/R/messages?subject=r.with/slash")), 1)
	equal(t, "its rows of another time", len(c.sheet("/v1/streams/R/messages?subject=r.with/slash&until=2020-01-01T00:00Z")), 0)
	c.expect(404, "GET /v1/streams/ABSENT/messages?format=csv", "")
}

func TestACutExportDoesNotLookComplete(t *testing.T) {
	t.Parallel()
	reader := user("reader", "read = ['R']")
	for reason, cut := range map[string]func(*rig, jetstream.Stream){
		"messages were removed": func(r *rig, s jetstream.Stream) { must(r.t, s.DeleteMsg(r.t.Context(), 60)) },
		"deleted or replaced":   func(r *rig, _ jetstream.Stream) { must(r.t, r.connect("admin").DeleteStream(r.t.Context(), "R")) },
		// The NATS server and the front end follow a reload one after the other, so either may be the first to refuse.
		"may not": func(r *rig, _ jetstream.Stream) { r.reload(listens+admin+user("reader", "read = ['OTHER']"), "") },
	} {
		t.Run(reason, func(t *testing.T) {
			r := start(t, listens+admin+reader, "")
			stream := r.connect("admin").stream("R", "r")
			for range 60 { // more than the sockets hold, so that the export waits for its caller
				r.as("admin").expect(200, "POST /v1/publish/r", strings.Repeat("x", 300_000))
			}
			c := r.as("reader")
			request, err := http.NewRequest(http.MethodGet, c.base+"/v1/streams/R/messages?format=csv", nil)
			must(t, err)
			request.SetBasicAuth(c.user, c.password)
			response, err := c.client.Do(request)
			must(t, err)
			defer response.Body.Close()
			cut(r, stream)
			body, err := io.ReadAll(response.Body)
			equal(t, "the error of the download", err, io.ErrUnexpectedEOF)
			_, lastLine, _ := strings.Cut(string(body), "INCOMPLETE: ")
			contains(t, lastLine, reason)
		})
	}
}

// BenchmarkExport reads 130,000 rows of one subject among 4 million. The processor time includes that of the client.
func BenchmarkExport(b *testing.B) {
	const subjects, rows = 31, 130_000
	r := start(b, listens, "")
	r.connect("").migrate("R", subjects*rows, func(i int) migrateapi.Message {
		return migrateapi.Message{
			Timestamp: tuesday.Add(time.Duration(i/subjects) * time.Minute).UnixNano(),
			Subject:   fmt.Appendf(nil, "r.freezer%d.state", i%subjects), Payload: fmt.Appendf(nil, `{"celsius":-18.%d,"door":"shut"}`, i%10),
		}
	})
	processorTime := func() time.Duration {
		var usage syscall.Rusage
		must(b, syscall.Getrusage(syscall.RUSAGE_SELF, &usage))
		return time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
	}
	c := r.as("")
	for _, each := range [][2]string{
		{"payload", "messages?format=csv&subject=r.freezer7.state"},
		{"fields", "messages?format=csv&subject=*.freezer7.*&fields=celsius,door"},
		{"plot", "plot?subject=r.freezer7.state&fields=celsius"},
		{"two hours", "messages?format=csv&subject=r.freezer7.state&since=2025-03-04T02:00Z&until=2025-03-04T04:00Z"},
	} {
		b.Run(each[0], func(b *testing.B) {
			before := processorTime()
			for b.Loop() {
				c.expect(200, "GET /v1/streams/R/"+each[1], "")
			}
			b.ReportMetric((processorTime()-before).Seconds()/float64(b.N), "cpu-s/op")
		})
	}
	b.Run("memory", func(b *testing.B) { // the most that the live heap grows during an export
		before, most := liveHeap(), uint64(0)
		for b.Loop() {
			response, err := c.client.Get(c.base + "/v1/streams/R/messages?format=csv&subject=r.freezer7.state")
			must(b, err)
			for err == nil {
				most = max(most, liveHeap())
				_, err = io.CopyN(io.Discard, response.Body, 1<<20)
			}
			equal(b, "the end of the file", err, io.EOF)
			must(b, response.Body.Close())
		}
		b.ReportMetric(float64(most-min(most, before, liveHeap()))/(1<<20), "heap-MiB")
	})
}

// liveHeap repeats the collection until the export waits for its caller, because a collection keeps all that is
// allocated while it runs.
func liveHeap() uint64 {
	for {
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		runtime.GC()
		runtime.ReadMemStats(&after)
		if after.TotalAlloc-before.TotalAlloc < 256<<10 {
			return after.HeapAlloc
		}
	}
}
