package differential

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"holdfast/test/tier"
)

// publishes are the headers of one publish each, tried one after the other on
// streams of several kinds.
var publishes = [][]string{
	nil,
	{"Nats-Msg-Id: a"}, {"Nats-Msg-Id: a"}, {"Nats-Msg-Id: "}, {"Nats-Msg-Id: b", "Nats-Msg-Id: c"},
	{"Nats-Expected-Stream: other"}, {"Nats-Expected-Stream: "},
	{"Nats-Expected-Last-Sequence: 3"}, {"Nats-Expected-Last-Sequence: 77"}, {"Nats-Expected-Last-Sequence: x"}, {"Nats-Expected-Last-Sequence: -1"},
	{"Nats-Expected-Last-Sequence: "},
	{"Nats-Expected-Last-Subject-Sequence: 0"}, {"Nats-Expected-Last-Subject-Sequence: x"}, {"Nats-Expected-Last-Subject-Sequence: 4"},
	{"Nats-Expected-Last-Subject-Sequence-Subject: *.a"},
	{"Nats-Expected-Last-Subject-Sequence: 4", "Nats-Expected-Last-Subject-Sequence-Subject: a..b"},
	{"Nats-Expected-Last-Subject-Sequence: 0", "Nats-Expected-Last-Subject-Sequence-Subject: nobody"},
	{"Nats-TTL: 100s"}, {"Nats-TTL: 100"}, {"Nats-TTL: 0"}, {"Nats-TTL: 999ms"}, {"Nats-TTL: never"}, {"Nats-TTL: -1"}, {"Nats-TTL: x"},
	{"Nats-TTL: "}, {"Nats-TTL: 1h30m"}, {"Nats-TTL: -1s"}, {"Nats-TTL: 0s"}, {"Nats-TTL: NEVER"},
	{"Nats-Rollup: sub"}, {"Nats-Rollup: all"}, {"Nats-Rollup: ALL"}, {"Nats-Rollup: some"}, {"Nats-Rollup: "},
	{"Nats-Incr: 1"}, {"Nats-Incr: -5"}, {"Nats-Incr: x"}, {"Nats-Incr: 0"}, {"Nats-Incr: +3"}, {"Nats-Incr: "}, {"Nats-Incr: 123456789012345678901234567890"},
	{"Nats-Incr: 1.5"}, {"Nats-Incr: 1", "Nats-TTL: 5s"}, {"Nats-Incr: 1", "Nats-Rollup: sub"}, {"Nats-Incr: 1", "Nats-Expected-Last-Sequence: 0"},
	{"Nats-Incr: 1", "Nats-Expected-Last-Subject-Sequence: 0"}, {"Nats-Incr: 1", "Nats-Msg-Id: i1"}, {"Nats-Incr: 1", "Nats-Msg-Id: i1"},
	{"Nats-Schedule: @at 2099-01-01T00:00:00Z"}, {"Nats-Schedule: @at 2099-01-01T00:00:00Z", "Nats-Schedule-Target: NAME.target"},
	{"Nats-Schedule: @every 1h", "Nats-Schedule-Target: NAME.target"}, {"Nats-Schedule: nonsense", "Nats-Schedule-Target: NAME.target"},
	{"Nats-Schedule: @every 1h", "Nats-Schedule-Target: NAME.*"}, {"Nats-Schedule: @every 1h", "Nats-Schedule-Target: elsewhere"},
	{"Nats-Schedule: @every 1h", "Nats-Schedule-Target: NAME.a"},
	{"Nats-Schedule: @every 1h", "Nats-Schedule-Target: NAME.target", "Nats-Schedule-TTL: 5s"},
	{"Nats-Schedule: @every 1h", "Nats-Schedule-Target: NAME.target", "Nats-Schedule-TTL: x"},
	{"Nats-Schedule: @every 1h", "Nats-Schedule-Target: NAME.target", "Nats-Schedule-Source: NAME.source"},
	{"Nats-Schedule: @every 1h", "Nats-Schedule-Target: NAME.target", "Nats-Schedule-Source: NAME.*"},
	{"Nats-Schedule: @every 1h", "Nats-Schedule-Target: NAME.target", "Nats-Schedule-Source: NAME.target"},
	{"Nats-Schedule: @every 1ms", "Nats-Schedule-Target: NAME.target"},
	{"Nats-Schedule: 0 0 1 1 1 *", "Nats-Schedule-Target: NAME.target"}, {"Nats-Schedule: 0 0 1 1 1", "Nats-Schedule-Target: NAME.target"},
	{"Nats-Schedule: 0 0 1 1 1 *", "Nats-Schedule-Target: NAME.target", "Nats-Schedule-Time-Zone: Europe/Berlin"},
	{"Nats-Schedule: 0 0 1 1 1 *", "Nats-Schedule-Target: NAME.target", "Nats-Schedule-Time-Zone: Nowhere/Never"},
	{"Nats-Schedule: @yearly", "Nats-Schedule-Target: NAME.target"},
	{"Nats-Schedule: @every 1h", "Nats-Schedule-Target: NAME.target", "Nats-Rollup: all"},
	{"Nats-Schedule: @every 1h", "Nats-Schedule-Target: NAME.target", "Nats-Rollup: sub"},
	{"Nats-Schedule-Next: purge"}, {"Nats-Scheduler: NAME.a"}, {"Nats-Schedule-Next: 2099-01-01T00:00:00Z", "Nats-Scheduler: NAME.a"},
	{"Nats-Schedule-Target: NAME.target"},
	{"Nats-Batch-Id: b1"}, {"Nats-Batch-Id: b1", "Nats-Batch-Sequence: 0"}, {"Nats-Batch-Id: b2", "Nats-Batch-Sequence: 2"},
	{"Nats-Batch-Id: b3", "Nats-Batch-Sequence: 1", "Nats-Batch-Commit: 1"}, {"Nats-Batch-Id: b4", "Nats-Batch-Sequence: 1", "Nats-Batch-Commit: 2"},
	{"Nats-Batch-Id: b5", "Nats-Batch-Sequence: 1", "Nats-Batch-Commit: eob"}, {"Nats-Batch-Commit: 1"},
	{"Nats-Stream-Source: x 1 > > y"},
	{"Nats-Required-Api-Level: 1"}, {"Nats-Required-Api-Level: 99"}, {"Nats-Required-Api-Level: x"},
	{"Nats-Marker-Reason: MaxAge"},
	{"nats-msg-id: lower"}, {"Other: x", "Nats-Msg-Id: d"},
}

// publishStreams are the kinds of streams that the publishes are tried on.
var publishStreams = map[string]object{
	"plain":        {},
	"alone":        {"num_replicas": 1, "allow_msg_ttl": true},
	"ttl":          {"allow_msg_ttl": true},
	"markers":      {"subject_delete_marker_ttl": 1000 * second},
	"rollup":       {"allow_rollup_hdrs": true},
	"rollupdenied": {"deny_purge": true},
	"small":        {"max_msg_size": 40},
	"few":          {"max_msgs": 2, "discard": "new"},
	"fewbytes":     {"max_bytes": 300, "discard": "new"},
	"fewper":       {"max_msgs_per_subject": 1, "discard": "new", "discard_new_per_subject": true},
	"interest":     {"retention": "interest"},
	"memory":       {"storage": "memory"},
	"nowindow":     {"duplicate_window": 0},
	"schedules":    {"allow_msg_schedules": true},
	"schedulesttl": {"allow_msg_schedules": true, "allow_msg_ttl": true, "storage": "memory"},
	"counter":      {"allow_msg_counter": true},
	"counterempty": {"allow_msg_counter": true, "allow_rollup_hdrs": true, "max_msg_size": 120},
}

// TestPublish publishes with all kinds of headers.
func TestPublish(t *testing.T) {
	tier.Long(t)
	for name, change := range publishStreams {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			compare(t, func(s *session) {
				s.create(change)
				body := "7 bytes"
				if name == "counterempty" {
					body = "" // what an increment has to be
				}
				for _, lines := range publishes {
					headers := make([]string, len(lines))
					for i, line := range lines {
						headers[i] = strings.ReplaceAll(line, "NAME", s.name)
					}
					s.ask(s.name+".a", body, headers...)
					s.api("STREAM.MSG.GET."+s.name, object{"last_by_subj": s.name + ".a"})
				}
				s.ask(s.name+".b", nil, "Nats-Incr: 1")
				s.api("STREAM.INFO."+s.name, object{"subjects_filter": ">", "deleted_details": true})
				s.delete()
			})
		})
	}
}

// TestPublishWithTwoFaults publishes a message a second time, with the sequence that was
// the last one before the first, and one with a wrong header that is not allowed either.
func TestPublishWithTwoFaults(t *testing.T) {
	tier.Long(t)
	for _, replicas := range []int{1, nodes} {
		t.Run(fmt.Sprint(replicas), func(t *testing.T) {
			t.Parallel()
			compare(t, func(s *session) {
				s.create(object{"num_replicas": replicas})
				if replicas == 1 {
					s.known("Publishes to a stream with one replica", ".error", ".error.err_code", ".error.description", ".seq", ".duplicate")
				}
				for range 2 {
					s.ask(s.name+".a", "x", "Nats-Msg-Id: a", "Nats-Expected-Last-Sequence: 0")
				}
				s.ask(s.name+".a", "x", "Nats-TTL: x")
				s.delete()
			})
		})
	}
}

const fullStream = "A full stream with several replicas"

// TestAFullBucketTakesReplacements sends what Put, Delete and Purge of a bucket send.
func TestAFullBucketTakesReplacements(t *testing.T) {
	tier.Long(t)
	for _, replicas := range []int{1, nodes} {
		t.Run(fmt.Sprint(replicas), func(t *testing.T) {
			t.Parallel()
			compare(t, func(s *session) {
				s.create(object{"num_replicas": replicas, "discard": "new", "max_bytes": 1800, "max_msgs_per_subject": 1, "allow_rollup_hdrs": true})
				value := strings.Repeat("x", 500)
				for _, key := range []string{".a", ".b", ".c", ".d"} {
					s.ask(s.name+key, value)
				}
				s.ask(s.name+".a", value+value)
				if replicas > 1 {
					s.known(fullStream, ".error", ".seq")
				}
				s.ask(s.name+".a", value[:400])
				s.ask(s.name+".b", nil, "KV-Operation: DEL")
				s.ask(s.name+".c", nil, "KV-Operation: PURGE", "Nats-Rollup: sub")
				s.delete()
			})
		})
	}
}

// TestPublishWhatNobodyWants publishes what no consumer wants to a full stream.
func TestPublishWhatNobodyWants(t *testing.T) {
	tier.Long(t)
	for _, replicas := range []int{1, nodes} {
		t.Run(fmt.Sprint(replicas), func(t *testing.T) {
			t.Parallel()
			compare(t, func(s *session) {
				s.create(object{"num_replicas": replicas, "retention": "interest", "discard": "new", "max_msgs": 1})
				s.api("CONSUMER.CREATE."+s.name+".C", object{"stream_name": s.name, "config": object{"name": "C", "durable_name": "C", "filter_subject": s.name + ".a", "ack_policy": "explicit"}})
				if replicas > 1 {
					s.known(fullStream, ".error", ".seq", ".state.last_seq", ".state.num_deleted")
				}
				for _, subject := range []string{".a", ".b", ".a", ".b"} {
					s.ask(s.name+subject, "x")
				}
				s.info()
				s.delete()
			})
		})
	}
}

// TestMessageDelete deletes and purges messages in all ways.
func TestMessageDelete(t *testing.T) {
	tier.Long(t)
	for name, change := range map[string]object{
		"plain": {}, "sealed": {}, "denydelete": {"deny_delete": true}, "denypurge": {"deny_purge": true}, "memory": {"storage": "memory"}, "first": {"first_seq": 50},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			compare(t, func(s *session) {
				s.create(change)
				for i := range 12 {
					s.ask(fmt.Sprintf("%s.%d", s.name, i%3), "x")
				}
				if name == "sealed" {
					s.update(object{"sealed": true})
				}
				for _, body := range []any{nil, `{}`, `{"seq":0}`, `{"seq":2}`, `{"seq":2}`, `{"seq":3,"no_erase":true}`, `{"seq":99}`, `{"seq":"x"}`, `{"bad":1}`, `x`, `{"seq":52}`} {
					s.api("STREAM.MSG.DELETE."+s.name, body)
				}
				s.api("STREAM.MSG.DELETE.Nobody", `{"seq":1}`)
				for _, body := range []any{
					`{"filter":"` + s.name + `.0","keep":1}`, `{"seq":5}`, `{"seq":5,"keep":1}`, `{"filter":"` + s.name + `.1","seq":9}`, `{"keep":2}`, `x`, `{"bad":1}`,
					`{"filter":"bad..subject"}`, `{"seq":1000}`, nil,
				} {
					s.api("STREAM.PURGE."+s.name, body)
					s.api("STREAM.INFO."+s.name, object{"subjects_filter": ">", "deleted_details": true})
				}
				s.api("STREAM.PURGE.Nobody", nil)
				s.ask(s.name+".9", "after")
				s.info()
				s.delete()
			})
		})
	}
}

// TestTracedMessages stores messages that are traced. What is stored says so no more,
// or each delivery would be traced as well.
func TestTracedMessages(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	compare(t, func(s *session) {
		s.create()
		for i, to := range []string{"traces." + s.name, "no subject", "a.*", "trace disabled", ""} {
			s.ask(s.name+".a", "payload", "Before: x", "Nats-Trace-Dest: "+to, "Nats-Msg-Id: "+fmt.Sprint(i))
			stored := s.request("$JS.API.STREAM.MSG.GET."+s.name, s.encode(object{"last_by_subj": s.name + ".a"}), nil)
			// A server on the way to the leader adds where it was.
			s.note("stored of "+to, withoutLine(headerLines(stored.text("message.hdrs")), "Nats-Trace-Hop"))
		}
		s.delete()
	})
}

// withoutLine leaves out a line of what headerLines returns.
func withoutLine(lines, name string) string {
	return strings.Join(slices.DeleteFunc(strings.Split(lines, " | "), func(line string) bool { return strings.HasPrefix(line, name+":") }), " | ")
}
