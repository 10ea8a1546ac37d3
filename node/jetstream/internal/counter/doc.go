// Package counter computes the values of counters (ADR-49). A counter is a subject whose messages
// each hold the sum of all increments so far.
//
// The log is the store, so the leader computes a sum before it proposes the message. The machine
// stores the message only if the sum was computed from the message that is still the last of its
// subject. That can fail, for example because an increment in between was a duplicate. The leader
// then computes the sum again, once all messages of the counter that were in flight are decided.
//
// [Totals] owns the sums of the counters that have messages in flight. For each message that it
// adds to a batch, the caller has to call Applied or Lost exactly once. It calls Reset when the
// node starts or stops leading. All calls come from the front end's goroutine.
package counter
