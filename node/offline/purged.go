package offline

import (
	"time"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"
)

// clockMargin is how far this machine's clock may be ahead of the cluster's.
const clockMargin = time.Minute

// dropRecentID removes a message ID that the stream may still know, because a purge leaves the IDs in the duplicate window.
func (t *target) dropRecentID(line *Line, m *nats.Msg) {
	if line.Time != nil && time.Since(*line.Time) < t.config.Duplicates+clockMargin {
		m.Header.Del(server.JSMsgId)
	}
}
