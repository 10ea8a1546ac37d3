package archive

import (
	"context"
	"errors"
	"io/fs"
	"time"
)

const (
	// A writer looks for missing objects once a day, and prunes after a new base, but at most once an hour. It also
	// looks soon after its start, because a machine may never run for a day.
	firstAudit = 10 * time.Minute
	auditPause = 24 * time.Hour
	prunePause = time.Hour
	// probePause is the time between two probes of a shared archive, where each request has a price.
	probePause = 10 * time.Minute
	// scrubRate is how fast an audit reads a member's own archive, in bytes per second.
	scrubRate = 8 << 20
)

// upkeep is the schedule of the work that needs a listing.
type upkeep struct {
	auditAt, pruneAt, probeAt time.Time
	hasNewBase                bool
	mayNotPrune               bool // the keys lack a right
}

func (u *upkeep) begin(now time.Time) { u.auditAt = now.Add(firstAudit) }

func (t *task) untilUpkeep() time.Duration {
	u := &t.upkeep
	switch {
	case !t.covered:
		return forever
	case u.hasNewBase && u.pruneAt.Before(u.auditAt):
		return u.pruneAt.Sub(t.now())
	}
	return u.auditAt.Sub(t.now())
}

// probe brings the audit forward if the newest base is gone. Otherwise an archive that somebody has emptied would get
// useless segments for a day.
func (t *task) probe(ctx context.Context) {
	now := t.now()
	if t.bases.newest == "" || t.bases.wanted || now.Before(t.upkeep.probeAt) {
		return
	}
	if t.opt.Shared {
		t.upkeep.probeAt = now.Add(probePause)
	}
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	body, err := t.opt.Store.Get(ctx, t.bases.newest)
	if err == nil {
		body.Close()
	}
	if errors.Is(err, fs.ErrNotExist) {
		t.upkeep.auditAt, t.bases.newest = now, ""
	}
}

// tidy prunes, and audits if that is due. Its failures do not hold up the segments.
func (t *task) tidy(ctx context.Context) error {
	u, now := &t.upkeep, t.now()
	audits := !now.Before(u.auditAt)
	if audits {
		u.auditAt = now.Add(auditPause)
	}
	u.pruneAt, u.hasNewBase = now.Add(min(prunePause, t.opt.Keep/4)), false
	var unneeded []string
	var broken error
	name, end, wasPruning := t.chain, t.cursor.End, !u.mayNotPrune
	err := t.beside(ctx, func(ctx context.Context) error {
		l, err := list(ctx, t.opt.Store, name.history+"/")
		if err != nil {
			return err
		}
		own := l.find(name.id)
		if audits {
			broken = t.audit(ctx, l, own, end)
		}
		if own != nil && broken == nil && wasPruning {
			unneeded, err = l.unneeded(ctx, map[*chain]int64{own: cutoff(own, now, t.opt.Keep)})
		}
		return err
	})
	t.garbage = append(t.garbage, unneeded...)
	if f, ok := errors.AsType[*fault](broken); ok { // the next base needs neither that object nor any segment so far
		t.opt.Logger.Warn("the archive cannot restore its newest state; writing a new base", "error", f)
		t.bases.wanted, t.bases.pause = true, 0
	}
	t.noteUpkeep(ctx, err)
	return nil
}

func (t *task) noteUpkeep(ctx context.Context, err error) {
	switch {
	case refused(err) && !t.upkeep.mayNotPrune:
		t.upkeep.mayNotPrune = true
		t.opt.Logger.Info("the keys of the archive may not prune it; run `holdfast prune` on another machine", "error", err)
	case err != nil && !refused(err) && ctx.Err() == nil && t.current().writes:
		t.opt.Logger.Warn("cannot prune the archive", "error", err)
	}
}

// audit returns a fault that keeps the archive from restoring a point. In a member's own archive it reads every byte
// that this needs, because flash decays.
func (t *task) audit(ctx context.Context, l listing, own *chain, end point) error {
	if own == nil {
		own = l.find(t.chain.parentID) // the chain has no object yet
	}
	if own == nil || own.past(nil).baseAt(never) == nil {
		return missing("the base of " + t.chain.dir())
	}
	p := own.past(nil)
	way := p.follow(p.baseAt(never), never)
	m, err := l.manifest(ctx, way.base)
	if err != nil {
		return err
	}
	if way.last < end.Index {
		err = missing(segmentPattern(own, way.last+1))
	}
	if t.opt.Shared {
		return errors.Join(err, l.lacks(m))
	}
	reading := &pace{bytesPerSecond: scrubRate}
	t.bases.corrupt = make(map[string]bool)
	for _, name := range append(m.Files(), way.names()...) {
		_, failure := l.get(ctx, name)
		if errors.As(failure, new(*fault)) {
			err, t.bases.corrupt[name] = failure, true
		}
		if err := reading.wait(ctx, l.sizes[name]); err != nil {
			return err
		}
	}
	return err
}

// removeGarbage leaves the rest to the next pruning after an error.
func (t *task) removeGarbage(ctx context.Context) error {
	garbage := t.garbage
	t.garbage = nil
	if !t.upkeep.mayNotPrune {
		t.noteUpkeep(ctx, t.beside(ctx, func(ctx context.Context) error { return t.removeAll(ctx, garbage) }))
	}
	return nil
}

func (t *task) removeAll(ctx context.Context, names []string) error {
	for _, name := range names {
		if err := remove(ctx, t.opt.Store, name); err != nil {
			return err
		}
	}
	return nil
}

// freeSpace gives up the oldest time of a full archive, because the newest state matters more. It reports whether it has
// removed an object.
func (t *task) freeSpace(ctx context.Context) bool {
	l, err := list(ctx, t.opt.Store, t.chain.history+"/")
	own := l.find(t.chain.id)
	if own == nil && t.covered {
		own = l.find(t.chain.parentID)
	}
	if err != nil || own == nil || (own.lineage != t.lineage && own.end.Index > t.chain.after) {
		return false
	}
	for _, b := range own.past(nil).bases {
		names, err := l.unneeded(ctx, map[*chain]int64{own: b.Date})
		if err != nil {
			return false
		}
		if len(names) > 0 {
			t.opt.Logger.Warn("the archive's disk is full; removing its oldest times before archive.keep has passed", "kept_from", timeOf(b.Date))
			return t.removeAll(ctx, names) == nil
		}
	}
	return false
}
