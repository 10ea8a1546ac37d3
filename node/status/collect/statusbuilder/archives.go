package statusbuilder

import (
	"fmt"
	"path/filepath"
	"slices"
	"time"

	"holdfast/internal/health"
	"holdfast/internal/host/mounts"
	"holdfast/internal/host/shell"
	"holdfast/node/config"
	"holdfast/node/recovery/archive"
	"holdfast/node/status/collect/peerreport"
	"holdfast/node/status/findings"
	"holdfast/node/status/nodestatus"
	"holdfast/protocol"
)

// The targets of an archive are named after their keys.
const (
	ownTarget    = "dir"
	sharedTarget = "url"
)

// archiveWatch has the writers of the node's archives. Each may be nil.
type archiveWatch struct {
	own, shared *archive.Writer
	notices     *notices
	// inRAM is true for a store on a RAM disk, and ownInRAM for an archive.dir on one.
	inRAM, ownInRAM bool
	ownDir          string
	isTrial         bool
}

// watchArchives leaves out the store of a trial, which has no archive and is in the system's scratch space.
func watchArchives(cfg *config.Config) archiveWatch {
	isTrial := cfg.Archive == nil && mounts.IsScratch(cfg.Store)
	w := archiveWatch{inRAM: cfg.StoreInMemory() && !isTrial, isTrial: isTrial}
	dir := cfg.Store
	if cfg.Archive != nil && cfg.Archive.Dir != "" {
		dir = cfg.Archive.Dir
		w.ownDir = dir
		w.ownInRAM = mounts.IsInMemory(dir)
	}
	w.notices = newNotices(filepath.Join(dir, noticesFile))
	w.notices.continues = cfg.ContinueWhenLost()
	return w
}

// noticeLateDisk follows a disk that is mounted over a directory in RAM. It stops asking then, because a disk may hang.
func (w *archiveWatch) noticeLateDisk() {
	w.ownInRAM = w.ownInRAM && !mounts.IsOnDisk(w.ownDir)
}

// WatchArchives gives the Observer the writers of archive.dir and archive.url, before the first call of Publish.
func (o *Observer) WatchArchives(own, shared *archive.Writer) {
	o.archives.own, o.archives.shared = own, shared
}

func describeArchive(target string, s archive.Status) nodestatus.ArchiveStatus {
	a := nodestatus.ArchiveStatus{Target: target, Index: s.Cursor.End.Index, Gap: s.Gap, WrittenObjects: s.Objects, WrittenBytes: s.Bytes}
	if a.Index > 0 {
		a.Time = time.Unix(0, s.Cursor.End.Date).UTC()
	}
	if !s.BehindSince.IsZero() {
		a.LagSeconds = int64(time.Since(s.BehindSince) / time.Second)
	}
	if s.Err != nil {
		a.Error = s.Err.Error()
	}
	return a
}

// keeps reports whether a writer has an archive that can be restored, and that takes the new entries.
func keeps(w *archive.Writer) bool {
	if w == nil {
		return false
	}
	s := w.Status()
	return s.Cursor.End.Index > 0 && s.Err == nil
}

// isVolatile returns peerreport.Report.Volatile.
func (w archiveWatch) isVolatile() bool {
	return w.inRAM && (!keeps(w.own) || w.ownInRAM)
}

// share tells the others of the losses, and lets the leader tell them how far the cluster's archive has come.
func (w archiveWatch) share(report *peerreport.Report) {
	report.Notices, report.Volatile = w.notices.rounded(), w.isVolatile()
	delete(report.Notices, ownTarget)
	delete(report.Notices, unusedPrefix+ownTarget)
	if w.shared == nil {
		return
	}
	if s := w.shared.Status(); s.Writes {
		report.Archive = &peerreport.Archive{Status: describeArchive(sharedTarget, s), Cursor: s.Cursor}
	}
}

// describe adds the archives to a status, and passes the leader's cursor on to this member's writer.
func (w archiveWatch) describe(s *nodestatus.Status, leader peerreport.Report) {
	if w.own != nil {
		s.Archives = append(s.Archives, describeArchive(ownTarget, w.own.Status()))
	}
	if w.shared == nil {
		return
	}
	a := describeArchive(sharedTarget, w.shared.Status())
	if heard := leader.Archive; heard != nil && s.Leader != s.Name {
		w.shared.Hear(heard.Cursor)
		a.Gap = heard.Status.Gap
		a.Index, a.Time, a.LagSeconds, a.Error = heard.Status.Index, heard.Status.Time, heard.Status.LagSeconds, heard.Status.Error
	}
	s.Archives = append(s.Archives, a)
}

// describeLosses keeps a site from showing as healthy that has lost writes or times, or that a blackout would empty.
func (o *Observer) describeLosses(s *nodestatus.Status, foundings []protocol.Founding) {
	w := &o.archives
	w.noticeLateDisk()
	volatile := w.isVolatile()
	w.notices.pass(o.board.Uptime(), s.Serving) // the status gets its uptime only when it is published
	for i := range s.Members {
		if name := s.Members[i].Name; name != s.Name {
			report := o.reports.reportOf(name, s)
			w.notices.merge(report.Notices)
			volatile = volatile && (report.Volatile || !s.Members[i].Connected) // an absent member keeps none of the new writes
		}
	}
	if volatile && s.Serving {
		result := "a power failure would lose all data"
		if w.shared != nil {
			result = "the site would start empty after a power failure, because it does not return from archive.url by itself"
		}
		nodestatus.AddWarnings(s, health.Volatile, "all running members are on RAM disks, and none has a working archive on a disk, so "+result+
			"; set archive.dir to a directory on a disk, or repair the archive")
	}
	note := func(target string, writer *archive.Writer) {
		if writer == nil {
			return
		}
		found := writer.Status()
		w.notices.noteGap(target, found.Gap)
		o.describeUnused(s, target, found, foundings)
	}
	note(ownTarget, w.own)
	note(sharedTarget, w.shared)
	for i := range s.Archives {
		if notice, known := w.notices.bySubject[s.Archives[i].Target]; known {
			s.Archives[i].Gap = time.Unix(0, notice.Event).UTC()
		}
	}
	o.record.describe(s, w.notices, foundings)
	recent := w.notices.noteBlackouts(foundings)
	nodestatus.AddWarnings(s, health.Blackout, blackoutWarning(recent), survivorWarning(recent))
	w.notices.save()
}

// unusedPrefix and a target are the subject of the notice that the archive has writes which the cluster lacks.
const unusedPrefix = "unused-"

// describeUnused warns of writes that only an archive has.
func (o *Observer) describeUnused(s *nodestatus.Status, target string, found archive.Status, foundings []protocol.Founding) {
	if date, shows := o.archives.notices.noteUnused(target, found, foundings); shows {
		nodestatus.AddWarnings(s, health.UnusedArchive, fmt.Sprintf("archive.%s has writes up to %s that a cluster of this name has made, and that this cluster lacks"+
			afterDrill+"; `holdfast restore --archive %[3]s --list` shows their chain; if `--check --chain CHAIN` names a corrupt object, the cluster may have "+
			"fallen back to the time before it, and you must first put an intact copy of it back; to go back to those writes, stop all nodes, move their stores away, and run "+
			"`holdfast restore --archive %[3]s --chain CHAIN` on one member; for an encrypted archive.url, whose key is not on the members, run "+
			"`holdfast deploy --restore --chain CHAIN` in the site's directory instead; this warning ends when the cluster has served for a day",
			target, time.Unix(0, date).UTC().Format(time.RFC3339), shell.Path(o.placeOf(target))))
	}
}

// noteUnused returns the date of the unused writes, and whether they still show. Writes that an operator has left with a
// restore never show.
func (n *notices) noteUnused(target string, found archive.Status, foundings []protocol.Founding) (date int64, shows bool) {
	subject, isLeftOnPurpose := unusedPrefix+target, false
	for i, f := range foundings {
		isLeftOnPurpose = isLeftOnPurpose || (f.Attempt.Epoch >= found.LeftInEpoch && isChosen(foundings[:i+1]))
	}
	if !isLeftOnPurpose && found.Unused > n.bySubject[subject].Event {
		n.note(subject, found.Unused)
	}
	if isChosen(foundings) {
		delete(n.bySubject, subject)
	}
	notice, known := n.bySubject[subject]
	return notice.Event, known && notice.Shown < noticeTime
}

// isChosen reports whether an operator has restored the cluster, and no later founding has lost writes.
func isChosen(foundings []protocol.Founding) bool {
	for _, f := range slices.Backward(foundings) {
		if f.Voter.IsBackup() || f.Loss != (protocol.Loss{}) {
			return f.Voter.IsBackup()
		}
	}
	return false
}

// placeOf returns the value of --archive for a target.
func (o *Observer) placeOf(target string) string {
	if target == sharedTarget {
		return o.config.Archive.URL
	}
	dir, _ := filepath.Abs(o.config.Archive.Dir) // the node has opened it
	return dir
}

// noteBlackouts returns the foundings without an operator whose loss has not shown for a day, newest first. A later founding
// does not end the warning of a loss, but a restore does.
func (n *notices) noteBlackouts(foundings []protocol.Founding) (recent []protocol.Founding) {
	isOver := false // an earlier loss has shown at least as long as a later one
	for _, f := range slices.Backward(foundings) {
		isOver = isOver || f.Voter.IsBackup()
		isFromSurvivor := n.continues && f.Loss.Held != "" && f.Loss.Absent == "" && f.Index > 1
		if (!f.FromArchive && !isFromSurvivor) || f.Loss == (protocol.Loss{}) {
			continue
		}
		subject := fmt.Sprint(blackoutPrefix, uint64(f.Attempt.ID))
		if isOver {
			delete(n.bySubject, subject)
			continue
		}
		n.note(subject, int64(f.Attempt.ID))
		if isOver = n.bySubject[subject].Shown >= noticeTime; !isOver {
			recent = append(recent, f)
		}
	}
	return recent
}

// survivorWarning names the newest founding from a surviving store of those that noteBlackouts returns, or is "".
func survivorWarning(recent []protocol.Founding) string {
	at := slices.IndexFunc(recent, func(f protocol.Founding) bool { return !f.FromArchive })
	if at < 0 {
		return ""
	}
	return fmt.Sprintf("a majority of the members has lost its stores, and the cluster has continued from the store of %s, which may have lacked the last writes; "+
		"publish those again if you can; this warning ends when the cluster has served for a day", recent[at].Voter.Name)
}

// blackoutWarning names the earliest return from an archive of those that noteBlackouts returns, or is "".
func blackoutWarning(recent []protocol.Founding) string {
	recent = slices.DeleteFunc(slices.Clone(recent), func(f protocol.Founding) bool { return !f.FromArchive })
	if len(recent) == 0 {
		return ""
	}
	text := fmt.Sprintf("the cluster has returned from an archive after a blackout, and lacks any writes from %s until then; ",
		time.Unix(0, recent[len(recent)-1].ArchiveDate).UTC().Format(time.RFC3339))
	if len(recent) > 1 {
		text += fmt.Sprintf("that was the first of %d such losses, and the last began at %s; ", len(recent), time.Unix(0, recent[0].ArchiveDate).UTC().Format(time.RFC3339))
	}
	return text + "publish those again if you can; this warning ends when the cluster has served for a day"
}

// archiveFindings returns the archives that this member writes.
func (o *Observer) archiveFindings(s *nodestatus.Status) (written []findings.Archive) {
	for _, a := range s.Archives {
		if a.Target == sharedTarget && s.Leader != s.Name {
			continue
		}
		f := findings.Archive{Target: a.Target, Place: o.placeOf(a.Target), Interval: o.config.Archive.Interval, Lag: time.Duration(a.LagSeconds) * time.Second, Error: a.Error}
		if notice, known := o.archives.notices.bySubject[a.Target]; known {
			f.SinceGap = max(notice.Shown, 1)
		}
		written = append(written, f)
	}
	return written
}
