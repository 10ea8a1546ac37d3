package machine

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/server"
)

func TestTheAckOfACopyTakesBackTheLossesThatItCovers(t *testing.T) {
	begin := func(w *world) (*Stream, *Consumer) {
		s := w.stream("S", func(c *server.StreamConfig) { c.MaxMsgs = 2 })
		c := w.consumer(s, server.ConsumerConfig{
			Durable: "c", DeliverSubject: "copy", AckPolicy: server.AckFlowControl, FlowControl: true, Heartbeat: time.Second,
		})
		w.publishAll(s, "s.a", "s.a")
		w.deliver(c, 2)
		return s, c
	}
	atBothLevels(t, "it has both", "max_msgs 1-3:3, confirmed 0", "max_msgs 3-3:1, confirmed 2", func(w *world) string {
		s, c := begin(w)
		w.publishAll(s, slices.Repeat([]string{"s.a"}, 3)...)
		w.ack(c, AckDone, 0, 2, 2)
		return fmt.Sprint(w.lossesOf(c), ", confirmed ", c.Confirmed())
	})
	atBothLevels(t, "the line has dropped both", "max_msgs 1-2:2", "max_msgs 1-2:2", func(w *world) string {
		s, c := begin(w)
		w.publishAll(s, "s.a", "s.a")
		w.batch.ResetConsumer(c.incarnation, 0)
		w.apply()
		w.deliver(c, 2)
		w.ack(c, AckDone, 0, 4, 2)
		return w.lossesOf(c)
	})
}
