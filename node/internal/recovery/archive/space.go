package archive

import (
	"cmp"
	"context"
	"errors"
	"slices"
)

var errNoSpaceForBase = errors.New("the archive's disk is full, and its newest entries have given way to a new base")

// listOwn returns the chain that has the writer's newest objects, or nil.
func (t *task) listOwn(ctx context.Context) (listing, *chain) {
	l, err := list(ctx, t.opt.Store, t.chain.history+"/")
	if err != nil {
		return l, nil
	}
	if own := l.find(t.chain.id); own != nil {
		return l, own
	}
	if parent := l.find(t.chain.parentID); parent != nil && parent.end.Index <= t.chain.after {
		return l, parent
	}
	return l, nil
}

// freeSpace gives up the oldest time of a full archive, because the newest state matters more. It reports whether it has
// removed an object.
func (t *task) freeSpace(ctx context.Context) bool {
	l, own := t.listOwn(ctx)
	if own == nil {
		return false
	}
	for _, b := range own.past(nil).bases {
		if l.verifyBase(ctx, b) != nil {
			continue
		}
		names, err := l.unneeded(ctx, map[*chain]uint64{own: b.Index})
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

// makeWayForBase is the last resort of a full directory with a single base. Such an archive could never go on. So it gives
// up its newest segments for a new base, and its old base only if no segment is left. It removes nothing unless a new
// base would then fit. It reports whether the next attempt should follow at once.
func (t *task) makeWayForBase(ctx context.Context, g goal) bool {
	if t.opt.Free == nil {
		return false
	}
	l, own := t.listOwn(ctx)
	if own == nil {
		return false
	}
	unfinished, segments, bases := l.expendable(own)
	free, need := t.opt.Free(), g.LiveBytes+g.LiveBytes/4+t.objectBytes/16
	if free+l.bytes(slices.Concat(unfinished, segments, bases)) < need {
		return false
	}
	names, lacking := unfinished, need // an attempt at a base has just failed, whatever the estimate says
	if t.covered {
		lacking -= free
	}
	for ; lacking > 0 && len(segments) > 0; segments = segments[1:] {
		names, lacking = append(names, segments[0]), lacking-l.sizes[segments[0]]
	}
	if len(names) == len(unfinished) && free+l.bytes(names) < need {
		names = append(names, bases...)
	}
	progress := t.covered || len(names) > len(unfinished)
	if progress {
		t.lose(errNoSpaceForBase)
	}
	return t.removeAll(ctx, names) == nil && progress
}

// expendable returns the objects that only a chain needs: the files of unfinished bases, the segments from the newest
// one on, and the bases with their files.
func (c *catalog) expendable(own *chain) (unfinished, segments, bases []string) {
	var files []string
	var lastBase uint64
	for at := own; ; at = at.parent {
		forked := func(other *chain) bool { return other.parent == at && other != own && !own.descendsFrom(other) }
		if slices.ContainsFunc(c.chains, forked) {
			break
		}
		for _, s := range slices.SortedFunc(slices.Values(at.segments), func(a, b *segment) int { return cmp.Compare(b.Index, a.Index) }) {
			segments = append(segments, s.name)
		}
		for _, b := range at.bases {
			bases, lastBase = append(bases, b.name), max(lastBase, b.Index)
		}
		if !at.continuesParent() {
			break
		}
	}
	hasOthers := slices.ContainsFunc(c.chains, func(other *chain) bool {
		return slices.ContainsFunc(other.bases, func(b *base) bool { return !slices.Contains(bases, b.name) })
	})
	for _, file := range c.data {
		switch {
		case hasOthers: // their bases may have the file
		case file.index > lastBase:
			unfinished = append(unfinished, file.name)
		default:
			files = append(files, file.name)
		}
	}
	return unfinished, segments, append(bases, files...)
}

func (c *catalog) bytes(names []string) (sum int64) {
	for _, name := range names {
		sum += c.sizes[name]
	}
	return sum
}
