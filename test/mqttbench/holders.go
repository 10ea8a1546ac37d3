package main

import (
	"crypto/rand"
	"sync/atomic"
)

// holders are the fleets that take memory until something stops them. Those that go on until a refusal count what was accepted.
var holders = []fleet{
	{name: "uploads", title: "300 devices publish two messages of 900 KB", prepare: storeUploads, act: upload, resume: upload},
	{name: "stalled", title: "200 devices stall late in a message of 900 KB", act: uploadBesideStalled, resume: uploadBesideStalled},
	downloads("downloads", "800 slow devices fetch one message of 900 KB", 800, 1),
	downloads("downloads-own", "80 slow devices fetch a different one each", 80, 80),
	{name: "unsubscribed", title: "four devices never unsubscribe", act: leakFilters, resume: leakFilters},
	{name: "descriptors", title: "the node is out of file descriptors", act: exhaustDescriptors},
	{
		name: "subscriptions", title: "a NATS client leaks 400,000 subscriptions",
		settings: `findings_after = "1s"`,
		act:      func(t *trial) { leakSubscriptions(t) },
		resume:   leakAndFollowRemedy,
	},
	workers("workers", "16 slow workers pull 500 messages of 100 KB each", 16, ""),
	workers("workers-deadline", "the same with `write_deadline: 90s`", 16, `write_deadline: "90s"`),
	workers("workers-shared", "the same with four workers at each consumer", 4, ""),
	{name: "watchers", title: "a program leaks watchers", prepare: storeSettings, act: leakWatchers, resume: leakWatchers},
	{
		name: "duplicates", title: "a duplicate window of a day, 256 MiB",
		limitMiB: 256,
		prepare:  storeOrders, act: publishIDs, resume: publishIDs,
	},
	{name: "consumers", title: "consumers with acks without end", prepare: storeOrders, act: leakConsumers, resume: leakConsumers},
}

// untilRefused makes at most so many attempts. Each goroutine ends at its first error.
func (t *trial) untilRefused(most, goroutines int, attempt func(goroutine, n int) error) {
	offered := t.scaled(most)
	var accepted atomic.Int64
	t.Parallel(goroutines, goroutines, func(goroutine int) {
		for n := goroutine; n < offered; n += goroutines {
			if refusal := attempt(goroutine, n); refusal != nil {
				break
			}
			accepted.Add(1)
		}
	})
	t.count(int(accepted.Load()), offered)
}

// count keeps the figures from before the kill, because a full node refuses everything after it.
func (t *trial) count(got, offered int) {
	if t.offered == 0 {
		t.got, t.offered = got, offered
	}
}

// noise is a payload that the store cannot compress.
func noise(bytes int) []byte {
	b := make([]byte, bytes)
	rand.Read(b)
	return b
}
