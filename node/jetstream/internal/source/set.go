package source

import (
	"cmp"
	"maps"
	"slices"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/node/jetstream/internal/consume"
	"holdfast/node/jetstream/internal/counter"
	"holdfast/node/jetstream/internal/env"
	"holdfast/node/jetstream/internal/publish"
	"holdfast/node/jetstream/internal/wire"
	"holdfast/node/machine"
	"holdfast/node/serving/frontend"
)

// Set runs the fetchers of all mirrors and sources of one account while this node leads.
type Set struct {
	*env.Env
	counters  *counter.Totals
	publisher *publish.Publisher
	consumers *consume.Set
	route     func(*frontend.Message) // takes a message as if it came from the bus

	all     []*fetcher
	of      map[machine.Incarnation][]*fetcher // by stream, in the order of its configuration
	local   map[string][]*fetcher              // fetchers that read a stream directly, by that stream's name
	work    []*fetcher                         // scheduled for the next Flush
	left    []*fetcher                         // closed fetchers that may still have a consumer at their origin
	removed []removedSources                   // at most one for each stream
	inboxes map[string]*fetcher                // by the subjects on which fetchers get responses and deliveries
	sites   map[string]*site                   // by name
	looped  []loopedMessage                    // between a fetcher and the API of this front end
	header  []byte                             // the header that is being built
	subject []byte                             // the subject that is being built
}

// Init prepares the Set. It calls no other component.
func (fs *Set) Init(
	e *env.Env, counters *counter.Totals, publisher *publish.Publisher,
	consumers *consume.Set, route func(*frontend.Message),
) {
	*fs = Set{Env: e, counters: counters, publisher: publisher, consumers: consumers, route: route}
	fs.Reset()
}

// Reset forgets all fetchers without closing them.
func (fs *Set) Reset() {
	for _, f := range fs.all {
		f.watchOrigin(nil)
	}
	fs.of = make(map[machine.Incarnation][]*fetcher)
	fs.local = make(map[string][]*fetcher)
	fs.inboxes = make(map[string]*fetcher)
	fs.sites = make(map[string]*site)
	fs.all, fs.work, fs.left, fs.looped, fs.header = nil, nil, nil, nil, nil
	fs.removed = nil
}

// OriginStored schedules the fetchers that read a stream directly, because the stream has new messages.
func (fs *Set) OriginStored(origin *machine.Stream) {
	for _, f := range fs.local[origin.Name()] {
		f.schedule()
	}
}

// Handle passes a message of the bus to the fetcher that subscribes to its subject. It returns false
// if there is none, or if a stream has to store the message too.
func (fs *Set) Handle(m *frontend.Message) (done bool) {
	if len(fs.inboxes) == 0 {
		return false
	}
	f := fs.inboxes[string(m.Subject)]
	if f == nil || f.remote.local { // deliveries of this front end's consumers come through Intercept
		return false
	}
	f.handle(m)
	return isControl(m) || fs.Account.Match(m.Subject) == nil
}

// IsControl reports whether a message is a response, a heartbeat or a flow control request without a
// payload for a fetcher. A source may name any subject for its deliveries, also that of a stream.
func (fs *Set) IsControl(m *frontend.Message) bool {
	if len(m.Payload) > 0 {
		return false
	}
	return IsForFetcher(m.Subject) || isControl(m) && fs.inboxes[string(m.Subject)] != nil
}

// openStream opens the fetchers for the mirror or the sources of a stream.
func (fs *Set) openStream(s *machine.Stream) {
	config := s.Config()
	if config.Mirror != nil {
		fs.open(s, config.Mirror, "")
	}
	for _, source := range config.Sources {
		fs.open(s, source, machine.SourceName(source))
	}
}

func (fs *Set) open(s *machine.Stream, source *server.StreamSource, name string) {
	f := &fetcher{set: fs, stream: s, source: source, name: name, broken: true}
	if source.FilterSubject != "" {
		f.filters = []string{source.FilterSubject}
	}
	for _, t := range source.SubjectTransforms {
		f.filters = append(f.filters, cmp.Or(t.Source, ">"))
		f.transforms = append(f.transforms, fs.transformer(t.Source, t.Destination))
	}
	wants, looks := machine.Covering(f.filters)
	f.wants, f.steps = wants, maxScanSteps/(1+looks/8)
	f.filterHash = wire.FilterHash(f.filters)
	f.renewReceipt()
	f.inheritSkips()
	f.joinSite()
	fs.all = append(fs.all, f)
	fs.of[s.Incarnation()] = append(fs.of[s.Incarnation()], f)
	if fs.readsDirectly(source) {
		fs.local[source.Name] = append(fs.local[source.Name], f)
	} else {
		f.remote = &remote{local: source.External == nil, name: f.sourcingName(), silence: OriginSilence}
	}
	f.schedule()
}

// transformer returns a subject mapping, or nil if subjects stay as they are.
func (fs *Set) transformer(from, to string) server.SubjectTransformer {
	t, err := server.NewSubjectTransform(from, to)
	if err != nil {
		fs.Logger.Error("subject transform cannot be used", "source", from, "destination", to, "error", err)
	}
	if err != nil || t == nil {
		return nil
	}
	return t
}

// readsDirectly reports whether a source is a stream of this account whose index the fetcher reads
// without a consumer. A stream with interest or work queue retention has to know of the fetcher, so it
// needs a consumer.
func (fs *Set) readsDirectly(source *server.StreamSource) bool {
	if source.External != nil || source.Consumer != nil {
		return false
	}
	origin := fs.Account.Stream(source.Name)
	return origin == nil || origin.Config().Retention == server.LimitsPolicy
}

// closeStream closes the fetchers of a stream.
func (fs *Set) closeStream(s *machine.Stream) {
	for _, f := range fs.of[s.Incarnation()] {
		f.close()
	}
	fs.sweep(s)
	fs.forgetRemoved(s)
}

// sweep forgets the closed fetchers of a stream. Their replacements are open by then.
func (fs *Set) sweep(s *machine.Stream) {
	gone := func(f *fetcher) bool { return f.gone }
	of := fs.of[s.Incarnation()]
	if !slices.ContainsFunc(of, gone) {
		return
	}
	for _, f := range of {
		if f.gone {
			fs.keepDuplicates(f)
		}
	}
	if of = slices.DeleteFunc(of, gone); len(of) > 0 {
		fs.of[s.Incarnation()] = of
	} else {
		delete(fs.of, s.Incarnation())
	}
	fs.all = slices.DeleteFunc(fs.all, gone)
	fs.deleteOrphans(s)
}

func (f *fetcher) close() {
	f.gone = true
	f.leaveSite()
	f.followConfig()
	if f.remote != nil {
		f.endRemote()
		if f.remote.name != "" {
			f.set.left = append(f.set.left, f)
		}
		return
	}
	f.watchOrigin(nil)
	list := slices.DeleteFunc(f.set.local[f.source.Name], func(o *fetcher) bool { return o == f })
	f.set.local[f.source.Name] = list
	if len(list) == 0 {
		delete(f.set.local, f.source.Name)
	}
}

// Stop closes all fetchers, before this node gives up leadership.
func (fs *Set) Stop() {
	for _, f := range fs.left {
		f.warnOfConsumer() // the next leader does not know of this consumer
	}
	for _, f := range fs.all {
		f.close()
	}
	fs.Reset()
}

// Start opens the fetchers of every stream.
func (fs *Set) Start() {
	fs.Reset()
	for _, s := range fs.Account.Streams() {
		fs.openStream(s)
	}
}

// updateStream follows a change of a stream's configuration. A fetcher whose source did not change
// continues, unless the name of its consumer has changed.
func (fs *Set) updateStream(s *machine.Stream) {
	config := s.Config()
	wanted := make(map[string]*server.StreamSource)
	if config.Mirror != nil {
		wanted[""] = config.Mirror
	}
	for _, source := range config.Sources {
		wanted[machine.SourceName(source)] = source
	}
	for _, f := range fs.of[s.Incarnation()] {
		source := wanted[f.name]
		if source != nil && sameSource(source, f.source) && (f.remote == nil || f.remote.name == f.sourcingName()) {
			f.source = source
			delete(wanted, f.name)
		} else {
			f.close()
		}
	}
	for _, name := range slices.Sorted(maps.Keys(wanted)) {
		fs.open(s, wanted[name], name)
		fs.warnOfIgnoredStart(s, wanted[name], name)
	}
	fs.sweep(s)
}

// warnOfIgnoredStart logs that an edited source continues beyond a start that none of the replaced sources had.
func (fs *Set) warnOfIgnoredStart(s *machine.Stream, source *server.StreamSource, name string) {
	seq, date := s.LastCopied(name)
	passed := source.OptStartSeq > 0 && source.OptStartSeq <= seq || source.OptStartTime != nil && source.OptStartTime.UnixNano() <= date
	hadIt := func(f *fetcher) bool { return f.gone && f.source.Name == source.Name && sameStart(f.source, source) }
	replaced := func(f *fetcher) bool { return f.gone }
	if of := fs.of[s.Incarnation()]; passed && slices.ContainsFunc(of, replaced) && !slices.ContainsFunc(of, hadIt) {
		fs.Logger.Warn("an edited source keeps its position, and ignores its new start; to copy from that start, remove the source, and then add it with a start that it has not had, such as an early opt_start_time",
			"stream", s.Name(), "source", source.Name, "filter", source.FilterSubject, "continues_at", seq+1)
	}
}

func sameStart(a, b *server.StreamSource) bool {
	sameTime := a.OptStartTime == nil && b.OptStartTime == nil ||
		a.OptStartTime != nil && b.OptStartTime != nil && a.OptStartTime.Equal(*b.OptStartTime)
	return a.OptStartSeq == b.OptStartSeq && sameTime
}

func sameSource(a, b *server.StreamSource) bool {
	sameConsumer := a.Consumer == nil && b.Consumer == nil || a.Consumer != nil && b.Consumer != nil && *a.Consumer == *b.Consumer
	return sameStart(a, b) && sameConsumer && machine.SourceName(a) == machine.SourceName(b)
}

// FollowStream updates the fetchers of a stream that was created, updated or deleted, and the fetchers
// that have this stream as their origin.
func (fs *Set) FollowStream(e *machine.Event) {
	if !fs.Batcher.Leads() {
		return
	}
	switch e.Kind {
	case machine.EventStreamCreated:
		fs.openStream(e.Stream)
	case machine.EventStreamUpdated:
		fs.updateStream(e.Stream)
	case machine.EventStreamDeleted:
		fs.closeStream(e.Stream)
	}
	fs.originChanged(e.Stream)
}

// originChanged checks the fetchers whose origin was created, updated or deleted. They may have to
// read it in another way now.
func (fs *Set) originChanged(s *machine.Stream) {
	for _, f := range slices.Clone(fs.all) {
		if f.source.External != nil || f.source.Name != s.Name() {
			continue
		}
		if direct := fs.readsDirectly(f.source); direct != (f.remote == nil) && !f.gone {
			f.close()
			fs.open(f.stream, f.source, f.name)
			fs.sweep(f.stream)
			continue
		}
		f.broken = f.broken || f.remote == nil
		f.schedule()
	}
}

// Flush delivers the looped messages and advances the scheduled fetchers.
func (fs *Set) Flush() {
	fs.runLoopback()
	if len(fs.work) == 0 {
		return
	}
	now := fs.Node.Now()
	work := fs.work
	fs.work = nil
	for _, f := range work {
		f.scheduled = false
		switch {
		case f.gone:
		case f.remote != nil:
			f.advanceRemote(now)
		default:
			f.advanceLocal(now)
		}
		if f.pruner != nil {
			f.pruner.advance(now)
		}
	}
}

// Tick schedules the fetchers whose timeout or retry is due.
func (fs *Set) Tick(now int64) {
	for _, f := range fs.all {
		f.adopt()
		f.watchLine(now)
		f.watchOutage()
		f.reportWhileWaiting()
		fs.ProposeGrowth(&f.gaps, now)
		f.followConfig()
		if f.pruner != nil {
			f.pruner.tick(now)
		}
		if f.retryAt != 0 && f.retryAt <= now || f.remote != nil && (f.remoteDue(now) || f.needsHoldTime() || f.hasOutdated()) {
			f.schedule()
		}
	}
}

// Describe describes the mirror or the sources of a stream for its info.
func (fs *Set) Describe(s *machine.Stream) (mirror *server.StreamSourceInfo, sources []*server.StreamSourceInfo) {
	for _, f := range fs.of[s.Incarnation()] {
		info := f.describe()
		if f.name == "" {
			return info, nil
		}
		info.Seq, _ = s.Taken(f.name)
		sources = append(sources, info)
	}
	return nil, sources
}
