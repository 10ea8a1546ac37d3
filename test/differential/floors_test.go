package differential

import (
	"testing"

	"holdfast/test/tier"
)

// TestAckAllOfARedelivery acknowledges a redelivery, which has a higher consumer sequence than
// the messages after it. Their acks still count.
func TestAckAllOfARedelivery(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	compare(t, func(s *session) {
		s.filled(3, object{"ack_policy": "all"})
		first := s.pull("3").get(3)
		s.answer(first[0], "-NAK")
		s.answer(s.pull("1").get(1)[0], "+ACK")
		s.state(2)
		s.answer(first[1], "+ACK")
		s.state(1)
		s.answer(first[2], "+ACK")
		s.state(0)
	})
}

// TestAResetOfLastPerSubject resets a consumer that has delivered the last message of each subject.
func TestAResetOfLastPerSubject(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	compare(t, func(s *session) {
		s.create(single)
		for _, subject := range []string{".a", ".b", ".b", ".b"} {
			s.ask(s.name+subject, "text")
		}
		s.createConsumer(object{"deliver_policy": "last_per_subject", "filter_subject": s.name + ".>"})
		s.pull("2").get(2)
		s.known("A reset of a consumer of last messages", ".num_pending")
		s.api("CONSUMER.RESET."+s.name+".C", nil)
	})
}

// TestAccountFunctionsInTransforms uses a mapping function that only the server's configuration may use.
func TestAccountFunctionsInTransforms(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	compare(t, func(s *session) {
		transform := object{"src": s.name + ".>", "dest": "out.{{account-hash()}}.>"}
		s.create(object{"subject_transform": transform})
		s.create(object{"republish": transform})
		s.create(object{"sources": []object{{"name": "NONE", "subject_transforms": []object{transform}}}})
	})
}
