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
// only takes the place of the empty log on which blank members would found a lineage.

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
	// Stop is set if the member stopped in order, and has applied nothing since. The log up to Stop then
	// has every write that the member has acknowledged.
	Stop Position
	// Epoch is the highest founding epoch that the archive has had. It stays when End falls because of
	// corruption. It is at least 1 for an archive that is not empty, even if nothing of it can be read.
	Epoch uint64

	// Doubt says why the member may have an archive that it cannot describe, or cannot remove the record of its last
	// stop, and names the remedy. OtherSecret is true if the archive was written under another secret or another name.
	// Only the member itself knows these two.
	Doubt       string
	OtherSecret bool
}

// unproven is added to the date in the description of an archive with another secret or name. The cluster may have changed
// that while it had no store, or the archive is another cluster's. So it counts as older than all others.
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
	if r.outdated() {
		r.members.archive.End = Position{}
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

// outdated reports whether another member has a later archive of another history. Epochs do not order such
// archives: they begin again in an empty cluster, and go back with a restore. So the dates decide.
func (r *restorer) outdated() bool {
	return r.log.LastIndex > 0 && !r.off.archiveDates && slices.ContainsFunc(r.members.peers, func(p *peer) bool {
		unrelated := p.archive.usable() && r.log.lastOf(p.archive.End.Lineage) == 0
		return unrelated && r.members.lists(p.name) && p.archive.Date > r.described().Date
	})
}

// prepare returns the staged log. If there is none, it has the archive read and returns nil.
func (r *restorer) prepare() *ArchiveLog {
	if r.staged {
		log := r.log
		return &log
	}
	if !r.reading && !r.joiner.staging() && r.now >= r.readAt {
		r.reading, r.effects.ReadArchive, r.problem = true, true, ""
		r.event(Info, "every store is blank; restoring this node's archive, which is the newest", "lineage", r.own.End.Lineage,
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

// archiveOf returns the archive of this node or of a peer.
func (l *memberList) archiveOf(name string) *Archive {
	if p := l.peer(name); p != nil {
		return &p.archive
	}
	return &l.archive
}

// rankArchives finds the best archive of the view. If all stores are blank, its member becomes the founder.
func (l *memberList) rankArchives(p *prospect) {
	var holder *Status
	for _, s := range p.view {
		if a := l.archiveOf(s.Member); a.usable() && a.compare(&p.archive) > 0 {
			holder, p.archive, p.archiver = s, *a, s.Member
		}
	}
	if holder != nil && (p.best.Blank() || l.off.archiveLast) {
		p.best = holder
	}
}

// fromArchive reports whether the founding would continue an archive.
func (p *prospect) fromArchive() bool { return p.archive.usable() && p.best.Blank() }

// doubt returns the reason why this member agrees to a founding of blank stores only on a proven archive, or "".
func (r *restorer) doubt() string {
	reason := r.options.Archive.Doubt
	if reason == "" && r.own.Epoch > 0 && !r.own.usable() {
		reason = "it is corrupt or incomplete, and no state can be restored from it; `holdfast restore --archive DIR --check` names the objects; " +
			"put intact copies back and restart this node, or restore a backup; to go on without it, stop this node, move archive.dir away, and start it"
	}
	if !r.local.Blank() || reason == "" || r.off.archiveDoubt {
		return ""
	}
	return fmt.Sprintf("%s waits for its archive: %s", r.options.Self, reason)
}

// objection returns the doubt if it keeps this member from founding in that view. A founder in doubt about a usable
// archive cannot remove the record of its stop. That hides no later loss if another member can remove its own.
func (r *restorer) objection(p *prospect) string {
	hasStop := func(s *Status) bool { return r.members.archiveOf(s.Member).Stop != Position{} }
	isEmpty := p.best.Blank() && !p.archive.usable()
	if isEmpty || (p.fromArchive() && p.archiver == r.options.Self && !slices.ContainsFunc(p.view, hasStop)) {
		return r.doubt()
	}
	return ""
}

// newerArchive describes an archive that is ahead of the best survivor, or returns "".
func (p *prospect) newerArchive() string {
	if p.best.Blank() || p.best.restored() || !p.archive.End.isAfter(Position{p.best.Lineage, p.best.LastIndex}) {
		return ""
	}
	return fmt.Sprintf("the archive of %s is newer than the store of %s, and is not used; it has the writes up to %s, and `holdfast restore --archive` can restore them",
		p.archiver, p.best.Member, formatDate(p.archive.Date))
}

// unarchived lists the members that may have acknowledged writes which the founding of a blank store lacks.
func (a *attempt) unarchived() []string {
	var names []string
	consider := func(name string, archive *Archive) {
		lacks := *archive != Archive{}
		if a.log != nil {
			lacks = !a.log.contains(archive.Stop)
		}
		if lacks {
			names = append(names, name)
		}
	}
	consider(a.own.Member, &a.archive)
	for i := range a.asked {
		consider(a.asked[i].pin.Member, &a.asked[i].archive)
	}
	slices.Sort(names)
	return names
}

func formatDate(nanos int64) string { return time.Unix(0, nanos&^unproven).UTC().Format(time.RFC3339) }
