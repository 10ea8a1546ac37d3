package differential

import (
	"testing"

	"holdfast/test/tier"
)

// TestStreamAdvisories listens to what is told of a stream's life.
func TestStreamAdvisories(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	compare(t, func(s *session) {
		listen := func(kind string) *ear { return s.listen("$JS.EVENT.ADVISORY.STREAM." + kind + "." + s.name) }
		advisories, first := listen("*"), []*ear{listen("CREATED"), listen("LEADER_ELECTED")}
		s.create()
		for _, e := range first { // nats-server sends them in any order
			e.hear(1)
			_, err := advisories.sub.NextMsg(answerLimit)
			s.must(err)
		}
		s.create()
		s.update(object{"max_msgs": 10})
		advisories.hear(1)
		s.ask(s.name+".a", "x")
		s.send(s.name+".a", "y")
		s.until("STREAM.INFO."+s.name, nil, func(a *answer) bool { return a.text("state.last_seq") == "2" })
		s.api("STREAM.PURGE."+s.name, nil)
		s.delete()
		advisories.hear(1)
		s.awaitLaterAdvisory()
		advisories.hearNoMore()
	})
}
