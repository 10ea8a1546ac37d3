package main

import (
	"bytes"
	"context"
	"fmt"
	"strconv"
	"sync"
	"time"

	"holdfast/test/slowdisk"
)

// pacedInbox and a message's number are its reply subject.
const pacedInbox = "_INBOX.paced."

// schedule says when messages are due. Its publisher never waits for a response, and counts each latency
// from the due time. So a stall shows in every message that it delays, even if it blocks the publisher.
type schedule struct {
	start    time.Time
	interval time.Duration
	messages int
}

func (s schedule) due(message int) time.Time { return s.start.Add(time.Duration(message) * s.interval) }

// publish sends a new reading at each due time, and returns the latencies in seconds. It fails unless every
// message is acknowledged. The connection must be subscribed to pacedInbox, and is closed afterwards.
func (s schedule) publish(ctx context.Context, w *wire, stream string) (latencies []float64, err error) {
	ctx, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	context.AfterFunc(ctx, func() { _ = w.Close() })
	_ = w.SetDeadline(s.due(s.messages).Add(ackTime))
	var writing sync.WaitGroup
	writing.Go(func() {
		for i := range s.messages {
			out := fmt.Appendf(nil, "PUB %s.load %s%d %d\r\n%s\r\n", stream, pacedInbox, i, readingBytes, reading())
			slowdisk.SleepUntil(s.due(i))
			if _, err := w.Write(out); err != nil {
				stop(err)
				return
			}
		}
	})
	readErr := w.receive(func(subject, _, body []byte) {
		i, err := strconv.Atoi(string(bytes.TrimPrefix(subject, []byte(pacedInbox))))
		if err != nil || !isAcknowledgement(body) {
			stop(fmt.Errorf("the response on %s is %q", subject, body))
			return
		}
		latencies = append(latencies, time.Since(s.due(i)).Seconds())
		if len(latencies) == s.messages {
			stop(nil)
		}
	}, func() {})
	stop(readErr)
	writing.Wait()
	if len(latencies) < s.messages {
		return nil, fmt.Errorf("%d of %d publishes were acknowledged: %w", len(latencies), s.messages, context.Cause(ctx))
	}
	return latencies, nil
}
