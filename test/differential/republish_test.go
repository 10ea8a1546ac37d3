package differential

import (
	"strings"
	"testing"

	"holdfast/test/tier"
)

// TestRepublish stores messages that are sent out again, changed or not, and
// listens to them. Another stream stores what is sent out.
func TestRepublish(t *testing.T) {
	tier.Long(t)
	for name, c := range map[string]struct {
		change object
		count  int // of eight messages
	}{
		"all":     {object{"republish": object{"src": ">", "dest": "out.all.>"}}, 8},
		"some":    {object{"republish": object{"src": "TestRepublish_some.a.*", "dest": "out.some.{{wildcard(1)}}"}}, 6},
		"headers": {object{"republish": object{"src": ">", "dest": "out.headers.>", "headers_only": true}}, 8},
		"changed": {object{
			"subject_transform": object{"src": "TestRepublish_changed.a.*", "dest": "TestRepublish_changed.b.{{wildcard(1)}}"},
			"republish":         object{"src": ">", "dest": "out.changed.>"},
		}, 8},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			compare(t, func(s *session) {
				// First, so that every nats-server knows of it when it sends a message out.
				other := s.name + "_TO"
				s.api("STREAM.CREATE."+other, s.stream(object{"name": other, "subjects": []string{"out." + name + ".>"}}))
				s.create(c.change)
				out := s.listen("out." + name + ".>")
				for _, subject := range []string{".a.1", ".a.2", ".c", ".a.1"} {
					s.ask(s.name+subject, "payload")
					s.ask(s.name+subject, "with headers", "Own: x")
				}
				out.hear(c.count)
				s.ask(s.name+".a.1", "marker")
				out.hear(1)
				s.until("STREAM.MSG.GET."+other, object{"seq": c.count}, func(a *answer) bool { return a.text("message.seq") != "" })
				s.api("STREAM.INFO."+s.name, object{"subjects_filter": ">"})
				s.delete()
				s.api("STREAM.DELETE."+other, nil)
			})
		})
	}
}

// TestRepublishOfTheLargest stores a message that is about as large as a client may
// send. What is sent out, and stored by another stream, is larger by its headers.
func TestRepublishOfTheLargest(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	compare(t, func(s *session) {
		other := s.name + "_TO"
		s.api("STREAM.CREATE."+other, s.stream(object{"name": other, "subjects": []string{"out.largest.>"}}))
		s.create(object{"republish": object{"src": ">", "dest": "out.largest.>"}})
		out := s.listen("out.largest.>")
		s.ask(s.name+".a", strings.Repeat("x", 1<<20-76))
		out.hear(1)
		s.until("STREAM.MSG.GET."+other, object{"seq": 1}, func(a *answer) bool { return a.text("message.seq") != "" })
		s.delete()
		s.api("STREAM.DELETE."+other, nil)
	})
}

func TestRepublishOfAConditionalPublish(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	compare(t, func(s *session) {
		s.create(object{"republish": object{"src": ">", "dest": "out.conditional.>"}})
		out := s.listen("out.conditional.>")
		s.ask(s.name+".a", "payload", "Nats-Expected-Stream: "+s.name, "Own: x")
		s.known("Headers for the first stream", "header Nats-Expected-Stream 0")
		out.hear(1)
		s.delete()
	})
}
