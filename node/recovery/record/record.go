package record

import (
	"slices"

	"holdfast/internal/forecast"
	"holdfast/mesh"
	"holdfast/protocol"
)

// maxLineages bounds each list of lineages. A site on RAM disks founds one at every boot.
const maxLineages = 64

// version 2 has added Unused and Accepted. Release 0.8 writes no version. It reads every version, and drops the fields
// that it does not know when it serves.
const version = 2

// Record is the content of the file. A later release may only add fields.
type Record struct {
	Version int    `json:"version,omitempty"`
	Cluster string `json:"cluster,omitempty"`
	// History is the first lineage of the log that the member has served. Ancestry has the lineages of all logs that it has
	// served, so that an old restore does not pass for a new order. The most recent come last.
	History  protocol.Lineage   `json:"history,omitzero"`
	Ancestry []protocol.Lineage `json:"ancestry,omitempty"`
	// Reached is an entry that the member has applied, and Opening is the use of the store in which it did.
	Reached mesh.Position `json:"reached,omitzero"`
	Opening Opening       `json:"opening,omitzero"`
	// Forked is a lineage in which the member has gone on from an older copy of its store. Each of the two stores has writes
	// that the other lacks, and their positions cannot tell them apart.
	Forked protocol.Lineage `json:"forked,omitzero"`
	// Left has the lineages that an operator has left, by a restore or by starting empty.
	Left []protocol.Lineage `json:"left,omitempty"`
	// Restored says that a restore has made a store here, and that the member has not served since.
	Restored bool `json:"restored,omitempty"`
	// Unused says that the member has stopped in order with a log that has no data, and has not run since. There is no
	// mark for the opposite, because a lost write must not make a used member look unused.
	Unused bool `json:"unused,omitempty"`
	// Accepted are the directories in which `holdfast reload --allow-loss` lets the member start empty once.
	Accepted Paths `json:"accepted,omitzero"`
	// AllowsOlder says that an operator has run `holdfast found --older`, and that the member has not served since.
	AllowsOlder bool `json:"allows_older,omitempty"`
	// Logins is a copy of the file in the store's directory, for a member that loses that directory.
	Logins forecast.Logins `json:"logins,omitzero"`

	Store   Place `json:"store,omitzero"`
	Archive Place `json:"archive,omitzero"`

	// Stop is the last orderly stop of a member with an archive. Resumed says that the member may have gone on since.
	Stop    mesh.Position `json:"stop,omitzero"`
	Resumed bool          `json:"resumed,omitempty"`

	Loss Loss `json:"loss,omitzero"`

	isFromMark bool // Stop comes from the files of release 0.7, which do not say how far the member has come
}

// Opening names one use of a store. A copy of the store from before that use repeats its boot counter.
type Opening struct {
	Store protocol.StoreID `json:"store"`
	Boot  uint64           `json:"boot"`
}

// Loss says that the cluster lacks data which this member has served. The zero value stands for none.
type Loss struct {
	Missing mesh.Position    `json:"missing"`
	In      protocol.Lineage `json:"in"`     // the lineage that lacks it
	IsTotal bool             `json:"total"`  // the cluster has another history
	Places  string           `json:"places"` // where the data was, in words
	// IsFork is true if the member has served two copies of its store, and either may have writes that the other lacks.
	IsFork bool `json:"fork,omitempty"`
}

// Log describes the log that a member serves.
type Log struct {
	Foundings []protocol.Founding // oldest first; at least one
	Applied   uint64
	Opening   Opening
	// BeganHere is true if the member has taken part in the first founding, and has not joined a living cluster.
	BeganHere bool
	// Inherited is nil unless the member leads. It reports whether the log had an entry at that index before the election.
	Inherited func(index uint64) bool
}

func lineageOf(f protocol.Founding) protocol.Lineage { return protocol.Lineage(f.Attempt) }

func (l Log) lineage() protocol.Lineage { return lineageOf(l.Foundings[len(l.Foundings)-1]) }

// isKeptBy reports whether a log has everything that the record knows of.
func (r *Record) isKeptBy(log Log, store Place) bool {
	at := foundings(log.Foundings).index(r.Reached.Lineage)
	switch {
	case at < 0:
		return r.Reached.Lineage.Blank()
	case at < len(log.Foundings)-1:
		wasServedBefore := slices.Contains(r.Ancestry, lineageOf(log.Foundings[at+1])) // so it branched off before the last run
		return !wasServedBefore && r.Reached.Index < log.Foundings[at+1].Index
	case log.Inherited == nil: // a follower gets what it lacks, and the leader judges its own log
		return true
	}
	isOlderCopy := log.Opening.Store == r.Opening.Store && log.Opening.Boot <= r.Opening.Boot
	mayBeOtherFork := r.Forked == r.Reached.Lineage && !store.IsSame(r.Store.Location)
	return !isOlderCopy && !mayBeOtherFork && log.Inherited(r.Reached.Index)
}

// unknown returns the foundings after the last one that the member has served or left.
func (r *Record) unknown(foundings []protocol.Founding) []protocol.Founding {
	for i, f := range slices.Backward(foundings) {
		if slices.Contains(r.Ancestry, lineageOf(f)) || slices.Contains(r.Left, lineageOf(f)) {
			return foundings[i+1:]
		}
	}
	return foundings
}

// serve judges a log by the record, and then makes the record describe it. mayBeEmpty is the operator's consent to a new history.
func (r *Record) serve(cluster string, log Log, store Place, mayBeEmpty bool) {
	history, unknown := lineageOf(log.Foundings[0]), r.unknown(log.Foundings)
	isOtherHistory := history != r.History
	// A second restore of one backup repeats its lineage, so only the founding behind it is new.
	sinceKnown := log.Foundings[max(0, len(log.Foundings)-len(unknown)-1):]
	isRestored := len(unknown) > 0 && slices.ContainsFunc(sinceKnown, func(f protocol.Founding) bool { return f.Voter.IsBackup() })
	// But the member on which a restore is repeated has noted that. Otherwise it has found a copy of the first restore's store.
	if isRestored && len(unknown) == 1 && unknown[0].Voter.Store == log.Opening.Store {
		isRestored = r.Restored
	}
	namesItsLoss := slices.ContainsFunc(unknown, func(f protocol.Founding) bool { return f.Loss != protocol.Loss{} })
	isSpare := isOtherHistory && cluster != r.Cluster && !log.BeganHere
	switch {
	case isRestored || (isOtherHistory && mayBeEmpty):
		r.leave(r.Ancestry)
		r.Loss = Loss{}
	case isSpare: // it has joined another cluster, which has lost nothing
		r.Loss = Loss{}
	case !r.isKeptBy(log, store) && !namesItsLoss:
		r.Loss = Loss{Missing: r.Reached, In: log.lineage(), IsTotal: isOtherHistory, Places: r.describePlaces()}
		r.Loss.IsFork = r.Forked == log.lineage()
		if slices.Contains(r.Ancestry, log.lineage()) {
			r.Forked = log.lineage()
		}
	}
	continued := sinceRestore(log.Foundings)
	if slices.ContainsFunc(r.Left, continued.has) { // an operator has put the old stores back, and so left all that came after them
		r.leave(r.Ancestry)
	}
	r.Left = slices.DeleteFunc(r.Left, continued.has)
	r.Cluster = cluster
	r.History = history
	r.Restored = false
	r.AllowsOlder = false
	for _, f := range newest(log.Foundings) {
		r.Ancestry = withLast(r.Ancestry, lineageOf(f))
	}
	r.Reached = mesh.Position{Lineage: log.lineage(), Index: log.Applied}
	r.Opening = log.Opening
	r.Store = store
}

func (r *Record) leave(lineages []protocol.Lineage) {
	for _, lineage := range lineages {
		r.Left = withLast(r.Left, lineage)
	}
}

// withLast adds a lineage to the end of a list, or moves it there.
func withLast(list []protocol.Lineage, last protocol.Lineage) []protocol.Lineage {
	list = slices.DeleteFunc(list, func(l protocol.Lineage) bool { return l == last })
	return newest(append(list, last))
}

// foundings are oldest first.
type foundings []protocol.Founding

func (all foundings) index(lineage protocol.Lineage) int {
	return slices.IndexFunc(all, func(f protocol.Founding) bool { return lineageOf(f) == lineage })
}

func (all foundings) has(lineage protocol.Lineage) bool { return all.index(lineage) >= 0 }

// sinceRestore returns the last restore and the foundings after it, or all foundings if there is no restore.
func sinceRestore(all foundings) foundings {
	for i, f := range slices.Backward(all) {
		if f.Voter.IsBackup() {
			return all[i:]
		}
	}
	return all
}

// explain reports whether a restore, or a founding that names its loss, accounts for missing entries of a lineage.
func (all foundings) explain(lineage protocol.Lineage) bool {
	return slices.ContainsFunc(all[all.index(lineage)+1:], func(f protocol.Founding) bool {
		return f.Voter.IsBackup() || (f.Loss != protocol.Loss{} && f.Attempt.Epoch > lineage.Epoch)
	})
}

func (r *Record) accepts(paths Paths) bool { return r.Accepted.Store != "" && r.Accepted == paths }

// forgetUnused makes sure that nobody misses the unused log that the member has served last. A loss from before that log
// stays, unless the next log has the lost history again. serve then judges how much of it has returned.
func (r *Record) forgetUnused(next Log) {
	r.Reached = mesh.Position{}
	switch all := foundings(next.Foundings); {
	case r.Loss == Loss{} || all.has(r.Loss.In):
	case all.has(r.Loss.Missing.Lineage):
		r.Reached, r.History, r.Loss = r.Loss.Missing, lineageOf(all[0]), Loss{}
	default:
		r.Loss.In = next.lineage()
	}
}

func newest[T any](list []T) []T { return list[max(0, len(list)-maxLineages):] }

func (r *Record) describePlaces() string {
	if r.Archive.Path == "" {
		return r.Store.String()
	}
	return r.Store.String() + " and " + r.Archive.String()
}

// precedes reports whether a position is later than everything in the record, which is stale then.
func (r *Record) precedes(p mesh.Position) bool {
	isAfter := func(known mesh.Position) bool {
		return p.Lineage.Epoch > known.Lineage.Epoch || (p.Lineage == known.Lineage && p.Index > known.Index)
	}
	return !r.isFromMark && isAfter(r.Stop) && isAfter(r.Reached) && !slices.Contains(r.Left, p.Lineage)
}
