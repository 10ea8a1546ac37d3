package jetstream

import (
	"cmp"
	"slices"

	"holdfast/node/internal/frontend"
	"holdfast/node/jetstream/internal/advisory"
	"holdfast/node/jetstream/internal/api"
	"holdfast/node/jetstream/internal/backup"
	"holdfast/node/jetstream/internal/consume"
	"holdfast/node/jetstream/internal/counter"
	"holdfast/node/jetstream/internal/describe"
	"holdfast/node/jetstream/internal/direct"
	"holdfast/node/jetstream/internal/migration"
	"holdfast/node/jetstream/internal/outbox"
	"holdfast/node/jetstream/internal/publish"
	"holdfast/node/jetstream/internal/report"
	"holdfast/node/jetstream/internal/request"
	"holdfast/node/jetstream/internal/respond"
	"holdfast/node/jetstream/internal/source"
	"holdfast/node/jetstream/internal/wire"
	"holdfast/node/machine"
)

// New returns a Door that follows.
func New(options Options) *Door {
	options.setDefaults()
	d := &Door{options: options, account: options.Machine.Account(options.Account), queue: cmp.Or(options.Queue, &Queue{})}
	d.batcher = frontend.NewBatcher(frontend.BatcherOptions{
		Owner: (*hooks)(d), Queue: d.queue, Node: options.Node, Machine: options.Machine,
		Account: options.Account, Logger: options.Logger, MaxInFlight: options.MaxInFlight, MaxQueued: options.MaxQueued,
	})
	d.handoff = frontend.NewHandoff(d.batcher, (*hooks)(d))
	d.reader = frontend.NewReader(options.Node, options.Logger)
	d.connect()
	return d
}

// connect gives each component its collaborators and settings.
func (d *Door) connect() {
	o := &d.options
	trusted := &loopback{Bus: forwardingBus(o, d.queue.Requests()), sources: &d.sources, consumers: &d.consumers}
	d.bus = guard{trusted}
	d.subscriptions = wire.NewSubscriptions(d.bus, o.Group, d.leads)
	barriers := frontend.NewBarriers(d.batcher, d.handoff)
	admission, accountName, decoder := d.batcher.Admission(), wire.AccountName(o.Account), request.Decoder{Strict: o.Storage.Strict}

	d.responder.Init(respond.Deps{Bus: d.bus, Imports: o.Imports})
	d.counters.Init(counter.Deps{Batcher: d.batcher, Reader: d.reader, MaxPayload: o.MaxPayload})
	d.describer.Init(describe.Deps{
		Account: d.account, Node: o.Node, Consumers: &d.consumers, Sources: &d.sources, Domain: o.Domain,
		Members: o.members,
	})
	d.advisor.Init(advisory.Deps{
		Account: d.account, Machine: o.Machine, Node: o.Node, Bus: d.bus, Trusted: trusted, Logger: o.Logger,
		Random: o.Random, Handoff: d.handoff, Publisher: &d.publisher, AccountName: accountName, System: o.System,
		Domain: o.Domain, NodeName: o.Name,
	})

	d.api.Init(api.Deps{
		Account: d.account, Machine: o.Machine, Node: o.Node, Bus: d.bus, Logger: o.Logger, Random: o.Random,
		Batcher: d.batcher, Admission: admission, Handoff: d.handoff, Barriers: barriers, Reader: d.reader,
		Responder: &d.responder, Advisor: &d.advisor, Decoder: decoder, Describer: &d.describer,
		Publisher: &d.publisher, Consumers: &d.consumers, Sources: &d.sources, Backups: &d.backups, Migrations: &d.migration,
		IsLeading: d.isLeading, AccountName: accountName, System: o.System, Domain: o.Domain, NodeName: o.Name,
		Limits: o.Limits, Allowed: o.Allowed, MaxResponse: o.MaxAnswer,
	})
	d.publisher.Init(publish.Deps{
		Account: d.account, Machine: o.Machine, Node: o.Node, Bus: d.bus, Logger: o.Logger, Batcher: d.batcher,
		Admission: admission, Handoff: d.handoff, Reader: d.reader, Responder: &d.responder, Advisor: &d.advisor,
		Counters: &d.counters, Consumers: &d.consumers, Domain: o.Domain, LoadZone: o.Zone,
		Subscriptions: d.subscriptions, BatchLimits: o.Batches,
	})
	d.consumers.Init(consume.Deps{
		Account: d.account, Machine: o.Machine, Node: o.Node, Bus: d.bus, ServerBus: o.Bus, Logger: o.Logger,
		Random: o.Random, Batcher: d.batcher, Admission: admission, Barriers: barriers, Reader: d.reader,
		Responder: &d.responder, Advisor: &d.advisor, Publisher: &d.publisher, Sources: &d.sources, API: &d.api,
		Subscriptions: d.subscriptions, Scope: wire.Scope(o.Domain, accountName), ScopedReplies: o.ScopedReplies,
		Members: o.members, MaxPayload: o.MaxPayload, MaxOutbound: o.MaxOutbound,
	})
	d.outbox.Init(outbox.Deps{
		Account: d.account, Node: o.Node, Logger: o.Logger, Batcher: d.batcher, Reader: d.reader, Advisor: &d.advisor,
		Publisher: &d.publisher,
	})
	d.direct.Init(direct.Deps{
		Account: d.account, Machine: o.Machine, Node: o.Node, Bus: d.bus, Handoff: d.handoff, Barriers: barriers,
		Reader: d.reader, Responder: &d.responder, Publisher: &d.publisher, MaxOutbound: o.MaxOutbound,
	})
	d.sources.Init(source.Deps{
		Account: d.account, Node: o.Node, Bus: d.bus, Trusted: trusted, Logger: o.Logger, Random: o.Random,
		Batcher: d.batcher, Admission: admission, Handoff: d.handoff, Reader: d.reader, Counters: &d.counters,
		Publisher: &d.publisher, Consumers: &d.consumers, Route: d.route, AccountName: accountName, Domain: o.Domain,
		Limits: o.Limits,
	})
	d.backups.Init(backup.Deps{
		Account: d.account, Machine: o.Machine, Node: o.Node, Bus: d.bus, Logger: o.Logger, Random: o.Random,
		Batcher: d.batcher, Admission: admission, Reader: d.reader, Subscriptions: d.subscriptions, Advisor: &d.advisor,
		Decoder: decoder, Describer: &d.describer, Publisher: &d.publisher, API: &d.api, AccountName: accountName,
		Domain: o.Domain, Limits: o.Limits, MaxPayload: o.MaxPayload, MaxOutbound: o.MaxOutbound,
	})
	d.migration.Init(migration.Deps{
		Account: d.account, Node: o.Node, Logger: o.Logger, Batcher: d.batcher, Admission: admission, Decoder: decoder,
		Publisher: &d.publisher, API: &d.api, Limits: o.Limits, MaxPayload: o.MaxPayload,
	})
	d.reports.Init(report.Deps{
		Machine: o.Machine, Node: o.Node, Bus: d.bus, Logger: o.Logger, Describer: &d.describer, Peers: d.peers,
		Self: d.peer(), Current: d.isCurrent, System: o.System, Domain: o.Domain, NodeName: o.Name,
		Members: o.members, Limits: o.Limits, ServerInfo: o.Server, InspectServer: o.Inspect, Reload: o.Reload,
		ServedAccounts: o.Served, Titles: o.Titles, StorageConfig: o.Storage, MaxResponse: o.MaxAnswer,
	})
}

// hooks is the Door as package frontend sees it. It keeps these methods out of the Door's API.
type hooks Door

// BeforeClose adds settled notices, acks and deliveries to the batch that is closing.
func (h *hooks) BeforeClose() {
	h.outbox.BeforeClose()
	h.consumers.BeforeClose()
}

// Forwardable is false for the messages of sources and mirrors, which the next leader restarts.
func (*hooks) Forwardable(subject []byte) bool { return !source.IsForFetcher(subject) }

// RefuseHold responds to a publisher that the node is busy.
func (h *hooks) RefuseHold(m Message) {
	if header, payload := RefuseBusy(m); payload != nil && len(m.Reply) > 0 {
		h.bus.Publish(m.Reply, nil, header, payload)
	}
}

func (d *Door) peer() report.Peer {
	return report.Peer{Account: d.account, Allowed: d.options.Allowed, Describer: &d.describer, API: &d.api}
}

// peers returns the Doors of the Queue that do not follow.
func (d *Door) peers() []report.Peer {
	var peers []report.Peer
	for _, owner := range d.batcher.Owners() {
		if h, ok := owner.(*hooks); ok {
			peers = append(peers, (*Door)(h).peer())
		}
	}
	return peers
}

// isLeading reports whether one of the peers serves the account.
func (d *Door) isLeading(account *machine.Account) bool {
	return slices.ContainsFunc(d.peers(), func(p report.Peer) bool { return p.Account == account })
}

// isCurrent reports whether this node leads or keeps up with the leader.
func (d *Door) isCurrent() bool { return d.direct.KeepsUp() || d.leads() }
