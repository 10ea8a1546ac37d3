package statusbuilder

import (
	"fmt"
	"time"

	"holdfast/node/internal/recovery/archive"
	"holdfast/node/internal/status/collect/peerreport"
	"holdfast/node/internal/status/findings"
	"holdfast/node/internal/status/nodestatus"
	"holdfast/protocol"
)

// The targets of an archive are named after their keys.
const (
	ownTarget    = "dir"
	sharedTarget = "url"
)

// archiveWatch has the writers of the node's archives. Each may be nil.
type archiveWatch struct{ own, shared *archive.Writer }

// WatchArchives gives the Observer the writers of archive.dir and archive.url, before the first call of Publish.
func (o *Observer) WatchArchives(own, shared *archive.Writer) { o.archives = archiveWatch{own, shared} }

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

// share lets the leader tell the others how far the cluster's archive has come.
func (w archiveWatch) share(report *peerreport.Report) {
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
		a.Index, a.Time, a.LagSeconds, a.Error, a.Gap = heard.Status.Index, heard.Status.Time, heard.Status.LagSeconds, heard.Status.Error, heard.Status.Gap
	}
	s.Archives = append(s.Archives, a)
}

// blackoutNotice is how long the loss in a blackout stays a warning. It needs no decision, so it is no alarm.
const blackoutNotice = 24 * time.Hour

// describeBlackout keeps a site that has just lost its last writes from showing as healthy.
func (o *Observer) describeBlackout(s *nodestatus.Status, newest protocol.Founding) {
	if !newest.FromArchive || newest.Loss == (protocol.Loss{}) {
		return
	}
	if _, date := o.logClock(); date-newest.ArchiveDate < int64(blackoutNotice) {
		s.Warnings = append(s.Warnings, fmt.Sprintf("the cluster has returned from an archive after a blackout, and lacks any writes from %s until then; "+
			"publish those again if you can; this warning ends a day after that time", time.Unix(0, newest.ArchiveDate).UTC().Format(time.RFC3339)))
	}
}

// archiveFindings returns the archives that this member writes.
func (o *Observer) archiveFindings(s *nodestatus.Status) (written []findings.Archive) {
	for _, a := range s.Archives {
		if a.Target == sharedTarget && s.Leader != s.Name {
			continue
		}
		f := findings.Archive{Target: a.Target, Interval: o.config.Archive.Interval, Lag: time.Duration(a.LagSeconds) * time.Second, Error: a.Error}
		if !a.Gap.IsZero() {
			f.SinceGap = time.Since(a.Gap)
		}
		written = append(written, f)
	}
	return written
}
