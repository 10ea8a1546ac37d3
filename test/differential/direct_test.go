package differential

import (
	"fmt"
	"testing"
	"time"

	"holdfast/test/tier"
)

// TestDirectGets reads messages in all ways that direct reads have.
func TestDirectGets(t *testing.T) {
	earliest, latest := time.Unix(0, 0).UTC(), time.Unix(1<<33, 0).UTC()
	for name, change := range map[string]object{"file": {}, "memory": {"storage": "memory"}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			compare(t, func(s *session) {
				s.create(change, object{"allow_direct": true, "num_replicas": 1}) // of several, JetStream may ask one that trails
				for i := range 12 {
					s.ask(fmt.Sprintf("%s.%d", s.name, i%4), i, "Header: x")
				}
				s.api("STREAM.MSG.DELETE."+s.name, object{"seq": 3})
				s.api("STREAM.MSG.DELETE."+s.name, object{"seq": 9})
				for _, body := range []object{
					{"seq": 1}, {"seq": 3}, {"seq": 13}, {"seq": 0}, {"seq": 1, "no_hdr": true}, {"last_by_subj": s.name + ".1"}, {"last_by_subj": s.name + ".*"},
					{"last_by_subj": "nobody"}, {"next_by_subj": s.name + ".0"}, {"seq": 2, "next_by_subj": s.name + ".0"}, {"seq": 2, "next_by_subj": s.name + ".>"},
					{"seq": 12, "next_by_subj": s.name + ".0"}, {"seq": 1, "last_by_subj": s.name + ".0"}, {"start_time": earliest}, {"start_time": latest},
				} {
					s.api("DIRECT.GET."+s.name, body)
				}
				s.api("DIRECT.GET."+s.name+"."+s.name+".1", nil)
				s.api("DIRECT.GET."+s.name+"."+s.name+".1", object{"seq": 1})
				for _, body := range []object{
					{"seq": 1, "batch": 3}, {"seq": 3, "batch": 1}, {"seq": 11, "batch": 5}, {"seq": 13, "batch": 5}, {"seq": 1, "batch": 20, "max_bytes": 100},
					{"seq": 1, "batch": -1}, {"batch": 3}, {"next_by_subj": s.name + ".0", "batch": 2}, {"next_by_subj": s.name + ".0", "batch": 9}, {"next_by_subj": ">", "batch": 3, "seq": 3},
					{"next_by_subj": "nobody", "batch": 3}, {"last_by_subj": s.name + ".0", "batch": 3}, {"start_time": earliest, "batch": 2},
					{"multi_last": []string{s.name + ".>"}}, {"multi_last": []string{s.name + ".0", s.name + ".3"}}, {"multi_last": []string{s.name + ".>"}, "batch": 2},
					{"multi_last": []string{s.name + ".>"}, "up_to_seq": 7}, {"multi_last": []string{s.name + ".>"}, "seq": 11},
					{"multi_last": []string{s.name + ".>"}, "seq": 6, "up_to_seq": 7}, {"multi_last": []string{s.name + ".>"}, "seq": 13}, {"multi_last": []string{s.name + ".>"}, "max_bytes": 100},
					{"multi_last": []string{s.name + ".>"}, "up_to_time": earliest}, {"multi_last": []string{s.name + ".>"}, "up_to_time": latest},
					{"multi_last": []string{s.name + ".>"}, "up_to_seq": 7, "up_to_time": earliest}, {"multi_last": []string{"nobody"}},
				} {
					s.directBatch(body)
				}
				s.delete()
			})
		})
	}
}

// directBatch asks for several messages, up to the status that ends them.
func (s *session) directBatch(body object) {
	inbox := s.nc.NewInbox()
	ear := s.listen(inbox)
	if err := s.nc.PublishRequest("$JS.API.DIRECT.GET."+s.name, inbox, s.encode(body)); err != nil {
		s.fail("ask for %v: %v", body, err)
	}
	all := fields{}
	for i, ended := 1, false; !ended; i++ {
		m, err := ear.sub.NextMsg(answerLimit)
		if err != nil {
			all[fmt.Sprint(i)], ended = err.Error(), true
			continue
		}
		for path, value := range (&answer{header: m.Header, body: string(m.Data)}).fields() {
			all[fmt.Sprint(i, " ", path)] = value
		}
		ended = m.Header.Get("Status") != ""
	}
	s.told = append(s.told, telling{"DIRECT.GET " + string(s.encode(body)), all})
}

// TestLastMessages asks for the last messages of all subjects after the very last one was
// deleted, also up to a sequence that is not there yet.
func TestLastMessages(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	compare(t, func(s *session) {
		s.create(object{"allow_direct": true, "num_replicas": 1})
		s.ask(s.name+".a", "1")
		s.ask(s.name+".b", "2")
		s.api("STREAM.MSG.DELETE."+s.name, object{"seq": 2})
		s.known("Last messages", ".error", ".message", "[1-9] *")
		s.api("STREAM.MSG.GET."+s.name, object{"last_by_subj": ">"})
		s.directBatch(object{"multi_last": []string{s.name + ".>"}, "up_to_seq": 99})
		s.delete()
	})
}
