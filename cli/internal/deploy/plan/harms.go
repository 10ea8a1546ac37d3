package plan

import (
	"cmp"
	"slices"
	"strings"

	"holdfast/internal/forecast"
	"holdfast/internal/host/mounts/fate"
)

// Package forecast has the rules that `holdfast check` and a reload follow too. This file gives them what only a
// deployment knows: the new files of all members at once, and the machines whose nodes do not run.

// Paths returns the keys of Change.Places.
func (c *Change) Paths() []string { return append(c.Member.Config.Paths(), c.before().Paths()...) }

// before returns the configuration that the machine has of its own, or the zero value.
func (c *Change) before() Config {
	if !c.configured() || c.Machine.Config == nil {
		return Config{}
	}
	return *c.Machine.Config
}

func (p *Plan) editOf(c *Change) *forecast.Edit {
	found := c.Machine.Storage
	edit := &forecast.Edit{
		Member: c.Member.Name, Old: c.before().Storage, Next: c.Member.Config.Storage, Places: c.Places,
		StoreHasFiles: found.Store != NoStore, StoreHasData: found.Store == DataStore, StoreIsRAMDisk: found.Mount == ramFileSystem,
		ArchiveHasData: found.Archived, Running: c.Machine.Running, OthersHaveData: p.othersHaveData(c),
	}
	if status := c.Machine.Status; status != nil {
		edit.StoreBytes, edit.DataBytes = status.StoreBytes, *cmp.Or(status.DataBytes, &status.StoreBytes)
	}
	return edit
}

// othersHaveData reports whether a node that starts empty can copy the messages from the others.
func (p *Plan) othersHaveData(c *Change) bool {
	if !p.Final() && c.Machine.Serves() && len(c.Machine.Status.Members) >= smallestRedundant {
		return true // its restart waits until the others are a majority that has caught up
	}
	others := slices.DeleteFunc(slices.Clone(p.Changes), func(other *Change) bool { return other == c || !other.Machine.Serves() })
	return len(others) >= smallestRedundant-1
}

// Harms returns the harms of the plan, apart from those to streams, sorted by their texts.
func (p *Plan) Harms() []forecast.Harm {
	before, after := p.boots()
	harms := slices.Concat(forecast.BootHarms(before, after), p.harmsOfEmptyStart(), p.harmsOfSpelling())
	for _, c := range p.Changes {
		if c.Member.Leaving {
			continue
		}
		edit := p.editOf(c)
		harms = slices.Concat(harms, edit.HarmsOfDirectories(), edit.HarmsOfLimits(), c.harmsOfRestart(edit), c.Harms)
		if !forecast.KeepsData(after) {
			harms = append(harms, edit.HarmsOfLastArchive()...)
		}
	}
	if p.ThroughUplink { // the rollout tries the new uplink, and takes it back if it fails
		harms = slices.DeleteFunc(harms, func(h forecast.Harm) bool { return h.Kind == forecast.CutsOffHub })
	}
	slices.SortFunc(harms, func(a, b forecast.Harm) int { return strings.Compare(a.Line(), b.Line()) })
	return slices.CompactFunc(harms, func(a, b forecast.Harm) bool { return a.Line() == b.Line() })
}

// harmsOfSpelling compares the files if no node runs that could. A restore brings back a site with the files that it had.
func (p *Plan) harmsOfSpelling() []forecast.Harm {
	if p.Restore != nil || slices.ContainsFunc(p.Changes, func(c *Change) bool { return c.Machine.Running }) {
		return nil
	}
	var old, next []forecast.Misspelling
	for _, c := range p.Changes {
		old, next = append(old, c.before().Misspellings...), append(next, c.Member.Config.Misspellings...)
	}
	return forecast.HarmsOfSpelling(old, next)
}

// boots returns what a boot does to the members of the installed files, and to those that stay.
func (p *Plan) boots() (before, after []forecast.Boot) {
	known := map[string]forecast.Boot{}
	for _, c := range p.Changes {
		edit := p.editOf(c)
		if edit.Old.Store != "" {
			known[c.Member.Name] = edit.Before()
		}
		if !c.Member.Leaving {
			after = append(after, edit.After())
		}
	}
	for _, a := range p.Absent {
		if !a.Member.Leaving { // nobody can tell whether its machine still has the data
			config := a.Member.Config
			known[a.Member.Name] = forecast.Boot{OnDisk: config.RAMDiskMB == 0, ContinuesAlone: config.ContinuesAlone}
			after = append(after, known[a.Member.Name])
		}
	}
	i := slices.IndexFunc(p.Changes, func(c *Change) bool { return c.before().Store != "" })
	if i < 0 {
		return nil, after
	}
	installed := p.Changes[i].before()
	for name := range installed.Hosts {
		boot, isKnown := known[name]
		if !isKnown && !p.Changes[i].Member.Config.keeps(name) { // it may have the last copy on a disk
			boot = forecast.Boot{KeepsData: true, OnDisk: true, ContinuesAlone: true}
		}
		if installed.keeps(name) {
			before = append(before, boot)
		}
	}
	return before, after
}

// harmsOfRestart finds a store that the deployment's own restart erases, and that the node cannot get back.
// A reload counts too, because it may show that a restart is needed.
func (c *Change) harmsOfRestart(edit *forecast.Edit) []forecast.Harm {
	store := c.Places[edit.Old.Store]
	mayRestart := c.Due.Restart || c.Due.Reload
	isArchived := edit.Old.ArchiveDir == edit.Next.ArchiveDir && edit.HasLastingArchive() && c.Machine.archive(ownArchive).works()
	if !mayRestart || store.Fate != fate.Private || isArchived || edit.OthersHaveData {
		return nil
	}
	return []forecast.Harm{forecast.NewHarm(forecast.Loss, "%s: store %s %s, so a restart deletes its messages; "+
		"take a backup first, and restore it into another store", c.Member.Name, edit.Old.Store, store.Reason)}
}

// ExistingLosses describes the directories that did not survive a restart or a boot before the plan either.
func (p *Plan) ExistingLosses() []string {
	return forecast.Texts(forecast.OfKinds(p.Harms(), forecast.Standing))
}
