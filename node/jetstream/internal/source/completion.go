package source

import (
	"holdfast/node/jetstream/internal/counter"
	"holdfast/node/machine"
	"holdfast/node/serving/frontend"
)

// storeCompletion completes a command of the fetcher, mostly one that stores a fetched message.
// In the Waiter, Ref is the *counter.Total that the message changes (or a nil one), and Number is the size in bytes.
type storeCompletion fetcher

// Applied passes the result to the fetcher.
func (c *storeCompletion) Applied(w *frontend.Waiter, _ []byte, result *machine.Result) bool {
	(*fetcher)(c).applied(int(w.Number), w.Ref.(*counter.Total), result)
	return false
}

// Refused makes the fetcher start again from the stream's state.
func (c *storeCompletion) Refused(w *frontend.Waiter) {
	c.inFlight--
	c.bytes -= int(w.Number)
	c.broken, c.proposed = true, nil
	(*fetcher)(c).schedule()
	c.set.counters.Lost(w.Ref.(*counter.Total))
}
