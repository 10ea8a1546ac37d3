package statusbuilder

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"holdfast/internal/health"
	"holdfast/internal/host/mounts"
	"holdfast/node/config"
	"holdfast/node/recovery/record"
	"holdfast/node/status/nodestatus"
	"holdfast/protocol"
)

// missingPrefix begins the subject of the notice of a record.Loss. Its event is the ID of the lineage that lacks the data.
const missingPrefix = "missing-"

// recordWatch shows what the member's record knows, and why it may not know it.
type recordWatch struct {
	keeper      *record.Keeper
	nextWait    func() string
	dir         string
	overlay     string // the warning of data on an overlay, or ""
	volatile    string // see config.Config.VolatileStore
	mayVanish   bool   // the record is new, and a boot may erase it
	ordersEmpty bool   // an operator has run `holdfast found --empty` on this member
}

func watchRecord(cfg *config.Config, keeper *record.Keeper, nextWait func() string) recordWatch {
	w := recordWatch{keeper: keeper, nextWait: nextWait, dir: filepath.Dir(cfg.RecordFile()), volatile: cfg.VolatileStore()}
	if cfg.RecordFile() == "" {
		return w
	}
	// A record from before the root became read-only stays below its overlay.
	isNewOnOverlay := !cfg.OverlayLasts && mounts.MayRevert(w.dir) && keeper.Lineages().Lineage.Blank()
	isOnRAMDisk := cfg.RecordDir != "" && mounts.IsInMemory(w.dir)
	w.mayVanish = isNewOnOverlay || isOnRAMDisk
	if cfg.OverlayLasts {
		return w
	}
	var places []string
	if mounts.MayRevert(cfg.Store) {
		places = append(places, "the store "+cfg.Store)
	}
	if cfg.Archive != nil && cfg.Archive.Dir != "" && mounts.MayRevert(cfg.Archive.Dir) {
		places = append(places, "archive.dir "+cfg.Archive.Dir)
	}
	if len(places) > 0 {
		w.overlay = "overlayfs holds " + strings.Join(places, " and ") + ", so a boot or a new container may take the data back unnoticed, " +
			"and may have done so; mount a disk or a volume there, or set overlay_lasts = true if the overlay keeps its writes"
	}
	return w
}

// OrderEmpty gives an operator's consent to an empty founding to this member, and with its reports to the others.
func (o *Observer) OrderEmpty() { o.record.ordersEmpty = true }

// followEmptyOrder lets the order end with the blank store, so that it cannot apply to a later loss.
func (o *Observer) followEmptyOrder(s *nodestatus.Status) {
	if !o.member.Identity().Lineage.Blank() {
		o.record.ordersEmpty = false
		return
	}
	if slices.ContainsFunc(s.Members, func(m nodestatus.MemberStatus) bool { return o.reports.reportOf(m.Name, s).OrdersEmpty }) {
		o.record.keeper.AllowEmpty()
	}
}

func (w *recordWatch) describe(s *nodestatus.Status, n *notices, foundings []protocol.Founding) {
	nodestatus.AddWarnings(s, health.Overlay, w.overlay)
	nodestatus.AddWarnings(s, health.Volatile, w.volatile)
	if s.Serving { // a member that waits now says so
		nodestatus.AddWarnings(s, health.NextStart, w.nextWait())
	}
	if w.keeper.Failure() != nil {
		nodestatus.AddWarnings(s, health.NoRecord, fmt.Sprintf("this member cannot write its record in %s, so it may start empty if its disk "+
			"goes missing; the log has the error; install the unit of this release, or set record_dir to a directory that the node can write", w.dir))
	}
	if w.mayVanish && w.overlay == "" {
		nodestatus.AddWarnings(s, health.NoRecord, fmt.Sprintf("a boot may erase this member's record in %s, so it may start empty if its disk "+
			"goes missing; set record_dir to a directory on a disk, or set overlay_lasts = true if an overlay there keeps its writes", w.dir))
	}
	loss := w.keeper.Loss()
	if loss != (record.Loss{}) {
		subject := fmt.Sprintf("%s%s-%s-%d", missingPrefix, loss.In, loss.Missing.Lineage, loss.Missing.Index)
		n.note(subject, int64(loss.In.ID))
		if loss.IsTotal {
			n.noteTotal(subject)
		}
		// A member that does not serve may lack the foundings that say whether the loss still shows.
		if s.Serving && n.bySubject[subject].Shown >= noticeTime && !slices.Contains(n.shownMissing(foundings), subject) {
			w.keeper.ForgetLoss()
		}
	}
	switch shown := n.shownMissing(foundings); {
	case slices.ContainsFunc(shown, n.awaitsClearing):
		s.TotalLoss = missingWarning(loss)
		nodestatus.AddWarnings(s, health.MissingData, s.TotalLoss+"; this warning stays until you run `holdfast losses --clear`")
	case len(shown) > 0:
		nodestatus.AddWarnings(s, health.MissingData, missingWarning(loss)+"; this warning ends when the cluster has served for a day")
	}
}

// shownMissing returns the losses that any member has found in this log. A total loss shows until it is cleared, and
// another one for a day. A restore ends both.
func (n *notices) shownMissing(foundings []protocol.Founding) (subjects []string) {
	for subject, notice := range n.bySubject {
		isOver := notice.Shown >= noticeTime && !n.awaitsClearing(subject)
		if !strings.HasPrefix(subject, missingPrefix) || isOver {
			continue
		}
		at := slices.IndexFunc(foundings, func(f protocol.Founding) bool { return int64(f.Attempt.ID) == notice.Event })
		if at >= 0 && !slices.ContainsFunc(foundings[at:], func(f protocol.Founding) bool { return f.Voter.IsBackup() }) {
			subjects = append(subjects, subject)
		}
	}
	return subjects
}

// afterDrill belongs into each warning that an undone drill raises, because the remedy would bring the drill back.
const afterDrill = "; if you have undone a restore drill, only its writes are missing, so do nothing"

func missingWarning(loss record.Loss) string {
	const remedy = "; to get it back, stop all nodes, move their new stores away, and put those files back or restore a backup" +
		"; if a single node then refuses those files as older, run `holdfast found --older`"
	switch {
	case loss == record.Loss{}:
		return "the cluster lacks data that another member has served, whose status says where that data was"
	case loss.IsFork:
		return "this member has changed between two copies of its store, so the cluster lacks any writes that it took in " + loss.Places +
			"; `holdfast inspect` can export them from the other copy" + afterDrill
	case loss.IsTotal:
		return "the cluster has lost all data that this member has served before, which was in " + loss.Places + remedy
	}
	return "the cluster has come back with an older state than this member has served before, which was in " + loss.Places +
		remedy + afterDrill
}
