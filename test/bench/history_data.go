package main

import (
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"holdfast/test/internal/benchmark/must"
	"holdfast/test/servers"
)

// bulk is the number of messages that a fast publisher sends at a time.
const bulk = 1000

// burst is so many bytes of payload. Its publisher sends a group of messages, and waits for all responses.
type burst struct {
	bytes int64
	group int
	next  func() []byte
}

const readingBytes = 1000

// reading does not compress.
func reading() []byte { return payload(readingBytes) }

// logLines returns the same lines for every system.
func logLines() func() []byte {
	r, at := rand.New(rand.NewPCG(1, 1)), time.Unix(1_800_000_000, 0).UTC()
	pick := func(words ...string) string { return words[r.IntN(len(words))] }
	return func() []byte {
		at = at.Add(time.Duration(r.IntN(50)) * time.Millisecond)
		return fmt.Appendf(nil, `{"time":%q,"level":%q,"site":"plant-7","host":"gateway-%d","service":%q,"message":"request completed",`+
			`"method":%q,"path":"/api/v1/devices/%d/readings","status":%s,"duration_ms":%d,"user_agent":"collector/2.4 (linux; armv7)"}`,
			at.Format(time.RFC3339Nano), pick("info", "info", "info", "warn"), r.IntN(4), pick("ingest", "control", "billing"),
			pick("GET", "POST"), r.IntN(200), pick("200", "200", "200", "404"), r.IntN(300))
	}
}

func (h *history) publish(leader *servers.Node, b burst) {
	h.messages += h.publishBurst(leader, historyStream, b)
}

// publishBurst returns the number of its messages.
func (t *turn) publishBurst(leader *servers.Node, stream string, b burst) (messages uint64) {
	js := t.connect(leader)
	for left := b.bytes; left > 0; {
		var group []jetstream.PubAckFuture
		for len(group) < b.group && left > 0 {
			data := b.next()
			group, left = append(group, must.Get(js.PublishAsync(stream+".a", data))), left-int64(len(data))
		}
		for _, future := range group {
			select {
			case <-future.Ok():
				messages++
			case err := <-future.Err():
				must.Fail("publish message %d of a burst: %w", messages+1, err)
			case <-t.Ctx.Done():
				must.Do(t.Ctx.Err())
			}
		}
	}
	return messages
}

// groups measures the publisher of the section "history" alone, for paired rounds and for profiles.
func (t *turn) groups() {
	const bytesPerSecond = 10 << 20 // about what the publisher reaches
	leader, b := t.stream(streamConfig(historyStream)), burst{int64(t.Length.Seconds() * bytesPerSecond), 10, reading}
	var messages uint64
	used := t.measure(func() { messages = t.publishBurst(leader, historyStream, b) })
	t.addRate(used, int(messages))
}
