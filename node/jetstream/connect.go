package jetstream

import (
	"cmp"
	"slices"

	"holdfast/node/jetstream/internal/consume"
	"holdfast/node/jetstream/internal/describe"
	"holdfast/node/jetstream/internal/env"
	"holdfast/node/jetstream/internal/report"
	"holdfast/node/jetstream/internal/request"
	"holdfast/node/jetstream/internal/wire"
	"holdfast/node/machine"
	"holdfast/node/serving/frontend"
)

// New returns a Door that follows.
func New(options Options) *Door {
	options.setDefaults()
	d := &Door{options: options, queue: cmp.Or(options.Queue, &Queue{})}
	o := &d.options
	batcher := frontend.NewBatcher(frontend.BatcherOptions{
		Owner: (*hooks)(d), Queue: d.queue, Node: o.Node, Machine: o.Machine,
		Account: o.Account, Logger: o.Logger, MaxInFlight: o.MaxInFlight, MaxQueued: o.MaxQueued,
	})
	forwarded := &forwarding{Bus: o.Bus, requests: d.queue.Requests(), node: o.Node, presence: Presence(o.System)}
	trusted := &loopback{Bus: forwarded, sources: &d.sources, consumers: &d.consumers}
	d.env = &env.Env{
		Account: o.Machine.Account(o.Account), Machine: o.Machine, Node: o.Node, Logger: o.Logger, Random: o.Random,
		Bus: guard{trusted}, TrustedBus: trusted, ServerBus: o.Bus,
		Subscriptions: wire.NewSubscriptions(guard{trusted}, o.Group),
		Batcher:       batcher, Requests: batcher.Requests(), Admission: batcher.Admission(),
		Barriers: frontend.NewBarriers(batcher), Reader: frontend.NewReader(o.Node, o.Logger),
		Decoder: request.Decoder{Strict: o.Storage.Strict}, Settings: o.settings(),
	}
	d.connect()
	d.queue.SetOwner(d.env.Account, (*hooks)(d))
	return d
}

// connect gives each component the others that it calls.
func (d *Door) connect() {
	e, o := d.env, &d.options
	d.counters.Init(e)
	d.advisor.Init(e, &d.publisher)
	peers := consume.Peers{
		LastBatchFor: d.publisher.LastBatchFor, StreamListens: d.publisher.Subscribes,
		FetcherListens: d.sources.Listens, DeferPull: d.api.DeferPull,
	}
	d.consumers.Init(e, &d.advisor, peers)
	d.readers.Init(e, &d.advisor, &d.consumers, peers, d.describer.Consumer)
	d.publisher.Init(e, &d.advisor, &d.counters, &d.consumers, o.Batches, o.Zone)
	d.outbox.Init(e, &d.advisor, &d.publisher)
	d.letters.Init(e, &d.publisher)
	d.direct.Init(e, &d.publisher)
	d.sources.Init(e, &d.counters, &d.publisher, &d.consumers, d.route)
	d.describer.Init(e, &d.consumers, &d.sources, &d.readers)
	d.backups.Init(e, &d.advisor, &d.describer, &d.publisher, d.api.Respond, d.consumers.Subscribed)
	d.migration.Init(e, &d.publisher, d.api.Respond)
	d.api.Init(e, &d.advisor, &d.describer, &d.publisher, &d.consumers, &d.readers, &d.sources, &d.backups, &d.migration, d.isLeading)
	d.reports.Init(e, report.Host{
		Self: d.peer(), Peers: d.peers, DescriberOf: d.describerOf, Current: d.isCurrent,
		Server: o.Server, Inspect: o.Inspect, Reload: o.Reload, Storage: o.Storage,
	})
}

// hooks is the Door as package frontend sees it. It keeps these methods out of the Door's API.
type hooks Door

// BeforeClose adds settled notices, counts of refusals, acks and deliveries to the batch that is closing.
func (h *hooks) BeforeClose() {
	h.outbox.BeforeClose()
	h.publisher.RecordRefusals()
	h.consumers.BeforeClose()
}

// WriteDeferred implements frontend.DeferredWriter, so that a purge or a reset overtakes no waiting ack.
func (h *hooks) WriteDeferred() { h.consumers.WriteAcks() }

func (d *Door) peer() report.Peer {
	return report.Peer{Account: d.env.Account, Allowed: d.options.Allowed, Describer: &d.describer, API: &d.api}
}

// peers returns the Doors of the Queue that lead.
func (d *Door) peers() []report.Peer {
	var peers []report.Peer
	for _, owner := range d.env.Batcher.Owners() {
		if h, ok := owner.(*hooks); ok {
			peers = append(peers, (*Door)(h).peer())
		}
	}
	return peers
}

// describerOf returns the Describer of the account's Door in any role, or else this Door's.
func (d *Door) describerOf(account *machine.Account) *describe.Describer {
	if h, ok := d.queue.OwnerOf(account).(*hooks); ok {
		return &h.describer
	}
	return &d.describer
}

// isLeading reports whether one of the peers serves the account.
func (d *Door) isLeading(account *machine.Account) bool {
	return slices.ContainsFunc(d.peers(), func(p report.Peer) bool { return p.Account == account })
}

// isCurrent reports whether this node leads or keeps up with the leader.
func (d *Door) isCurrent() bool { return d.direct.KeepsUp() || d.leads() }
