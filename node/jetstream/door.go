package jetstream

import (
	"holdfast/node/jetstream/internal/advisory"
	"holdfast/node/jetstream/internal/api"
	"holdfast/node/jetstream/internal/backup"
	"holdfast/node/jetstream/internal/consume"
	"holdfast/node/jetstream/internal/counter"
	"holdfast/node/jetstream/internal/deadletter"
	"holdfast/node/jetstream/internal/describe"
	"holdfast/node/jetstream/internal/direct"
	"holdfast/node/jetstream/internal/env"
	"holdfast/node/jetstream/internal/migration"
	"holdfast/node/jetstream/internal/outbox"
	"holdfast/node/jetstream/internal/publish"
	"holdfast/node/jetstream/internal/readers"
	"holdfast/node/jetstream/internal/report"
	"holdfast/node/jetstream/internal/source"
	"holdfast/node/jetstream/internal/window"
	"holdfast/node/serving/frontend"
)

// Door is the JetStream front end of one account on one node. See the package documentation.
type Door struct {
	options Options
	queue   *Queue
	env     *env.Env

	api       api.Service
	publisher publish.Publisher
	consumers consume.Set
	readers   readers.Service
	direct    direct.Service
	sources   source.Set
	backups   backup.Service
	migration migration.Service
	outbox    outbox.Drainer
	letters   deadletter.Mover
	reports   report.Service

	advisor   advisory.Advisor
	describer describe.Describer
	counters  counter.Totals

	stale staleLog
	busy  busyResponse
}

func (d *Door) leads() bool { return d.env.Batcher.Leads() }

// Flush lets each component add its commands, and proposes as many batches as may be in flight.
// While a batch is in flight, the open batch waits until it is worth a write of its own.
func (d *Door) Flush() {
	d.direct.Flush()
	d.readers.Flush()
	d.reports.Flush()
	if !d.leads() {
		return
	}
	d.outbox.Flush()
	d.letters.Flush()
	d.sources.Flush()
	d.backups.Flush()
	d.api.Flush()
	d.consumers.Flush()
	d.env.Batcher.Flush(d.api.ReadsWait() || d.direct.ReadsWait())
	d.consumers.SendEarly()
}

// Wake returns the log's time, in nanoseconds, at which Flush has work even if nothing else
// happens until then, or 0 for never. A caller that ignores it delays batches until the next Tick.
func (d *Door) Wake() int64 { return earlier(d.readers.Wake(), d.wakeOthers()) }

// earlier returns the earlier of two times, where 0 stands for never.
func earlier(a, b int64) int64 {
	if a == 0 || b == 0 {
		return max(a, b)
	}
	return min(a, b)
}

// wakeOthers is Wake for all components but the readers.
func (d *Door) wakeOthers() int64 {
	leads := d.leads()
	if d.reports.HasWork() || d.direct.HasWork() ||
		leads && (d.api.HasWork() || d.consumers.HasWork() || d.backups.HasWork() || d.outbox.HasWork() || d.letters.HasWork()) ||
		(d.direct.CanSend() || leads && d.backups.CanSend()) && d.env.Bus.Pending() <= d.options.MaxOutbound {
		return d.options.Node.Now()
	}
	if !leads {
		return 0
	}
	at, ready := d.api.NextBarrier()
	if !ready {
		at = d.env.Batcher.Wake()
	}
	return earlier(at, d.consumers.Wake())
}

// HasDeadline implements frontend.Timed for consumers, schedules and messages that expire.
func (d *Door) HasDeadline(by int64) bool {
	// Only an empty bus wakes the loop, so the reads that wait for it need the ticks.
	if d.readers.HasDeadline(by) || d.direct.IsServing() || d.api.IsServing() {
		return true
	}
	if !d.leads() {
		return false
	}
	expiry := d.options.Machine.NextExpiry()
	return expiry != 0 && expiry <= by || d.consumers.HasDeadline(by) || d.publisher.HasDeadline(by)
}

// Tick does the work that is due: it expires pull requests, sends heartbeats, redelivers, removes
// unused consumers, and advances the log's clock if the machine waits for that.
func (d *Door) Tick(now int64) {
	d.env.Reader.Trim()
	d.direct.Tick(now)
	d.readers.Tick(now)
	d.consumers.Windows().Tick(now)
	d.publisher.ReportUnforwarded()
	if !d.leads() {
		return
	}
	d.consumers.Tick(now)
	d.sources.Tick(now)
	d.publisher.Tick(now)
	d.outbox.Tick(now)
	d.letters.Tick(now)
	d.counters.Tick(now)
	d.api.ResumeReads(now)
	d.api.ResumePurges()
	d.stale.log(d.options.Logger, &d.consumers, now)
	d.consumers.ResumeStalled()
	d.env.Batcher.Tick(now)
}

// Barriered ends a barrier. With ok, this node has applied every entry that was acknowledged before
// the barrier started. Without ok, the waiting requests wait for another barrier.
func (d *Door) Barriered(context uint64, ok bool) {
	if !d.direct.Barriered(context, ok) && !d.readers.Barriered(context, ok) {
		d.api.Barriered(context, ok)
	}
}

// OpenDirect starts to serve direct reads as soon as a barrier has passed. The machine may be
// behind until then.
func (d *Door) OpenDirect() { d.direct.Open() }

// KeepsUp reports whether this node has shown since OpenDirect that it applies the leader's commits.
func (d *Door) KeepsUp() bool { return d.direct.KeepsUp() }

// CloseDirect stops serving direct reads. Waiting reads get the status "no responders". It also suspends the
// ordered consumers on this node.
func (d *Door) CloseDirect() {
	d.direct.Close()
	d.readers.Suspend()
}

// MemberLinked reports that the link to another member has come up.
func (d *Door) MemberLinked(name string) { d.readers.MemberLinked(name) }

// MemberUnlinked reports that the link to another member is lost.
func (d *Door) MemberUnlinked(name string) { d.readers.MemberUnlinked(name) }

// Receive takes a frame of the account's Door on another member. It keeps body.
func (d *Door) Receive(from string, body []byte) error {
	if window.IsFrame(body) {
		return d.consumers.Windows().Receive(from, body, d.env.Node.Now())
	}
	if publish.IsFrame(body) {
		return d.publisher.Receive(body)
	}
	return d.readers.Receive(from, body)
}

// Retire ends the ordered consumers on this node and tells their clients, when the store closes or the account is removed.
func (d *Door) Retire() {
	d.readers.Retire()
	d.queue.SetOwner(d.env.Account, nil)
}

// Report starts to answer monitoring requests, until Silence.
func (d *Door) Report() { d.reports.Start() }

// Silence stops answering monitoring requests, when the node stops or its store is replaced.
func (d *Door) Silence() { d.reports.Stop() }

// Tell builds a report of the given kind, such as VARZ, for a request with that payload. It calls
// told once with the response, or with nil if there is none because only the leader was asked. It
// does not call told if Silence comes before the report is finished.
func (d *Door) Tell(kind string, payload []byte, told func(body []byte)) {
	d.reports.Build(kind, payload, told)
}

// ReportPulls reports the pull requests that wait here, by their reply subjects and their first demand. It calls report
// with true for each request that arrived since the last call and still waits. With ended, it also calls report
// with false for each reported request that has ended since the last such call. If this node dies,
// only the nodes that know of a request can ask its client to send it again.
func (d *Door) ReportPulls(ended bool, report func(reply string, demand frontend.Demand, waits bool)) {
	d.consumers.Waits(ended, report)
}

// RecallPulls asks a client to send its pull requests again, because they waited at a leader that is gone. Any node
// can do that. Some clients need the demand of those requests to ask again at once.
func (d *Door) RecallPulls(reply string, demand frontend.Demand) {
	d.consumers.Recall([]byte(reply), demand)
}

// Sources appends the state of each source and mirror of the account to a list. Only a leader has any.
func (d *Door) Sources(list []frontend.Source) []frontend.Source { return d.sources.States(list) }

// Outbound appends the state of each stream that is copied across a leaf connection. Only a leader has any.
func (d *Door) Outbound(list []frontend.Outbound) []frontend.Outbound {
	return d.consumers.Outbound(list)
}
