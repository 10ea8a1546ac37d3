package streaming

import (
	"maps"
	"slices"

	"holdfast/node/machine/internal/checkpoint"
	"holdfast/node/machine/internal/command"
	"holdfast/node/machine/internal/ram"
)

// Refusal says why a command changed nothing. Zero means that the command was not refused.
type Refusal uint8

// The refusals.
const (
	ClientIDInUse Refusal = iota + 1
	ConnIDInUse
	UnknownClient
	UnknownChannel
	UnknownSubscription
	TooManyChannels
	TooManySubscriptions
	OtherCase     // another channel has the name in a different case
	UnfitStream   // the stream that listens on the channel's subject cannot hold a channel
	DurableIsOpen // it has a subscription
	BadPosition   // of an import: a sequence is beyond the channel's last, or out of order
)

// Clock is the time of a command.
type Clock struct {
	Now  int64 // the entry's timestamp
	Slot int
}

func (c Clock) serial() uint64 { return uint64(c.Now) + uint64(c.Slot) + 1 }

// Estimated sizes in bytes without texts. They include the state that the leader's front end keeps.
const (
	ClientBytes       = 512
	ChannelBytes      = 768
	SubscriptionBytes = 768 // with a group of its own
)

// Registry is the state of one account. Callers outside the state machine only read it.
type Registry struct {
	account string
	streams Streams
	saved   *checkpoint.Writer

	clients       map[string]*Client
	connections   map[string]*Client // by connection ID; old clients have none
	channels      map[string]*Channel
	folded        map[string]*Channel // by foldCase of the name
	byStream      map[command.Incarnation][]*Channel
	byFilter      map[streamFilter][]*Channel
	subscriptions map[uint64]*Subscription // the open ones, by serial

	changed []object // since the last checkpoint
	memory  *int64   // the machine's estimate of its RAM, which includes this Registry
}

// streamFilter is the Stream and the Filter of a Binding.
type streamFilter struct {
	stream command.Incarnation
	filter string
}

// NewRegistry returns an empty Registry.
func NewRegistry(account string, streams Streams, saved *checkpoint.Writer, memory *int64) *Registry {
	return &Registry{
		account: account, streams: streams, saved: saved, memory: memory,
		clients: map[string]*Client{}, connections: map[string]*Client{},
		channels: map[string]*Channel{}, folded: map[string]*Channel{}, byStream: map[command.Incarnation][]*Channel{},
		byFilter: map[streamFilter][]*Channel{}, subscriptions: map[uint64]*Subscription{},
	}
}

// Client returns the client with that ID, or nil.
func (r *Registry) Client(id []byte) *Client { return r.clients[string(id)] }

// Connection returns the client with that connection ID, or nil.
func (r *Registry) Connection(connID []byte) *Client { return r.connections[string(connID)] }

// Channel returns the channel of that name, or nil.
func (r *Registry) Channel(name []byte) *Channel { return r.channels[string(name)] }

// ChannelInAnyCase returns the channel whose name equals name except for its case, or nil.
func (r *Registry) ChannelInAnyCase(name string) *Channel { return r.folded[foldCase(name)] }

// ChannelsOf returns the channels that live in a stream. The caller must not change the list.
func (r *Registry) ChannelsOf(stream command.Incarnation) []*Channel { return r.byStream[stream] }

// Subscription returns the open subscription with that serial, or nil.
func (r *Registry) Subscription(serial uint64) *Subscription { return r.subscriptions[serial] }

// Clients returns all clients, sorted by ID.
func (r *Registry) Clients() []*Client { return sortedValues(r.clients) }

// Channels returns all channels, sorted by name.
func (r *Registry) Channels() []*Channel { return sortedValues(r.channels) }

// Groups yields the groups of all channels, in no order. It may yield groups that were deleted meanwhile.
func (r *Registry) Groups(yield func(*Group) bool) {
	for _, c := range r.channels {
		for _, g := range slices.Clone(c.Groups) {
			if !yield(g) {
				return
			}
		}
	}
}

// ClientCount returns the number of clients.
func (r *Registry) ClientCount() int { return len(r.clients) }

func sortedValues[T any](m map[string]T) []T {
	values := make([]T, 0, len(m))
	for _, key := range slices.Sorted(maps.Keys(m)) {
		values = append(values, m[key])
	}
	return values
}

// foldCase lowers ASCII letters only. The Unicode tables change between versions of Go, and must
// not decide the state.
func foldCase(name string) string {
	folded := []byte(name)
	for i, c := range folded {
		if 'A' <= c && c <= 'Z' {
			folded[i] = c + 'a' - 'A'
		}
	}
	return string(folded)
}

func textBytes(texts ...string) (bytes int64) {
	for _, text := range texts {
		bytes += ram.TextBytes(len(text))
	}
	return bytes
}

func without[T comparable](list []T, element T) []T {
	at := slices.Index(list, element)
	return slices.Delete(list, at, at+1)
}
