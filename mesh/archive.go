package mesh

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"time"

	"holdfast/protocol"
)

// This file is rule P13. An archive is an old state of a member, so it has no part in any election. It
// only gives a blank member a log on which it can found a lineage.

// Position names a released entry. Those of one lineage never conflict, so it needs no term. The zero
// value names none.
type Position struct {
	Lineage protocol.Lineage
	Index   uint64
}

func (p Position) isAfter(o Position) bool {
	return p.Lineage.Epoch > o.Lineage.Epoch || (p.Lineage == o.Lineage && p.Index > o.Index)
}

// Archive describes the local archive of a member whose store is blank. The zero value stands for none.
type Archive struct {
	// End is the last entry that can be restored, and Date is its date in nanoseconds since 1970.
	End  Position
	Date int64
	// Term is that of End. An archive without it counts only if every store is blank.
	Term uint64
	// Stop is set if the member stopped in order, and has applied nothing since. The log up to Stop then
	// has every write that the member has acknowledged.
	Stop Position
	// Epoch is the highest founding epoch that the archive has had. It stays when End falls because of
	// corruption. It is at least 1 for an archive that is not empty, even if nothing of it can be read.
	Epoch uint64

	// Doubt says why the member may have data that it cannot describe, and names the remedy.
	// OtherSecret is true if the archive was written under another secret or another name.
	// Only the member itself knows these two.
	Doubt       string
	OtherSecret bool
}

// unproven is added to the date in the description of an archive with another secret or name. The cluster may have changed
// that while it had no store, or the archive is another cluster's. So it comes last.
const unproven = math.MinInt64

func (a *Archive) usable() bool { return a.End.Index > 0 }

// proven reports whether a description is that of a usable archive with the cluster's name and secret.
func (a *Archive) proven() bool { return a.usable() && a.Date&unproven == 0 }

// compare orders archives like survivors, by founding epoch and then by length.
func (a *Archive) compare(o *Archive) int {
	return cmp.Or(cmp.Compare(a.End.Lineage.Epoch, o.End.Lineage.Epoch), cmp.Compare(a.End.Index, o.End.Index))
}

// ArchiveLog is the log that was read from an archive, and lies staged beside the blank store. The zero
// value says that nothing could be read.
type ArchiveLog struct {
	LastIndex, LastTerm uint64
	Date                int64  // of the last entry, in nanoseconds since 1970
	Epoch               uint64 // the highest of its foundings and bumps
	// Foundings are oldest first. The last one began the lineage of the last entry.
	Foundings []protocol.Founding
	// Marks has the first entry of each term of each lineage, oldest first.
	Marks []protocol.Mark
}

// covers reports whether the log has every acknowledged entry of a store. It is the leave test of rule P5.
func (l *ArchiveLog) covers(s *Status) bool {
	if s.Blank() {
		return true
	}
	if s.Lineage == l.end().Lineage {
		return s.compareLogs(&Status{LastTerm: l.LastTerm, LastIndex: l.LastIndex}) <= 0
	}
	for _, mark := range slices.Backward(l.Marks) {
		if mark.Index <= s.LastIndex {
			return mark.Lineage == s.Lineage && mark.Term == s.LastTerm
		}
	}
	return false
}

func (l *ArchiveLog) end() Position {
	if len(l.Foundings) == 0 {
		return Position{}
	}
	return Position{Lineage: protocol.Lineage(l.Foundings[len(l.Foundings)-1].Attempt), Index: l.LastIndex}
}

// lastOf returns the index of the log's last entry of a lineage, or 0 if the log has none.
func (l *ArchiveLog) lastOf(lineage protocol.Lineage) uint64 {
	i := slices.IndexFunc(l.Foundings, func(f protocol.Founding) bool { return protocol.Lineage(f.Attempt) == lineage })
	switch {
	case i < 0:
		return 0
	case i == len(l.Foundings)-1:
		return l.LastIndex
	}
	return l.Foundings[i+1].Index - 1
}

func (l *ArchiveLog) contains(p Position) bool { return p.Index > 0 && p.Index <= l.lastOf(p.Lineage) }

// restorer has this member's archive read for a founding, and decides how the member describes it.
type restorer struct {
	*env
	joiner *joiner

	own     Archive    // as far as it is known to be readable
	log     ArchiveLog // as it was read last
	reading bool
	staged  bool   // the log still lies beside the store
	problem string // why the last reading failed, although the archive may be intact
	readAt  uint64 // no reading begins before this tick
}

func newRestorer(e *env, j *joiner) *restorer {
	r := &restorer{env: e, joiner: j}
	if e.local.Blank() {
		e.members.record = e.options.Record
		r.own = e.options.Archive
		r.own.Epoch = max(r.own.Epoch, r.own.End.Lineage.Epoch, r.own.Stop.Lineage.Epoch)
		if r.own.End.isAfter(r.own.Stop) { // the member could not remove the record when it went on
			r.own.Stop = Position{}
		}
	}
	return r
}

// pursue renews the description that this member's messages carry, and reports whether it has changed.
func (r *restorer) pursue() bool {
	before := r.members.archive
	r.members.archive = r.described()
	withholds := !r.members.eligible(&r.own) || r.yieldsToArchive()
	if withholds {
		r.members.archive.End = Position{}
	}
	if withholds || r.yieldsToStores() {
		r.members.archive.Term = 0
	}
	return r.members.archive != before
}

func (r *restorer) described() Archive {
	a := r.own
	if a.OtherSecret && a.usable() {
		a.Date += unproven
	}
	a.Doubt, a.OtherSecret = "", false
	return a
}

// forgetReplacedLog notices that a snapshot has taken the place of the staged log. The core calls it as soon as the
// joiner has acted, because the next input may already end the transfer.
func (r *restorer) forgetReplacedLog() { r.staged = r.staged && !r.joiner.staging() }

// prepare returns the staged log. If there is none, it has the archive read and returns nil.
func (r *restorer) prepare() *ArchiveLog {
	if r.staged {
		log := r.log
		return &log
	}
	if !r.reading && !r.joiner.staging() && r.now >= r.readAt {
		r.reading, r.effects.ReadArchive, r.problem = true, true, ""
		r.event(Info, "restoring this node's archive, which has the newest state", "lineage", r.own.End.Lineage,
			"index", r.own.End.Index, "date", formatDate(r.own.Date))
	}
	return nil
}

func (r *restorer) busy() bool { return r.reading }

// lastProblem says why the archive has to be read again, or returns "".
func (r *restorer) lastProblem() string { return r.problem }

// finish takes the result of a reading.
func (r *restorer) finish(log ArchiveLog) {
	if log.end() != r.own.End {
		r.event(Warning, "this node's archive is corrupt or incomplete; comparing the archives again", "lineage", r.own.End.Lineage,
			"index", r.own.End.Index, "readable_lineage", log.end().Lineage, "readable_index", log.LastIndex)
	}
	r.reading, r.staged, r.log = false, log.LastIndex > 0, log
	r.own.End, r.own.Date, r.own.Epoch = log.end(), log.Date, max(r.own.Epoch, log.Epoch)
	if r.own.Term != 0 {
		r.own.Term = log.LastTerm
	}
}

func (r *restorer) fail(reason string) {
	r.reading, r.problem, r.readAt = false, reason, r.now+uint64(roomPause*r.options.SecondTicks)
	r.event(Warning, "cannot restore this node's archive; will retry", "error", reason)
}

// ArchiveRead answers Effects.ReadArchive. The log is as much of the archive as could be read.
func (c *Core) ArchiveRead(log ArchiveLog) {
	if !c.finished && c.restorer.busy() {
		c.restorer.finish(log)
		c.act()
	}
}

// ArchiveFailed answers Effects.ReadArchive after a failure that is not the archive's, such as a full disk.
// The archive keeps its rank, so the members wait for it.
func (c *Core) ArchiveFailed(reason string) {
	if !c.finished && c.restorer.busy() {
		c.restorer.fail(reason)
		c.act()
	}
}

// doubt returns the reason why this member agrees to a founding of blank stores only on a proven archive, or "".
func (r *restorer) doubt() string {
	reason := cmp.Or(r.options.Archive.Doubt, r.members.describeLeftArchive(r.options.Self, &r.own))
	if reason == "" && r.own.Epoch > 0 && !r.own.usable() {
		reason = "its archive is corrupt or incomplete, and no state can be restored from it; `holdfast restore --archive DIR --check` names the objects; " +
			"put intact copies back and restart this node, or restore a backup; to go on without it, stop this node, move archive.dir away, and start it"
	}
	if !r.local.Blank() || reason == "" || r.off.archiveDoubt {
		return ""
	}
	return fmt.Sprintf("%s waits for its data: %s", r.options.Self, reason)
}

// objection returns the doubt if it keeps this member from founding in that view.
func (r *restorer) objection(p *prospect) string {
	if p.best.Blank() && !p.archive.usable() {
		return r.doubt()
	}
	return ""
}

// unarchived lists the members that may have acknowledged writes which the founding of a blank store lacks.
func (a *attempt) unarchived() []string {
	var names []string
	if a.mayLackWritesOf(&a.own, &a.archive) {
		names = append(names, a.own.Member)
	}
	for i := range a.asked {
		if s := &a.asked[i]; a.mayLackWritesOf(&s.pin, &s.archive) {
			names = append(names, s.pin.Member)
		}
	}
	slices.Sort(names)
	return names
}

func (a *attempt) mayLackWritesOf(s *Status, archive *Archive) bool {
	switch {
	case a.log == nil:
		return *archive != Archive{}
	case s.Blank():
		return !a.log.contains(archive.Stop)
	}
	// Only a voter's log is known to have the writes that the member's earlier stores have acknowledged.
	return !s.Configuration.Contains(s.Voter()) || !a.log.covers(s)
}

func formatDate(nanos int64) string { return time.Unix(0, nanos&^unproven).UTC().Format(time.RFC3339) }
