package plan

import (
	"fmt"
	"slices"

	"holdfast/internal/host/mounts/fate"
)

// The rule: each store, and the last archive of a site on RAM disks, survives a restart of the service and a boot.
// A plan that newly breaks it is a loss. A site that has broken it before gets every change, but no success.

// Place is what a machine says about a directory. The zero value means that it lasts.
type Place struct {
	Fate   fate.Fate `json:"fate"`
	Reason string    `json:"reason"` // continues a sentence that begins with the path
	// MissingDisk says which mount the system expects above it, and lacks. It may be "".
	MissingDisk string `json:"missing_disk,omitempty"`
	// FreeBytes is the free space of its file system. It is nil if that is unknown.
	FreeBytes *int64 `json:"free_bytes,omitempty"`
}

// isLost reports whether the directory is sure to go away. `holdfast check` warns of the other fates.
func (p Place) isLost() bool {
	return p.Fate == fate.Private || p.Fate == fate.InMemory || p.Fate == fate.Unlisted
}

// isAtRisk also covers a new path on a mount that no list has. Something else may mount it at each boot, so the
// operator is asked only once.
func (p Place) isAtRisk(isNew bool) bool { return p.isLost() || (isNew && p.Fate == fate.Unknown) }

// Paths returns the keys of Change.Places.
func (c *Change) Paths() []string {
	next := c.Member.Config
	paths := append([]string{next.Store, next.ArchiveDir, c.before().Store}, next.OutsideFiles...)
	return slices.DeleteFunc(paths, func(path string) bool { return path == "" })
}

// before returns the configuration that the machine has of its own, or the zero value.
func (c *Change) before() Config {
	if !c.configured() || c.Machine.Config == nil {
		return Config{}
	}
	return *c.Machine.Config
}

func (c *Change) hasRAMStore() bool {
	return c.inRAM() || c.Places[c.Member.Config.Store].Fate == fate.InMemory
}

func (c *Change) hasLastingArchive() bool {
	dir := c.Member.Config.ArchiveDir
	return dir != "" && !c.Places[dir].isAtRisk(dir != c.before().ArchiveDir || c.entersRAM())
}

func (c *Change) describePlace(key, dir string) string {
	return fmt.Sprintf("%s: %s %s %s", c.Member.Name, key, dir, c.Places[dir].Reason)
}

func (c *Change) describeHidden(key, dir string) string {
	return fmt.Sprintf("%s: the next boot mounts a disk over the files in %s %s, so first stop the node and move them onto that disk: %s",
		c.Member.Name, key, dir, c.Places[dir].MissingDisk)
}

// refusedPlaces names the new directories that the service would erase by itself, or to which no store can move.
func (p *Plan) refusedPlaces() (reasons []string) {
	for _, c := range p.Changes {
		refuse := func(key, old, dir string) {
			if dir != old && c.Places[dir].Fate == fate.Private {
				reasons = append(reasons, c.describePlace(key, dir)+"; choose another directory")
			}
		}
		refuse("store", c.before().Store, c.Member.Config.Store)
		refuse("archive.dir", c.before().ArchiveDir, c.Member.Config.ArchiveDir)
		if obstacle := c.obstacleToMove(); obstacle != "" {
			reasons = append(reasons, obstacle)
		}
	}
	return reasons
}

// obstacleToMove says why the store of a running node cannot move to its new disk, or returns "". A RAM disk is not mounted
// yet, so its directory shows another disk.
func (c *Change) obstacleToMove() string {
	dir, status := c.Member.Config.Store, c.Machine.Status
	place := c.Places[dir]
	switch {
	case !c.MovesStore() || !c.Machine.Running || c.Member.Config.RAMDiskMB > 0:
	case place.MissingDisk != "":
		return fmt.Sprintf("%s: store %s may have an older store on its disk, and deploy cannot see that: %s", c.Member.Name, dir, place.MissingDisk)
	case place.FreeBytes != nil && status != nil && *place.FreeBytes < status.StoreBytes:
		return fmt.Sprintf("%s: store %s has %d MiB free, and the present store takes %d MiB; choose a larger disk, or first shrink the store with `holdfast compact`",
			c.Member.Name, dir, *place.FreeBytes>>20, status.StoreBytes>>20)
	}
	return ""
}

// lostPlaces describes the directories that break the rule: those that the plan brings, and those that the site has.
func (p *Plan) lostPlaces() (added, existing []string) {
	note := func(isNew bool, text string) {
		if isNew {
			added = append(added, text)
		} else {
			existing = append(existing, text)
		}
	}
	for _, c := range p.Changes {
		if c.Member.Leaving {
			continue
		}
		old, next := c.before(), c.Member.Config
		store, isNewStore := c.Places[next.Store], next.Store != old.Store
		if store.Fate == fate.Private || (store.isAtRisk(isNewStore) && !c.hasRAMStore()) {
			note(isNewStore, c.describePlace("store", next.Store))
		}
		if c.Machine.Storage.Store == DataStore && store.MissingDisk != "" && next.RAMDiskMB == 0 {
			note(isNewStore, c.describeHidden("store", next.Store))
		}
		archive, isNew := c.Places[next.ArchiveDir], next.ArchiveDir != old.ArchiveDir || c.entersRAM()
		if c.Machine.Storage.Archived && archive.MissingDisk != "" {
			note(isNew, c.describeHidden("archive.dir", next.ArchiveDir))
		}
		if archive.isAtRisk(isNew) && !p.survivesBlackout() {
			note(isNew, c.describePlace("archive.dir", next.ArchiveDir)+", and no other archive or store survives a boot")
		}
		for _, file := range next.OutsideFiles {
			// An agent may provide the file at each boot. So the operator is asked only when it is new.
			if c.Places[file].isAtRisk(true) && !slices.Contains(old.OutsideFiles, file) {
				note(true, c.describePlace("the file", file)+"; the node does not start without it, unless something provides it before each start")
			}
		}
	}
	return added, existing
}

// entersRAM reports whether the plan puts an existing store on a RAM disk.
func (c *Change) entersRAM() bool {
	old, next := c.before(), c.Member.Config
	wasOnDisk := old.Store != "" && old.RAMDiskMB == 0 && c.Places[old.Store].Fate != fate.InMemory
	return wasOnDisk && c.hasRAMStore() && (next.Store != old.Store || next.RAMDiskMB > 0)
}

// leavesRAM reports whether the store loses its RAM disk, at the latest with the next boot.
func (c *Change) leavesRAM() bool { return c.before().RAMDiskMB > 0 && c.Member.Config.RAMDiskMB == 0 }

// survivesBlackout reports whether the member has its store on a disk, or an archive that lasts.
func (c *Change) survivesBlackout() bool { return !c.hasRAMStore() || c.hasLastingArchive() }

// survivesBlackout reports whether a member that stays keeps the data in a blackout.
func (p *Plan) survivesBlackout() bool {
	return slices.ContainsFunc(p.Changes, func(c *Change) bool { return !c.Member.Leaving && c.survivesBlackout() })
}

// lossesByBoot returns a loss if the plan removes a RAM disk, an archive or a member, or moves the stores from their
// disks, and no member would keep the data in a blackout.
func (p *Plan) lossesByBoot() []string {
	removes := func(c *Change) bool {
		old, next := c.before(), c.Member.Config
		leavesDisk := c.MovesStore() && c.entersRAM()
		return (old.ArchiveDir != "" && next.ArchiveDir == "") || c.leavesRAM() || leavesDisk
	}
	const loss = "all stores stay on RAM disks, and no member has archive.dir on a lasting disk, so a boot of all machines loses everything; "
	switch {
	case p.survivesBlackout():
	case slices.ContainsFunc(p.Changes, removes):
		return []string{loss + "have archive.dir until each machine has booted without ram_disk_mb"}
	case slices.ContainsFunc(p.Changes, p.dropsLastingMember):
		return []string{loss + "give archive.dir to a member that stays, before the other one leaves"}
	}
	return nil
}

// dropsLastingMember reports whether a machine's files lose a member that may keep the data in a blackout.
func (p *Plan) dropsLastingMember(c *Change) bool {
	old := c.before()
	for name := range old.Hosts {
		if !old.keeps(name) || c.Member.Config.keeps(name) {
			continue
		}
		isVolatile := func(other *Change) bool { return other.Member.Name == name && !other.survivesBlackout() }
		if !slices.ContainsFunc(p.Changes, isVolatile) {
			return true
		}
	}
	return false
}

// lossesByRestart returns a loss for each store that a restart erases, and that the node cannot get back.
// A reload counts too, because it may show that a restart is needed.
func (p *Plan) lossesByRestart() (losses []string) {
	for _, c := range p.Changes {
		old := c.before()
		mayRestart := c.Due.Restart || c.Due.Reload
		isArchived := old.ArchiveDir == c.Member.Config.ArchiveDir && c.hasLastingArchive() && c.Machine.archive(ownArchive).works()
		if mayRestart && c.Places[old.Store].Fate == fate.Private && !isArchived && !p.othersHaveData(c) {
			losses = append(losses, c.describePlace("store", old.Store)+", so a restart deletes its messages; take a backup first, and restore it into another store")
		}
	}
	return losses
}

// othersHaveData reports whether a node that starts empty can copy the messages from the others.
func (p *Plan) othersHaveData(c *Change) bool {
	if !p.Final() && c.Machine.Serves() && len(c.Machine.Status.Members) >= smallestRedundant {
		return true // its restart waits until the others are a majority that has caught up
	}
	others := slices.DeleteFunc(slices.Clone(p.Changes), func(other *Change) bool { return other == c || !other.Machine.Serves() })
	return len(others) >= smallestRedundant-1
}

// ExistingLosses describes the directories that did not survive a restart or a boot before the plan either.
func (p *Plan) ExistingLosses() []string {
	_, existing := p.lostPlaces()
	return existing
}
