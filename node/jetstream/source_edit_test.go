package jetstream

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/server"
)

// edit gives the stream S one source for each filter.
func (s *sites) edit(filters string) {
	config := sourced()
	for filter := range strings.FieldsSeq(filters) {
		config.Sources = append(config.Sources, s.source(filter))
	}
	s.copy.updateStream(config)
}

func TestAnEditAcknowledgesWhatTheSourceHasCopied(t *testing.T) {
	const onlyA, both = "1:r.a=1 2:r.a=3", "1:r.a=1 2:r.b=2 3:r.a=3"
	for _, c := range []struct {
		filters      []string
		copied, left string
	}{
		{[]string{"r.a", "r.*"}, onlyA, "2:r.b=2"},
		{[]string{"r.a", "r.c", "r.*"}, onlyA, "2:r.b=2"},
		{[]string{"r.*", "r.a"}, both, ""},
		{[]string{"r.*", "r.a r.b"}, both, ""},
		{[]string{"r.*", "r.a r.b", "r.>"}, both, ""},
	} {
		for _, retention := range []server.RetentionPolicy{server.WorkQueuePolicy, server.InterestPolicy} {
			t.Run(fmt.Sprint(retention, c.filters), func(t *testing.T) {
				atBothDistances(t, func(t *testing.T, remote bool) {
					s := newSites(t, remote, server.StreamConfig{Retention: retention})
					s.copy.createStream(sourced(s.source(c.filters[0])))
					s.wait(time.Second)
					for i, subject := range []string{"r.a", "r.b", "r.a"} {
						s.origin.publish(subject, fmt.Sprint(i+1))
					}
					for s.exchange() {
					}
					s.down = true
					for _, filters := range c.filters[1:] {
						s.edit(filters)
					}
					s.reconnect()
					s.copy.wantStored("S", c.copied)
					if retention == server.WorkQueuePolicy {
						s.origin.wantStored("O", c.left)
					} else {
						s.origin.wantStored("O", "")
					}
					s.copy.wantGaps("")
				})
			})
		}
	}
}

func TestAWiderFilterMissesNothingThatAnInterestStreamNeverKept(t *testing.T) {
	atBothDistances(t, func(t *testing.T, remote bool) {
		s := newSites(t, remote, server.StreamConfig{Retention: server.InterestPolicy})
		s.copy.createStream(sourced(s.source("r.a")))
		s.wait(time.Second)
		s.origin.publish("r.a", "1")
		s.origin.publish("r.b", "2")
		s.wait(3 * time.Second)
		s.copy.updateStream(sourced(s.source()))
		s.wait(3 * time.Second)
		s.copy.replaceLeader()
		s.reconnect()
		s.origin.publish("r.b", "3")
		s.wait(time.Second)
		s.copy.wantStored("S", "1:r.a=1 2:r.b=3")
		s.copy.wantGaps("")
		s.origin.wantGaps("")
	})
}

func TestAnEditSaysThatItIgnoresAStart(t *testing.T) {
	s := newSites(t, false, server.StreamConfig{})
	s.origin.publish("r.b", "1")
	s.origin.publish("r.a", "2")
	s.copy.createStream(sourced(s.source("r.a")))
	s.wait(time.Second)
	s.edit("r.*")
	log, earlier := s.copy.captureLog(), s.source("r.b")
	earlier.OptStartSeq = 1
	s.copy.updateStream(sourced(s.source("r.a"), earlier))
	s.wait(time.Second)
	if !strings.Contains(log.String(), "ignores its new start") {
		t.Errorf("the log has:\n%s", log)
	}
	s.edit("r.a")
	longAgo := time.Unix(0, start).Add(-time.Hour)
	earlier.OptStartSeq, earlier.OptStartTime = 0, &longAgo
	s.copy.updateStream(sourced(s.source("r.a"), earlier))
	s.wait(time.Second)
	s.copy.wantStored("S", "1:r.a=2 2:r.b=1")
}
