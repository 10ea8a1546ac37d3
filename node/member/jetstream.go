package member

import (
	"slices"

	"holdfast/node/jetstream"
	"holdfast/node/member/internal/declare"
	"holdfast/node/serving/frontend"
)

// This, mqtt*.go and streaming.go are the only files of the member that know a client protocol.

// Bus is an account's attachment to the NATS server. The sessions of a member use it in turn.
type Bus interface {
	jetstream.Bus
	// Unrouted returns those of the members to whose NATS servers this server has no route.
	Unrouted(members ...string) []string
	// SubscribeLocal is Subscribe for the messages that enter the cluster at this member's server. They go to [Member.HandleLocal].
	SubscribeLocal(subject, queue string)
	UnsubscribeLocal(subject, queue string)
	// Fence returns a number that goes to [Member.Fenced] once the server has acted on all earlier calls.
	Fence() uint64
}

// batchLimits is the type of Options.Batches.
type batchLimits = jetstream.BatchLimits

// buildFrontends builds the front ends of a new session, in the order of Options.Accounts. Every
// session thus gives a front end the same place.
func buildFrontends(b *frontendBuilder) {
	for index := range b.options.Accounts {
		buildAccount(b, index)
	}
}

// buildAccount builds the JetStream server of an account, and its front ends for NATS Streaming and MQTT.
func buildAccount(b *frontendBuilder, index int) {
	b.add(b.options.Accounts[index].Name, index, func(node frontend.Node) frontend.Frontend {
		options := jetStreamOptions(b, index)
		options.Node, options.Random = node, b.options.random()
		return jetstream.New(options)
	})
	buildStreaming(b, index)
	buildBroker(b, index)
}

// reconfigureJetStream gives the JetStream server of an account the present options.
func reconfigureJetStream(b *frontendBuilder, index int, f frontend.Frontend) {
	f.(*jetstream.Door).Reconfigure(jetStreamOptions(b, index))
}

// AckPrefix is jetstream.Door.AckPrefix for an account of the state machine. It is "" if the member does not serve that account.
func (m *Member) AckPrefix(account string) string {
	index := slices.IndexFunc(m.options.Accounts, func(a Account) bool { return a.Name == account && a.Bus != nil })
	if s := m.session; index >= 0 && !s.closed {
		return s.frontends.At(s.served[index].first).(*jetstream.Door).AckPrefix()
	}
	return ""
}

func jetStreamOptions(b *frontendBuilder, index int) jetstream.Options {
	o, account := b.options, &b.options.Accounts[index]
	return jetstream.Options{
		Machine: b.machine, Queue: b.queue, Logger: o.Logger,
		Account: account.Name, Group: b.secretGroup(account.Group), System: account.System, Imports: account.Imports,
		Bus: account.Bus, Limits: account.Limits, Allowed: account.Allowed, ScopedReplies: account.ScopedReplies, Rights: account.Rights,
		Name: o.Name, CountMembers: b.members, Served: b.served, Titles: b.titles, Domain: o.Domain, ScopedRequests: account.ScopedRequests,
		Server: o.Server, Inspect: o.Inspect, Reload: o.Reload, Storage: o.Storage, DiskBytes: o.DiskBytes, Zone: o.Zone,
		MaxPayload: o.MaxPayload, MaxQueued: o.MaxQueued, Batches: o.Batches, CopyRate: o.CopyRate, PrefersScopedReplies: account.PrefersScopedReplies,
		Incomplete: b.incomplete, Fenced: func(reply []byte) bool { return b.isFenced(account.Name, reply) },
	}
}

// The member finds the optional interfaces at run time, so a changed signature must fail here.
var _ interface {
	frontend.Observer
	frontend.Forwardable
	frontend.Stopper
	frontend.FollowerReader
	frontend.Recaller
	frontend.Reporter
	frontend.Correspondent
	frontend.Sourcer
	frontend.Outbounder
	declare.API
} = (*jetstream.Door)(nil)

// presence returns a subject that has a subscriber exactly while a leader serves the account.
func presence(account *Account) string { return jetstream.Presence(account.System) }
