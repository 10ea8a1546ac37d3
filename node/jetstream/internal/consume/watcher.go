package consume

import (
	"time"

	"github.com/nats-io/nats-server/v2/server"
)

// startThreshold is how long a consumer that KeepsStart waits for its client, instead of the default of five seconds.
// The official clients give their other ordered consumers the same time.
const startThreshold = int64(5 * time.Minute)

// IsOrderedPush reports whether a consumer has the configuration of an ordered push consumer, such as a key watcher.
func IsOrderedPush(config *server.ConsumerConfig) bool {
	feedsStream := config.Direct || config.Sourcing
	alone := config.Durable == "" && config.DeliverGroup == ""
	return config.DeliverSubject != "" && config.AckPolicy == server.AckNone && config.FlowControl && alone && !feedsStream
}

// KeepsStart reports whether a consumer may be the only record of where its client wanted to begin. Until nats.go
// has got a message, it replaces an ordered push consumer by one that begins at sequence 1.
func KeepsStart(config *server.ConsumerConfig) bool {
	late := config.DeliverPolicy == server.DeliverNew || config.DeliverPolicy == server.DeliverByStartTime || config.OptStartSeq > 1
	return late && config.MemoryStorage && IsOrderedPush(config)
}

// outwaitsClient reports whether the consumer gets startThreshold.
func (c *consumer) outwaitsClient() bool {
	return c.set.local == nil && c.config().InactiveThreshold == server.JsDeleteWaitTimeDefault && KeepsStart(c.config())
}
