package statusbuilder

import (
	"time"

	"holdfast/node/internal/ops/archive"
	"holdfast/node/internal/ops/collect/peerreport"
	"holdfast/node/internal/ops/findings"
	"holdfast/node/internal/ops/nodestatus"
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
