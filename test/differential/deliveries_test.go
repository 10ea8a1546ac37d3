package differential

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"holdfast/test/servers"
	"holdfast/test/tier"
)

// pull sends a pull request and returns where the messages come.
func (s *session) pull(request any) *ear {
	inbox := nats.NewInbox()
	e := s.listen(inbox)
	m := message("$JS.API.CONSUMER.MSG.NEXT."+s.name+".C", s.encode(request), nil)
	m.Reply = inbox
	if err := s.nc.PublishMsg(m); err != nil {
		s.fail("pull: %v", err)
	}
	return e
}

// get waits for so many deliveries or statuses and writes them down: subject,
// header, payload, and the numbers in the reply subject but the time.
func (e *ear) get(count int) []*nats.Msg {
	var got []*nats.Msg
	for range count {
		m, err := e.sub.NextMsg(answerLimit)
		if err != nil {
			e.session.note("delivery", "none: "+err.Error())
			return got
		}
		got = append(got, m)
		e.session.told = append(e.session.told, telling{"delivery", delivered(m)})
	}
	return got
}

// getAfterHeartbeats writes down the next delivery or status that is not a heartbeat.
func (e *ear) getAfterHeartbeats() {
	limit := timeout(answerLimit)
	for {
		m, err := e.sub.NextMsgWithContext(limit)
		e.session.must(err)
		if m.Header.Get("Description") != "Idle Heartbeat" {
			e.session.told = append(e.session.told, telling{"delivery", delivered(m)})
			return
		}
	}
}

func delivered(m *nats.Msg) fields {
	all := fields{"payload": string(m.Data)}
	for name, values := range m.Header {
		value := fmt.Sprint(values)
		if name == "Nats-Pin-Id" {
			value = fmt.Sprint(len(values[0]))
		}
		all["header "+name] = value
	}
	if tokens := strings.Split(m.Reply, "."); len(tokens) == 9 {
		tokens[7] = "time"
		all["reply"] = strings.Join(tokens, ".")
		all["subject"] = m.Subject
	}
	return all
}

// answer acknowledges a delivery and waits until that is confirmed.
func (s *session) answer(m *nats.Msg, word string) {
	_, err := s.nc.Request(m.Reply, []byte(word), answerLimit)
	s.note(fmt.Sprintf("%s confirmed", word), err == nil)
}

// single is for streams whose consumers JetStream does not replicate: it then tells
// what it has to say in order.
var single = object{"num_replicas": 1}

// filled creates the stream with some messages, and the consumer.
func (s *session) filled(messages int, changes ...object) {
	s.create(single)
	for i := range messages {
		s.ask(fmt.Sprintf("%s.%d", s.name, i%2), fmt.Sprintf("message %d", i+1), "Key: value")
	}
	s.createConsumer(changes...)
	s.until("CONSUMER.INFO."+s.name+".C", nil, func(a *answer) bool { return a.text("num_pending") == fmt.Sprint(messages) })
}

// state asks for the consumer until it has so many unanswered messages.
func (s *session) state(unanswered int) {
	s.until("CONSUMER.INFO."+s.name+".C", nil, func(a *answer) bool { return a.text("num_ack_pending") == fmt.Sprint(unanswered) })
	last := s.told[len(s.told)-1].Fields
	delete(last, ".delivered.last_active")
	delete(last, ".ack_floor.last_active")
}

// TestPullRequest asks for messages in all ways.
func TestPullRequest(t *testing.T) {
	tier.Long(t)
	for i, c := range []struct {
		config  object
		request any
		count   int
	}{
		{nil, nil, 1}, {nil, "3", 3}, {nil, "x", 1}, {nil, `{"batch":2}`, 2}, {nil, `{`, 1}, {nil, `{"batch":"x"}`, 1},
		{nil, object{"batch": 9, "no_wait": true}, 6}, {nil, object{"batch": 2, "no_wait": true}, 2},
		{nil, object{"batch": 6, "expires": forever}, 5}, {nil, object{"batch": forever, "expires": 1500 * millisecond}, 6},
		{nil, object{"batch": 9, "expires": 1500 * millisecond}, 6}, {nil, object{"batch": 9, "expires": 1500 * millisecond, "no_wait": true}, 6},
		{nil, object{"batch": 9, "expires": 6 * second, "idle_heartbeat": 2500 * millisecond}, 8},
		{nil, object{"batch": 9, "expires": second, "idle_heartbeat": 600 * millisecond}, 1},
		{nil, object{"batch": 9, "max_bytes": 400, "expires": 1500 * millisecond}, 3}, {nil, object{"batch": 1, "max_bytes": 10, "expires": second}, 1},
		{nil, object{"batch": 1, "max_bytes": 1000, "expires": second}, 2},
		{object{"headers_only": true}, object{"batch": 2}, 2}, {object{"headers_only": true}, object{"batch": 9, "max_bytes": 330, "expires": 1500 * millisecond}, 3},
		{object{"max_batch": 2}, object{"batch": 3}, 1}, {object{"max_expires": second}, object{"batch": 1, "expires": 2 * second}, 1},
		{object{"max_bytes": 100}, object{"batch": 1, "max_bytes": 101}, 1},
		{object{"max_ack_pending": 2}, object{"batch": 5, "expires": 1500 * millisecond}, 3}, {object{"max_ack_pending": 2}, object{"batch": 5, "no_wait": true, "expires": 1500 * millisecond}, 3},
		{object{"max_ack_pending": 2}, object{"batch": 5, "no_wait": true, "expires": 2 * second, "idle_heartbeat": 900 * millisecond}, 3},
		{object{"filter_subject": "STREAM.1"}, object{"batch": 5, "no_wait": true}, 3}, {object{"ack_policy": "none"}, object{"batch": 2}, 2},
		{object{"filter_subject": "STREAM.1"}, object{"batch": 9, "expires": 6 * second, "idle_heartbeat": 2500 * millisecond}, 5},
		{object{"deliver_subject": "pull.of.a.push"}, object{"batch": 2}, 1},
		{nil, object{"batch": 1, "min_pending": 1}, 1}, {nil, object{"batch": 1, "id": "x"}, 1}, {nil, object{"batch": 1, "priority": 10}, 1}, {nil, object{"batch": 1, "group": "g"}, 1},
		{object{"pause_until": "2126-01-01T00:00:00Z"}, object{"batch": 1, "expires": 1500 * millisecond}, 1},
	} {
		t.Run(fmt.Sprint(i), func(t *testing.T) {
			t.Parallel()
			compare(t, func(s *session) {
				config := with(c.config)
				if filter, ok := config["filter_subject"].(string); ok {
					config["filter_subject"] = strings.ReplaceAll(filter, "STREAM", s.name)
				}
				s.create(single)
				for i := range 5 {
					s.ask(fmt.Sprintf("%s.%d", s.name, i%2), fmt.Sprintf("message %d", i+1), "Key: value")
				}
				s.createConsumer(config)
				s.until("CONSUMER.INFO."+s.name+".C", nil, func(a *answer) bool { return a.text("name") == "C" })
				e := s.pull(c.request)
				e.get(c.count)
				s.awaitLaterPull()
				e.hearNoMore()
				s.delete()
			})
		})
	}
}

// TestPullStatuses asks a replicated consumer for more than there is.
func TestPullStatuses(t *testing.T) {
	tier.Long(t)
	compare(t, func(s *session) {
		s.create()
		s.ask(s.name+".a", "x")
		s.createConsumer()
		s.until("CONSUMER.INFO."+s.name+".C", nil, func(a *answer) bool { return a.text("num_pending") == "1" })
		s.known("Statuses of pull requests", "header *")
		s.pull(object{"batch": 2, "no_wait": true}).get(2)
		s.delete()
	})
}

// TestAcks answers deliveries in all ways and looks at what is told of it.
func TestAcks(t *testing.T) {
	for name, config := range map[string]object{
		"explicit": {"sample_freq": "100"}, "all": {"ack_policy": "all"}, "twice": {"max_deliver": 2}, "backoff": {"backoff": []int{second, 2 * second}, "max_deliver": 3},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			compare(t, func(s *session) {
				naks := s.listen("$JS.EVENT.ADVISORY.CONSUMER.MSG_NAKED." + s.name + ".*")
				terms := s.listen("$JS.EVENT.ADVISORY.CONSUMER.MSG_TERMINATED." + s.name + ".*")
				messages := 6
				if name == "explicit" {
					messages = 5 // no new message may overtake the delayed one
				}
				s.filled(messages, config)
				got := s.pull("5").get(5)
				if len(got) < 5 {
					return
				}
				switch name {
				case "explicit":
					s.answer(got[1], "")
					s.answer(got[1], "+ACK")
					s.answer(got[0], "+WPI")
					s.answer(got[2], "+TERM for a reason")
					terms.hear(1)
					s.state(3)
					s.answer(got[3], "-NAK")
					s.answer(got[4], `-NAK {"delay":100000000}`)
					naks.hear(2)
					s.pull("1").get(1)
					s.pull("1").get(1) // after the delay
					s.ask(s.name+".1", "message 6")
					s.answer(got[0], "+OK")
					s.state(2)
					next := nats.NewInbox()
					e := s.listen(next)
					if err := s.nc.PublishRequest(got[4].Reply, next, []byte(`+NXT {"batch":1,"no_wait":true}`)); err != nil {
						s.fail("ask for the next: %v", err)
					}
					e.get(1)
					s.state(2)
				case "all":
					s.answer(got[2], "")
					s.state(2)
					s.answer(got[0], "")
					s.answer(got[4], "-NAK")
					s.pull("2").get(2)
					s.state(3)
				case "twice":
					s.known("The ack floor behind a message that was given up", ".ack_floor.*_seq")
					s.answer(got[0], "-NAK")
					again := s.pull("1").get(1)
					exceeded := s.hearGivingUp()
					if len(again) == 1 {
						s.answer(again[0], "-NAK")
					}
					s.pull("1").get(1)
					exceeded.hear(1)
					s.state(5)
				case "backoff":
					s.pull("1").get(1)
					s.pull("5").get(5) // after a second
					s.state(6)
				}
				s.delete()
			})
		})
	}
}

// hearGivingUp listens to what is told of messages that the consumer gives up.
func (s *session) hearGivingUp() *ear {
	return s.listen("$JS.EVENT.ADVISORY.CONSUMER.MAX_DELIVERIES." + s.name + ".C")
}

// TestGivingUpMakesRoom has a consumer that may have one unanswered message, and
// deliver it once.
func TestGivingUpMakesRoom(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	compare(t, func(s *session) {
		exceeded := s.hearGivingUp()
		s.filled(3, object{"max_deliver": 1, "max_ack_pending": 1})
		for range 3 {
			for _, m := range s.pull(object{"batch": 1, "expires": 2 * second}).get(1) {
				s.answer(m, "-NAK")
			}
		}
		exceeded.hear(2)
		s.delete()
	})
}

// TestGivingUpWhilePaused has a message that nobody answers while the consumer is paused.
func TestGivingUpWhilePaused(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	compare(t, func(s *session) {
		exceeded := s.hearGivingUp()
		s.filled(2, object{"max_deliver": 1, "ack_wait": 500 * millisecond})
		s.pull("1").get(1)
		s.api("CONSUMER.PAUSE."+s.name+".C", object{"pause_until": "2126-01-01T00:00:00Z"})
		exceeded.hear(1)
		s.delete()
	})
}

// TestAckAllAfterGivingUp acknowledges what came after a message that was given up, and
// looks for that in a stream that keeps what nobody has answered.
func TestAckAllAfterGivingUp(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	compare(t, func(s *session) {
		exceeded := s.hearGivingUp()
		s.create(single, object{"retention": "interest"})
		s.createConsumer(object{"ack_policy": "all", "max_deliver": 1, "ack_wait": 2 * second})
		for i := range 3 {
			s.ask(s.name+".a", fmt.Sprint("message ", i+1))
		}
		s.pull("1").get(1)
		exceeded.hear(1)
		if got := s.pull("2").get(2); len(got) == 2 {
			s.answer(got[1], "")
		}
		s.until("STREAM.INFO."+s.name, nil, func(a *answer) bool { return a.text("state.messages") == "1" })
		s.api("STREAM.MSG.GET."+s.name, object{"seq": 1})
		s.delete()
	})
}

// TestABackoffStepOfZero has a message that nobody answers.
func TestABackoffStepOfZero(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	compare(t, func(s *session) {
		s.filled(1, object{"max_deliver": 4, "backoff": []int{2 * second, 0}})
		start := time.Now()
		s.pull(object{"batch": 3, "expires": 20 * second}).get(3)
		s.omitConsumerSequences(2)
		// The test of the same name in node/machine has the upper bound, in virtual time.
		s.note("not before two steps", time.Since(start) >= 2*servers.Shortest(2*time.Second))
		s.delete()
	})
}

// omitConsumerSequences takes the consumer sequence out of the reply subjects of the last redeliveries. If the commit of
// a redelivery takes half a second, Holdfast gives the message back and delivers it with the next sequence.
func (s *session) omitConsumerSequences(redeliveries int) {
	const position = 6
	for _, delivery := range s.told[len(s.told)-redeliveries:] {
		if tokens := strings.Split(delivery.Fields["reply"], "."); len(tokens) > position {
			tokens[position] = "sequence"
			delivery.Fields["reply"] = strings.Join(tokens, ".")
		}
	}
}

// TestAClientThatIsGone has a request without a client among those that wait. A consumer
// without acknowledgements delivers every message once.
func TestAClientThatIsGone(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	compare(t, aClientThatIsGone)
}

func aClientThatIsGone(s *session) {
	s.filled(0, object{"ack_policy": "none"})
	request := object{"batch": 1, "expires": 10 * second}
	first, gone := s.pull(request), s.pull(request)
	s.until("CONSUMER.INFO."+s.name+".C", nil, func(a *answer) bool { return a.text("num_waiting") == "2" })
	gone.leave()
	s.send(s.name+".a", "message 1")
	s.send(s.name+".a", "message 2")
	s.ask(s.name+".a", "message 3")
	first.get(1)
	// The last token of the reply subject counts the later messages only if they were stored by then.
	delivery := s.told[len(s.told)-1].Fields
	delivery["reply"] = strings.TrimRight(delivery["reply"], "012")
	s.pull(request).get(1)
	s.delete()
}

// TestAConsumerWaitsForADelayedMessage leaves a consumer alone whose message is to come
// again later.
func TestAConsumerWaitsForADelayedMessage(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	compare(t, func(s *session) {
		s.filled(1, object{"ack_wait": 200 * millisecond, "inactive_threshold": 2 * second})
		for _, m := range s.pull("1").get(1) {
			s.answer(m, "-NAK 1m")
		}
		deleted := s.listen("$JS.EVENT.ADVISORY.CONSUMER.DELETED." + s.name + ".C")
		s.awaitLaterInactivity(4 * time.Second)
		deleted.hearNoMore()
		s.state(1)
		s.delete()
	})
}

// TestAWiderFilter gives a consumer more subjects while a client waits for which there
// was nothing.
func TestAWiderFilter(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	compare(t, func(s *session) {
		s.create(single)
		s.ask(s.name+".us", "old")
		s.createConsumer(object{"filter_subject": s.name + ".eu"})
		s.until("CONSUMER.INFO."+s.name+".C", nil, func(a *answer) bool { return a.text("name") == "C" })
		e := s.pull(object{"batch": 1, "expires": 60 * second})
		s.awaitLaterPull()
		e.hearNoMore()
		s.createConsumer(object{"filter_subject": s.name + ".>"})
		s.ask(s.name+".us", "new")
		s.known("A consumer that gets another filter", "payload", "reply")
		e.get(1)
		s.delete()
	})
}

// TestAcksAfterAReset answers messages that were delivered before a reset, and to which
// the consumer has yet to come again.
func TestAcksAfterAReset(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	compare(t, func(s *session) {
		s.filled(3)
		got := s.pull("3").get(3)
		if len(got) < 3 {
			return
		}
		s.api("CONSUMER.RESET."+s.name+".C", object{"seq": 2})
		confirmations := s.listen(nats.NewInbox())
		for _, word := range []string{"", "+TERM"} { // these are not confirmed
			s.must(s.nc.PublishRequest(got[2].Reply, confirmations.sub.Subject, []byte(word)))
		}
		s.answer(got[2], "+WPI")
		s.answer(got[2], "-NAK")
		s.answer(got[0], "")
		s.state(0)
		confirmations.hearNoMore()
		s.pull("2").get(2)
		s.delete()
	})
}

// TestWorkDoneAfterAReset acknowledges messages of a work queue that the consumer was
// moved past meanwhile.
func TestWorkDoneAfterAReset(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	compare(t, func(s *session) {
		s.create(single, object{"retention": "workqueue", "max_msgs": 3, "discard": "new"})
		s.createConsumer()
		for i := range 3 {
			s.ask(s.name+".a", fmt.Sprint("message ", i+1))
		}
		got := s.pull("3").get(3)
		s.api("CONSUMER.RESET."+s.name+".C", object{"seq": 4})
		for _, m := range got {
			s.answer(m, "")
		}
		s.ask(s.name+".a", "message 4")
		s.info()
		s.pull("1").get(1)
		s.delete()
	})
}

// TestUnansweredMessagesThatGo removes messages that a client still has.
func TestUnansweredMessagesThatGo(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	compare(t, func(s *session) {
		terms := s.listen("$JS.EVENT.ADVISORY.CONSUMER.MSG_TERMINATED." + s.name + ".C")
		s.filled(6)
		if got := s.pull("4").get(4); len(got) == 4 {
			s.answer(got[2], "-NAK")
		}
		s.pull("1").get(1)
		s.known("An unanswered message that leaves its stream", ".deliveries")
		s.api("STREAM.MSG.DELETE."+s.name, object{"seq": 3})
		terms.hear(1)
		s.update(single, object{"max_msgs": 4}) // the first goes
		terms.hear(1)
		s.api("STREAM.MSG.DELETE."+s.name, object{"seq": 6})
		s.api("STREAM.PURGE."+s.name, nil)
		s.awaitLaterAdvisory()
		terms.hearNoMore()
		s.delete()
	})
}

// TestConsumerAdvisories listens to what is told of a consumer's life.
func TestConsumerAdvisories(t *testing.T) {
	tier.Long(t)
	compare(t, func(s *session) {
		s.create()
		hears := map[string]*ear{}
		for _, kind := range []string{"CREATED", "LEADER_ELECTED", "PAUSE", "DELETED"} { // told in any order
			hears[kind] = s.listen("$JS.EVENT.ADVISORY.CONSUMER." + kind + "." + s.name + ".C")
		}
		s.createConsumer()
		hears["CREATED"].hear(1)
		hears["LEADER_ELECTED"].hear(1)
		s.createConsumer(object{"description": "changed"})
		s.api("CONSUMER.PAUSE."+s.name+".C", object{"pause_until": "2126-01-01T00:00:00Z"})
		hears["PAUSE"].hear(1)
		s.api("CONSUMER.PAUSE."+s.name+".C", nil)
		hears["PAUSE"].hear(1)
		s.deleteConsumer()
		hears["DELETED"].hear(1)
		s.awaitLaterAdvisory()
		for _, kind := range []string{"CREATED", "LEADER_ELECTED", "PAUSE", "DELETED"} {
			hears[kind].hearNoMore()
		}
		s.delete()
	})
}

// TestPriorityGroups asks in the ways of each policy.
func TestPriorityGroups(t *testing.T) {
	tier.Long(t)
	for name, script := range map[string]func(s *session){
		"overflow": func(s *session) {
			s.pull(object{"batch": 9, "group": "g", "min_pending": 5, "expires": 1500 * millisecond}).get(3)
			s.pull(object{"batch": 9, "group": "g", "min_ack_pending": 3, "expires": 1500 * millisecond}).get(1)
			s.pull(object{"batch": 1, "group": "g"}).get(1)
			s.pull(object{"batch": 1, "group": "g", "min_ack_pending": 3}).get(1)
			s.pull(object{"batch": 1}).get(1)
			s.pull(object{"batch": 1, "group": "other"}).get(1)
		},
		"pinned_client": func(s *session) {
			told := s.listen("$JS.EVENT.ADVISORY.CONSUMER.*." + s.name + ".C")
			first := s.pull(object{"batch": 1, "group": "g"})
			got := first.get(1)
			second := s.pull(object{"batch": 1, "group": "g"})
			s.awaitLaterPull(object{"group": "g"})
			second.hearNoMore()
			if len(got) == 1 {
				s.pull(object{"batch": 1, "group": "g", "id": got[0].Header.Get("Nats-Pin-Id")}).get(1)
			}
			s.pull(object{"batch": 1, "group": "g", "id": "wrong"}).get(1)
			s.api("CONSUMER.UNPIN."+s.name+".C", object{"group": "g"})
			second.get(1)
			for range 3 { // pinned, unpinned, pinned
				if m, err := told.sub.NextMsg(answerLimit); err == nil {
					s.note("told", m.Subject)
				}
			}
		},
		"prioritized": func(s *session) {
			s.state(0)
			s.pull(object{"batch": 6, "group": "g", "priority": 3, "no_wait": true}).get(6)
			low := s.pull(object{"batch": 2, "group": "g", "priority": 5})
			plain := s.pull("1")
			high := s.pull(object{"batch": 1, "group": "g"})
			s.until("CONSUMER.INFO."+s.name+".C", nil, func(a *answer) bool { return a.text("num_waiting") == "3" })
			delete(s.told[len(s.told)-1].Fields, ".delivered.last_active")
			s.ask(s.name+".x", "a")
			high.get(1)
			s.ask(s.name+".x", "b")
			low.get(1)
			s.ask(s.name+".x", "c")
			low.get(1)
			s.ask(s.name+".x", "d")
			plain.get(1)
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			compare(t, func(s *session) {
				s.filled(6, object{"priority_policy": name, "priority_groups": []string{"g"}})
				script(s)
				s.delete()
			})
		})
	}
}

// TestPush delivers to subscribers as they come.
func TestPush(t *testing.T) {
	for name, config := range map[string]object{
		"plain": {}, "group": {"deliver_group": "workers"}, "none": {"ack_policy": "none"}, "headers": {"headers_only": true}, "few": {"max_ack_pending": 2},
		"last": {"deliver_policy": "last"}, "replay": {"replay_policy": "original"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			compare(t, func(s *session) {
				to := "push." + s.name
				s.create(single)
				for i := range 3 {
					s.ask(s.name+".a", fmt.Sprint("message ", i+1))
				}
				s.createConsumer(config, object{"deliver_subject": to})
				everything := s.listen("push." + s.name + ".>") // nobody's business
				var e *ear
				if name == "group" {
					plain := s.listen(to)
					s.awaitLaterPush()
					plain.hearNoMore()
					sub, err := s.nc.QueueSubscribeSync(to, "workers")
					if err != nil {
						s.fail("subscribe: %v", err)
					}
					e = &ear{s, sub}
				} else {
					e = s.listen(to)
				}
				count := map[string]int{"few": 2, "last": 1}[name]
				if count == 0 {
					count = 3
				}
				got := e.get(count)
				if name == "few" && len(got) == 2 {
					s.answer(got[0], "")
					e.get(1)
					s.answer(got[1], "") // lets the marker pass
				}
				s.ask(s.name+".a", "marker")
				e.get(1)
				everything.hearNoMore()
				s.delete()
			})
		})
	}
}

// The timer of heartbeats runs from the creation of the consumer, so either server may send some before a delivery.
func TestAHeartbeatNamesTheLastPushedMessage(t *testing.T) {
	t.Parallel()
	compare(t, func(s *session) {
		to := "push." + s.name
		s.filled(3, object{"deliver_subject": to, "idle_heartbeat": 200 * millisecond})
		everything := s.listen(to + ".>")
		e := s.listen(to)
		for range 3 {
			e.getAfterHeartbeats()
		}
		e.get(1)
		everything.hearNoMore()
		s.delete()
	})
}

func TestARefusedMessageComesBeforeANewOne(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	compare(t, func(s *session) {
		naks := s.listen("$JS.EVENT.ADVISORY.CONSUMER.MSG_NAKED." + s.name + ".*")
		s.filled(2)
		for _, m := range s.pull("1").get(1) {
			s.answer(m, "-NAK")
		}
		naks.hear(1)
		s.pull("2").get(2)
		s.delete()
	})
}
