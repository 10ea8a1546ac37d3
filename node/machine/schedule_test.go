package machine

import (
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/internal/feature"
)

func TestAScheduledMessageEndsTheScheduleOfItsTargetOnlyAfterTheUpgrade(t *testing.T) {
	for level, ends := range fromLevelOn(feature.ScheduleEnds, false, true) {
		w := newWorldAt(t, level)
		s := w.stream("S", func(c *server.StreamConfig) { c.AllowMsgSchedules = true })
		for subject, target := range map[string]string{"s.first": "s.second", "s.second": "s.third"} {
			w.batch.Preface(PrefaceSchedule, uint64(w.now)+uint64(time.Hour), uint64(ScheduleFine))
			w.batch.Publish(s.Incarnation(), []byte(subject), header(server.JSSchedulePattern, "@at 2100-01-01T00:00:00Z", server.JSScheduleTarget, target), nil)
		}
		w.apply()
		w.batch.Publish(s.Incarnation(), []byte("s.second"), header(server.JSScheduler, "s.first", server.JSScheduleNext, server.JSScheduleNextPurge), nil)
		if result := w.one(); result.Err != nil {
			t.Fatal(result.Err)
		}
		expect(t, "the schedule has ended", s.NextSchedule() == 0, ends)
	}
}
