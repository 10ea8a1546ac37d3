package jetstream

import (
	"encoding/binary"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/node/jetstream/internal/wire"
)

// Pieces of what clients send. In all of them # is replaced by a number, most of which are
// beside a bound, and @ by another piece.
var (
	fuzzNumbers = []string{
		"0", "1", "2", "3", "-1", "65536", "2147483648", "4294967296", "1000000000", "100000000", "1700000000000000000", "2305843009213693952",
		"2305843009213693953", "4611686018427387904", "8000000000000000001", "9223372036854775807", "9223372036854775808", "18446744073709551615", "-9223372036854775808",
	}
	fuzzSubjects = []string{
		"x.a", "x.-", "x.b", "c.a", "c.*", "s.a", "o.a", "",
		"$JS.ACK.S.c.#.#.#.#.0", "$JS.ACK.S.c.1.1.1.1767323045000000000.0", "$JS.API.CONSUMER.MSG.NEXT.S.c",
		"$JS.API.STREAM.CREATE.N", "$JS.API.STREAM.UPDATE.S", "$JS.API.STREAM.PURGE.S", "$JS.API.STREAM.MSG.DELETE.S", "$JS.API.STREAM.DELETE.N",
		"$JS.API.CONSUMER.CREATE.S.c", "$JS.API.CONSUMER.CREATE.S.d", "$JS.API.CONSUMER.PAUSE.S.c", "$JS.API.CONSUMER.RESET.S.c", "$JS.API.STREAM.RESTORE.R",
	}
	fuzzReplies  = []string{"r", "r", "r.id.#.fail.#.#.$FI", "r.id.10.ok.#.0.$FI", "r.id.10.fail.2.1.$FI", ""}
	fuzzPayloads = []string{
		"", "#", "+ACK", "-NAK", "-NAK 700000h", `-NAK {"delay":#}`, "+WPI", "+NXT #", "+TERM", `{"batch":#,"max_bytes":#}`, `{"seq":#}`, `{"keep":#,"filter":"x.a"}`, `{"seq":#,"filter":"@"}`,
		`{"pause_until":"9999-12-31T23:59:59-10:00"}`, `{"pause_until":"0000-01-01T00:00:00+10:00"}`, `{"pause_until":"2300-01-01T00:00:00Z"}`,
		`{"name":"N","subjects":["n.*"],"storage":"file","max_age":#,"duplicate_window":#,"first_seq":#,"max_msgs":#}`,
		`{"name":"N","subjects":["n.@"],"storage":"memory","metadata":{"@":"@"},"subject_transform":{"src":"n.*","dest":"{{split(1,-)}}"}}`,
		`{"name":"N","storage":"file","mirror":{"name":"S","opt_start_seq":#,"opt_start_time":"9999-12-31T23:59:59-10:00"}}`,
		`{"name":"S","subjects":["x.*"],"storage":"file","allow_msg_ttl":true,"max_age":#,"max_msgs_per_subject":#,"max_bytes":#}`,
		`{"stream_name":"S","config":{"durable_name":"d","ack_policy":"explicit","ack_wait":#,"max_deliver":#,"backoff":[#,#],"max_ack_pending":#}}`,
		`{"stream_name":"S","config":{"durable_name":"c","ack_policy":"explicit","deliver_policy":"by_start_sequence","opt_start_seq":#}}`,
		`{"stream_name":"S","config":{"durable_name":"d","ack_policy":"all","deliver_policy":"by_start_time","opt_start_time":"0000-01-01T00:00:00+10:00","pause_until":"9999-12-31T23:59:59-10:00"}}`,
		`{"config":{"name":"R","storage":"file"},"state":{"first_seq":#,"last_seq":#}}`, "\xff\xfe", "@",
	}
	fuzzHeaders = []string{
		"", "Nats-Msg-Id: @", "Nats-TTL: #", "Nats-TTL: 1s", "Nats-Rollup: sub", "Nats-Rollup: all", "Nats-Incr: #", "Nats-Incr: +1", "Nats-Expected-Last-Sequence: #",
		"Nats-Batch-Id: b\r\nNats-Batch-Sequence: 1", "Nats-Batch-Id: b\r\nNats-Batch-Sequence: 1\r\nNats-Batch-Commit: 1", "Nats-Batch-Id: b\r\nNats-Batch-Sequence: 2\r\nNats-Batch-Commit: eob",
		"Nats-Schedule: @every #s\r\nNats-Schedule-Target: s.b", "Nats-Schedule: @at 9999-12-31T23:59:59-10:00\r\nNats-Schedule-Target: s.b", "Nats-Schedule: @at 2026-01-02T03:04:06Z\r\nNats-Schedule-Target: s.b",
		"Nats-Scheduler: s.a\r\nNats-Schedule-Next: purge", "Nats-Marker-Reason: MaxAge", "@: @", "\xff",
	}
)

// drawn are the bytes that a fuzzer makes, from which messages are drawn.
type drawn struct{ rest []byte }

func (d *drawn) next() int {
	if len(d.rest) == 0 {
		return 0
	}
	b := d.rest[0]
	d.rest = d.rest[1:]
	return int(b)
}

func (d *drawn) from(pieces []string) string {
	text := pieces[d.next()%len(pieces)]
	for strings.Contains(text, "#") {
		text = strings.Replace(text, "#", fuzzNumbers[d.next()%len(fuzzNumbers)], 1)
	}
	for strings.Contains(text, "@") {
		size := min(d.next()%8, len(d.rest))
		text = strings.Replace(text, "@", strings.ReplaceAll(string(d.rest[:size]), "@", ""), 1)
		d.rest = d.rest[size:]
	}
	return text
}

// FuzzDoor sends the door what clients might. Everything that it puts into the log can be
// applied, written down and read back.
func FuzzDoor(f *testing.F) {
	for seed := range uint64(200) {
		random, program := rand.NewChaCha8([32]byte(binary.LittleEndian.AppendUint64(make([]byte, 24), seed))), make([]byte, 400)
		_, _ = random.Read(program)
		f.Add(program)
	}
	f.Fuzz(func(t *testing.T, program []byte) {
		f := newFixture(t)
		f.createStream(server.StreamConfig{
			Name: "S", Subjects: []string{"x.*"}, AllowAtomicPublish: true, AllowBatchPublish: true, AllowMsgTTL: true, AllowRollup: true,
			SubjectTransform: &server.SubjectTransformConfig{Source: "x.*", Destination: "{{split(1,-)}}"},
		})
		f.createStream(server.StreamConfig{Name: "C", Subjects: []string{"c.*"}, AllowMsgCounter: true, AllowAtomicPublish: true, AllowBatchPublish: true})
		f.createStream(server.StreamConfig{Name: "P", Subjects: []string{"s.*"}, AllowMsgSchedules: true, AllowMsgTTL: true, SubjectDeleteMarkerTTL: time.Second})
		f.createStream(server.StreamConfig{Name: "O", Subjects: []string{"o.*"}, Sources: []*server.StreamSource{{
			Name: "S", SubjectTransforms: []server.SubjectTransformConfig{{Source: "*", Destination: "{{split(1,a)}}"}},
		}}})
		f.createConsumer("S", server.ConsumerConfig{Durable: "c", AckPolicy: server.AckExplicit})
		f.publish("x.a", "")
		f.pull("S", "c", "1")
		for d := (&drawn{program}); len(d.rest) > 0; {
			header := d.from(fuzzHeaders)
			if header != "" {
				header = wire.HeaderLine + header + "\r\n\r\n"
			}
			f.send(d.from(fuzzSubjects), d.from(fuzzReplies), header, d.from(fuzzPayloads))
			if d.next()%4 == 0 {
				f.wait(100 * time.Millisecond)
			}
		}
		f.wait(3 * time.Second)
		f.checkpoint()
	})
}
