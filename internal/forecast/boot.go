package forecast

import (
	"slices"

	"holdfast/internal/host/mounts/fate"
)

// The rule: a site that returns by itself with its data after a boot of all machines still does so after an edit.

// Boot is what a boot does to one member. Members tell each other theirs.
type Boot struct {
	KeepsData bool `json:"keeps_data,omitempty"` // in its store, or in its own archive
	OnDisk    bool `json:"on_disk,omitempty"`    // its store is on a disk after the boot
	// ContinuesAlone is that of Storage.
	ContinuesAlone bool `json:"continues_alone,omitempty"`
	// LeavesStore is true if it starts with another store than the one that it runs on.
	LeavesStore bool `json:"leaves_store,omitempty"`
}

// BootHarms compares the members before an edit with those after it. A new site has none before.
func BootHarms(before, after []Boot) (harms []Harm) {
	if KeepsData(before) && !KeepsData(after) {
		harms = append(harms, NewHarm(Loss, "all stores stay on RAM disks, and no member has archive.dir on a lasting disk, so a boot of all machines "+
			"loses everything; have archive.dir until each machine has booted without ram_disk_mb, and give it to a member that stays"))
	}
	if !waits(before) && waits(after) {
		harms = append(harms, NewHarm(Loss, "the stores on disks are not a majority, so after a boot of all machines the site waits until somebody runs "+
			"`holdfast found`; "+`set when_majority_lost = "continue" in [cluster] to let it go on by itself`))
	}
	return harms
}

// KeepsData reports whether one of the members keeps the data in a blackout.
func KeepsData(members []Boot) bool {
	return slices.ContainsFunc(members, func(b Boot) bool { return b.KeepsData })
}

// waits reports whether the stores on disks are no majority, and one of them waits for an operator.
func waits(members []Boot) bool {
	onDisk, oneWaits := 0, false
	for _, b := range members {
		if b.OnDisk {
			onDisk++
			oneWaits = oneWaits || !b.ContinuesAlone
		}
	}
	return oneWaits && 2*onDisk <= len(members)
}

// Before returns what a boot does to the member with its old files.
func (e *Edit) Before() Boot {
	hasArchive := e.Old.ArchiveDir != "" && !e.Places[e.Old.ArchiveDir].isAtRisk(false)
	// Whoever removes a RAM disk expects the data to last from now on, but the disk stays in use until the next boot.
	keepsData := !e.hadRAMStore() || hasArchive || e.leavesRAM()
	return Boot{KeepsData: keepsData, OnDisk: !e.hadRAMStore(), ContinuesAlone: e.Old.ContinuesAlone}
}

// After returns the same for its new files.
func (e *Edit) After() Boot {
	return Boot{
		KeepsData:      !e.HasRAMStore() || e.HasLastingArchive(),
		OnDisk:         !e.HasRAMStore() || e.leavesRAM(),
		ContinuesAlone: e.Next.ContinuesAlone,
		LeavesStore:    e.MovesStore(),
	}
}

// HarmsOfLastArchive is for a site of which no member keeps the data after the edit. It says why the member's archive does not.
func (e *Edit) HarmsOfLastArchive() []Harm {
	dir, isNew := e.Next.ArchiveDir, e.reliesOnArchiveAnew()
	if !e.Places[dir].isAtRisk(isNew) {
		return nil
	}
	return []Harm{e.harm(lossOrStanding(isNew), "archive.dir %s %s, and no other archive or store survives a boot", dir, e.Places[dir].Reason)}
}

// HasRAMStore reports whether the next boot takes the store that the member has after the edit.
func (e *Edit) HasRAMStore() bool {
	return e.Next.RAMDiskMB > 0 || e.StoreIsRAMDisk || e.Places[e.Next.Store].Fate == fate.InMemory
}

// HasLastingArchive reports whether the member has an archive.dir after the edit that survives a boot.
func (e *Edit) HasLastingArchive() bool {
	return e.Next.ArchiveDir != "" && !e.Places[e.Next.ArchiveDir].isAtRisk(e.reliesOnArchiveAnew())
}

func (e *Edit) hadRAMStore() bool {
	return e.Old.RAMDiskMB > 0 || (e.StoreIsRAMDisk && !e.MovesStore()) || e.Places[e.Old.Store].Fate == fate.InMemory
}

// leavesRAM reports whether the store loses its RAM disk, at the latest with the next boot.
func (e *Edit) leavesRAM() bool { return e.Old.RAMDiskMB > 0 && e.Next.RAMDiskMB == 0 }

// reliesOnArchiveAnew reports whether the archive is new, or the store that it backs goes into RAM.
func (e *Edit) reliesOnArchiveAnew() bool {
	entersRAM := e.Old.Store != "" && !e.hadRAMStore() && e.HasRAMStore()
	return entersRAM || e.Next.ArchiveDir != e.Old.ArchiveDir
}

// Worst returns what is sure if either of two outcomes may come.
func (b Boot) Worst(other Boot) Boot {
	return Boot{KeepsData: b.KeepsData && other.KeepsData, OnDisk: b.OnDisk && other.OnDisk,
		ContinuesAlone: b.ContinuesAlone && other.ContinuesAlone, LeavesStore: b.LeavesStore || other.LeavesStore}
}
