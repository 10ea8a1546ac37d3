package offline

import (
	"strconv"
	"time"

	"github.com/nats-io/nats.go"

	"holdfast/internal/mqtt/natsmap"
)

// expiryFields are the headers that shortenExpiry changes, so they differ between a line and its copy.
var expiryFields = []string{natsmap.FieldMessageExpiry, natsmap.FieldWaited, natsmap.FieldExpired}

// shortenExpiry keeps the deadline of an MQTT message, which the stream stores under a new date.
func (t *target) shortenExpiry(line *Line, m *nats.Msg) {
	lifetime, expires := natsmap.MessageExpiry(line.Header)
	if !expires || line.Time == nil {
		return
	}
	// A date in the future shows that a clock was wrong by at least that much, so that time counts too.
	age := time.Now().Add(t.clockOffset).Sub(*line.Time).Abs()
	left := max(int64(lifetime)-int64(natsmap.Waited(line.Header))-int64(age/time.Second), 0)
	m.Header.Set(natsmap.FieldMessageExpiry, strconv.FormatInt(left, 10))
	m.Header.Del(natsmap.FieldWaited)
	if left == 0 {
		m.Header.Set(natsmap.FieldExpired, "1")
	}
}
