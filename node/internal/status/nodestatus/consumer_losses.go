package nodestatus

import (
	"fmt"
	"strings"
	"time"
)

// describeConsumers lists the losses of consumers.
func (l *Losses) describeConsumers(b *strings.Builder) {
	for i := range l.Consumers {
		c := &l.Consumers[i]
		fmt.Fprintf(b, "%s has lost:\n", c.Title())
		for _, loss := range c.Losses {
			intended := ""
			if loss.Intended {
				intended = " (intended)"
			}
			fmt.Fprintf(b, "  %s to %s%s, the last at %s UTC: %s\n",
				counted(loss.Messages, "message", "messages"), loss.Cause, intended, loss.Latest.UTC().Format(time.DateTime), loss.Where())
		}
	}
	if l.MoreConsumers > 0 {
		fmt.Fprintf(b, "and %s with losses\n", counted(uint64(l.MoreConsumers), "more consumer", "more consumers"))
	}
}
