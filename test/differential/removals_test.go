package differential

import (
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"holdfast/test/tier"
)

// A message that leaves its stream counts as acknowledged. Earlier messages do not, whatever the ack policy.
func TestARemovedMessageAcknowledgesNoOther(t *testing.T) {
	tier.Long(t)
	for name, remove := range map[string]func(s *session){
		"delete": func(s *session) {
			s.api("STREAM.MSG.DELETE."+s.name, object{"seq": 2})
			s.api("STREAM.MSG.DELETE."+s.name, object{"seq": 4})
		},
		"purge": func(s *session) { s.api("STREAM.PURGE."+s.name, object{"filter": s.name + ".1"}) },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			compare(t, func(s *session) {
				s.filled(4, object{"ack_policy": "all"})
				got := s.pull("4").get(4)
				if len(got) < 4 {
					return
				}
				s.answer(got[0], "-NAK")
				remove(s)
				s.state(2)
				s.pull("1").get(1) // the refused one
				s.delete()
			})
		})
	}
}

func TestAnUpdateKeepsTheConsumersOfAWorkQueueApart(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	compare(t, func(s *session) {
		s.create(object{"retention": "workqueue"})
		s.createConsumer(object{"durable_name": "D", "filter_subject": s.name + ".d"})
		s.createConsumer(object{"filter_subject": s.name + ".c"})
		for _, filter := range []any{s.name + ".*", nil, s.name + ".e"} {
			s.createConsumer(object{"action": "update", "filter_subject": filter})
		}
		s.delete()
	})
}

func TestAScheduledMessageReplacesTheScheduleOfItsTarget(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	compare(t, func(s *session) {
		s.create(single, object{"allow_msg_schedules": true})
		soon := "Nats-Schedule: @at " + time.Now().Add(3*time.Second).UTC().Format(time.RFC3339)
		s.request(s.name+".second", nil, []string{soon, "Nats-Schedule-Target: " + s.name + ".never"})
		s.request(s.name+".third", nil, []string{soon, "Nats-Schedule-Target: " + s.name + ".due"})
		s.request(s.name+".first", nil, []string{"Nats-Schedule: @at 2020-01-01T00:00:00Z", "Nats-Schedule-Target: " + s.name + ".second"})
		s.untilStored(".due", "Nats-Scheduler: ")
		s.api("STREAM.MSG.GET."+s.name, object{"last_by_subj": s.name + ".never"})
		s.delete()
	})
}

// The response to a flow control request is the only ack of this policy, so it must not wait for a late heartbeat.
func TestFlowControlEndsABurst(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	compare(t, func(s *session) {
		s.create(single)
		s.ask(s.name+".a", "x")
		sub := s.listen("to." + s.name).sub
		s.createConsumer(object{"deliver_subject": sub.Subject, "ack_policy": "flow_control", "idle_heartbeat": 60 * second})
		for range 2 {
			m, err := sub.NextMsg(30 * time.Second)
			s.must(err)
			s.note("status", m.Header.Get("Description"))
		}
		s.delete()
	})
}

func TestAnAccountReservesBytesForEveryReplica(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	const settings = "accounts { A { jetstream { max_file: 1MB }, users [{user: a, password: a}] } }"
	var reserved []uint64
	for _, e := range []*estate{startReferenceEstate(t, 3, settings), startEstate(t, 3, settings, "")} {
		g := e.connect(0, password("a"))
		_, err := g.js.AddStream(&nats.StreamConfig{Name: "S", Replicas: 3, MaxBytes: 1000})
		e.must(err)
		info, err := g.js.AccountInfo()
		e.must(err)
		reserved = append(reserved, info.ReservedStore)
	}
	if reserved[0] != reserved[1] {
		t.Errorf("nats-server reserves %d bytes, and Holdfast %d", reserved[0], reserved[1])
	}
}
