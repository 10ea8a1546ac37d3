// Package holder names the holders of a node's memory, and finds the largest. The state machine and the front ends report
// their holders. The status, the console and the metrics show the result.
package holder

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
)

// Kind says what a holder holds. Each kind has its own remedy.
type Kind string

// These are the kinds of a stream.
const (
	Messages  Kind = "messages" // with their payloads, if a member's store is in RAM
	Keys      Kind = "keys"     // the different subjects
	IDs       Kind = "message_ids"
	Consumers Kind = "consumers" // with their unacknowledged deliveries
	Watchers  Kind = "watchers"
)

// These are the kinds of an account.
const (
	Streams     Kind = "streams" // their configurations
	Connections Kind = "connections"
	Sessions    Kind = "sessions"
	Queued      Kind = "queued_messages"
	Retained    Kind = "retained_messages"
	Streaming   Kind = "streaming_subscriptions" // of all accounts, with their clients and deliveries
)

// These are the kinds of a client. Only Filters count in the memory budget.
const (
	Filters       Kind = "filters"
	Subscriptions Kind = "subscriptions" // of a NATS client
	Unsent        Kind = "unsent_bytes"
)

// NATSConnections is for all clients of a node. They are outside the memory budget.
const NATSConnections Kind = "nats_connections"

// FreeMemory is the remedy of the problems that may name no holder, because other accounts see them.
const FreeMemory = "shrink the largest holder of memory that `holdfast status` names, or give the smallest member more memory"

var nouns = map[Kind]string{
	IDs: "message IDs", Connections: "MQTT connections", Sessions: "MQTT sessions", Queued: "queued MQTT messages",
	Retained: "retained messages", Streaming: "NATS Streaming subscriptions", Filters: "MQTT filters", Unsent: "unsent bytes",
	NATSConnections: "NATS connections",
}

// Noun returns the plural for a sentence.
func Noun(k Kind) string { return cmp.Or(nouns[k], string(k)) }

// Holder is one kind of memory of a stream, a client or an account.
type Holder struct {
	Kind    Kind   `json:"kind"`
	Account string `json:"account"`
	Stream  string `json:"stream,omitempty"`
	Client  string `json:"client,omitempty"`
	Count   int64  `json:"count,omitempty"` // 0 if only the bytes are known
	Bytes   int64  `json:"bytes"`           // an estimate
}

// Describe returns a text such as: 20000 MQTT filters of client "pump" in account $G.
func Describe(h Holder) string {
	text := Noun(h.Kind)
	if h.Count > 1 {
		text = strconv.FormatInt(h.Count, 10) + " " + text
	}
	switch {
	case h.Stream != "":
		text += fmt.Sprintf(" of stream %q", h.Stream)
	case h.Client != "":
		text += fmt.Sprintf(" of client %.100q", h.Client)
	}
	if h.Account != "" {
		text += " in account " + h.Account
	}
	return text
}

const (
	// Listed is the longest result of Ranking.List.
	Listed = 5
	// leastBytes keeps the list of a small site empty.
	leastBytes = 1 << 20
)

// Total is the sum over the holders of one kind.
type Total struct {
	Count, Bytes int64
	Largest      Holder
}

// Ranking keeps the largest holders, and a total for each kind. Its zero value is ready for use.
type Ranking struct {
	largest []Holder // the largest first
	totals  map[Kind]Total
}

func compare(a, b Holder) int {
	if a.Bytes != b.Bytes {
		return cmp.Compare(b.Bytes, a.Bytes)
	}
	return cmp.Or(cmp.Compare(a.Kind, b.Kind), cmp.Compare(a.Account, b.Account), cmp.Compare(a.Stream, b.Stream), cmp.Compare(a.Client, b.Client))
}

// Add takes a holder. The order of the calls has no effect on the result.
func (r *Ranking) Add(h Holder) {
	if h.Bytes <= 0 {
		return
	}
	if r.totals == nil {
		r.totals = map[Kind]Total{}
	}
	total := r.totals[h.Kind]
	total.Count += h.Count
	total.Bytes += h.Bytes
	if compare(h, total.Largest) < 0 {
		total.Largest = h
	}
	r.totals[h.Kind] = total
	if h.Bytes >= leastBytes {
		at, _ := slices.BinarySearchFunc(r.largest, h, compare)
		r.largest = slices.Insert(r.largest, at, h)
		r.largest = r.largest[:min(len(r.largest), Listed)]
	}
}

// List returns the largest holders, the largest first. If all holders of a kind are small, their sum stands for them, without a name.
func (r *Ranking) List() []Holder {
	all := slices.Clone(r.largest)
	for kind, total := range r.totals {
		if total.Bytes >= leastBytes && total.Largest.Bytes < leastBytes {
			all = append(all, Holder{Kind: kind, Count: total.Count, Bytes: total.Bytes})
		}
	}
	slices.SortFunc(all, compare)
	return all[:min(len(all), Listed)]
}

// LargestKind returns the kind that takes most of the memory budget. It can be spread over many small holders.
func (r *Ranking) LargestKind() (largest Total) {
	for kind, total := range r.totals {
		isInBudget := kind != Subscriptions && kind != Unsent && kind != NATSConnections
		if isInBudget && cmp.Or(cmp.Compare(largest.Bytes, total.Bytes), compare(total.Largest, largest.Largest)) < 0 {
			largest = total
		}
	}
	return largest
}
