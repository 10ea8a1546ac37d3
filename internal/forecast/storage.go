package forecast

import (
	"fmt"
	"maps"
	"math"
	"slices"

	"holdfast/internal/host/mounts/fate"
	"holdfast/internal/stan/stanmap"
)

// The rule: after an edit, a member's next start finds the data that it serves now, and has space for it.

// Storage has the settings that decide where a member keeps its data, and how much of it. Its paths are those on the
// member's machine.
type Storage struct {
	Store      string `json:"store"`
	ArchiveDir string `json:"archive_dir,omitempty"`
	// OutsideFiles are the files that the configuration names outside its directory, apart from systemd's credentials.
	OutsideFiles []string `json:"outside_files,omitempty"`
	// RAMDiskMB is the size of a RAM disk that gets mounted on Store, and LimitBytes bounds the store. 0: none.
	RAMDiskMB  int   `json:"ram_disk_mb,omitempty"`
	LimitBytes int64 `json:"limit_bytes,omitempty"`
	// ContinuesAlone is true if when_majority_lost lets a store on a disk go on without the others.
	ContinuesAlone bool              `json:"continues_alone,omitempty"`
	Streaming      *stanmap.Settings `json:"streaming,omitempty"` // nil without [stan]
}

// Paths returns the paths whose places count.
func (s Storage) Paths() []string {
	paths := append([]string{s.Store, s.ArchiveDir}, s.OutsideFiles...)
	return slices.DeleteFunc(paths, func(path string) bool { return path == "" })
}

// Place is what a machine says about a path. The zero value means that it lasts.
type Place struct {
	Fate   fate.Fate `json:"fate"`
	Reason string    `json:"reason"` // continues a sentence that begins with the path
	// MissingDisk says which mount the system expects above it, and lacks. It may be "".
	MissingDisk string `json:"missing_disk,omitempty"`
	// FreeBytes is the free space of its file system. It is nil if that is unknown.
	FreeBytes *int64 `json:"free_bytes,omitempty"`
}

// isUnusable reports whether the service itself erases the path, or cannot see it.
func (p Place) isUnusable() bool { return p.Fate == fate.Private || p.Fate == fate.Hidden }

// isAtRisk also covers a new path on a mount that no list has. Something else may mount it at each boot, so the
// operator is asked only once.
func (p Place) isAtRisk(isNew bool) bool {
	return p.Fate == fate.Private || p.Fate == fate.InMemory || (isNew && p.Fate != fate.Lasts)
}

// Edit is a change of one member's files, with what its machine says.
type Edit struct {
	Member    string
	Old, Next Storage          // Old is zero for a new machine
	Places    map[string]Place // of the paths of both

	// These describe the directories of Next.
	StoreHasFiles, StoreHasData bool
	StoreIsRAMDisk              bool // a RAM disk is mounted there now
	ArchiveHasData              bool

	Running bool
	// StoreBytes is the size of the running node's files, and DataBytes that of the data in them. Both are 0 if it does not say.
	StoreBytes, DataBytes int64
	// IsEmpty is true if the running node is known to have no streams.
	IsEmpty bool
	// Channels are those of NATS Streaming. It is nil if they are unknown.
	Channels []Channel
	// OthersHaveData is true if the member can copy the data from the other members, should it start empty.
	OthersHaveData bool
}

// Channel is a channel of NATS Streaming, with what it stores.
type Channel struct {
	Name            string
	Messages, Bytes int64
}

// MovesStore reports whether the member gets another directory for its store.
func (e *Edit) MovesStore() bool { return e.Old.Store != "" && e.Old.Store != e.Next.Store }

// HarmsOfDirectories compares the places of the data. [BootHarms] has the rest, which depends on all members.
func (e *Edit) HarmsOfDirectories() []Harm { return append(e.harmsOfMove(), e.harmsOfPlaces()...) }

func (e *Edit) harm(kind Kind, format string, args ...any) Harm {
	return NewHarm(kind, "%s: "+format, append([]any{e.Member}, args...)...)
}

func (e *Edit) harmsOfMove() (harms []Harm) {
	if !e.MovesStore() || e.IsEmpty { // the move may be the way back to the data
		return nil
	}
	from, to := e.Old.Store, e.Next.Store
	place := e.Places[to]
	isOnThatDisk := e.Next.RAMDiskMB == 0 // a RAM disk is not mounted yet, so its directory shows another disk
	switch {
	case !e.Running:
	case e.StoreHasFiles:
		harms = append(harms, e.harm(Unworkable, "%s has files already, which may be older than the store of the running node; choose an empty directory", to))
	case isOnThatDisk && place.MissingDisk != "":
		harms = append(harms, e.harm(Unworkable, "store %s may have an older store on its disk, which is hidden now: %s", to, place.MissingDisk))
	case isOnThatDisk && place.FreeBytes != nil && *place.FreeBytes < e.StoreBytes:
		harms = append(harms, e.harm(Unworkable, "store %s has %d MiB free, and the present store takes %d MiB; "+
			"choose a larger disk, or first shrink the store with `holdfast compact`", to, *place.FreeBytes>>20, e.StoreBytes>>20))
	}
	switch mayHaveFiles := e.StoreHasFiles || place.MissingDisk != ""; {
	case !e.OthersHaveData:
		harms = append(harms, NewHarm(Loss, "%s no longer uses the messages in %s, unless you stop it and move them to %s", e.Member, from, to))
	case mayHaveFiles && !e.Running:
		harms = append(harms, NewHarm(Loss, "%s may start with an older store in %s, unless you have moved its present one there", e.Member, to))
	}
	return harms
}

// lossOrStanding returns the kind of a fault of a path. A fault that the site has already must block no edit, because
// the edit may be its remedy.
func lossOrStanding(isNew bool) Kind {
	if isNew {
		return Loss
	}
	return Standing
}

func (e *Edit) harmsOfPlaces() (harms []Harm) {
	const hidden = "the next boot mounts a disk over the files in %s %s, so first stop the node and move them onto that disk: %s"
	old, next := e.Old, e.Next
	store, isNewStore := e.Places[next.Store], next.Store != old.Store
	switch {
	case isNewStore && store.isUnusable():
		harm := e.harm(Unworkable, "store %s %s; choose another directory", next.Store, store.Reason)
		harm.StopsStart = store.Fate == fate.Hidden
		harms = append(harms, harm)
	case store.Fate == fate.Private || (store.isAtRisk(isNewStore) && !e.HasRAMStore()):
		harms = append(harms, e.harm(lossOrStanding(isNewStore), "store %s %s", next.Store, store.Reason))
	}
	if e.StoreHasData && store.MissingDisk != "" && next.RAMDiskMB == 0 {
		harm := e.harm(lossOrStanding(isNewStore), hidden, "store", next.Store, store.MissingDisk)
		harm.StopsStart = !e.IsEmpty && !e.OthersHaveData && !e.HasLastingArchive() // it waits for the hidden data
		harms = append(harms, harm)
	}
	archive := e.Places[next.ArchiveDir]
	if next.ArchiveDir != old.ArchiveDir && archive.isUnusable() {
		harms = append(harms, e.harm(Unworkable, "archive.dir %s %s; choose another directory", next.ArchiveDir, archive.Reason))
	}
	if e.ArchiveHasData && archive.MissingDisk != "" {
		harms = append(harms, e.harm(lossOrStanding(e.reliesOnArchiveAnew()), hidden, "archive.dir", next.ArchiveDir, archive.MissingDisk))
	}
	for _, file := range next.OutsideFiles {
		// An agent may provide the file at each boot. So the operator is asked only when it is new.
		if place := e.Places[file]; place.isAtRisk(true) && !slices.Contains(old.OutsideFiles, file) {
			harms = append(harms, e.harm(Loss, "the file %s %s; the node does not start without it, unless something provides it before each start",
				file, place.Reason))
		}
	}
	return harms
}

// HarmsOfLimits finds the new bounds that the data exceeds. A mounted RAM disk that is too full keeps its size, and gets
// the smaller one at the next boot.
func (e *Edit) HarmsOfLimits() (harms []Harm) {
	check := func(keys string, oldBytes, nextBytes, neededBytes int64) {
		if lowers(oldBytes, nextBytes) && neededBytes > nextBytes {
			harm := e.harm(Loss, "the data is larger than the %d MB of %s, so the node may refuse publishes, or not get its data back after a boot; "+
				"choose a higher limit, or first remove messages", nextBytes>>20, keys)
			harm.Amount = fmt.Sprintf(" (it takes %d MB)", neededBytes>>20)
			harms = append(harms, harm)
		}
	}
	check("ram_disk_mb", int64(e.Old.RAMDiskMB)<<20, int64(e.Next.RAMDiskMB)<<20, e.StoreBytes)
	check("store_limit_mb or max_file_store", e.Old.LimitBytes, e.Next.LimitBytes, e.DataBytes) // the files shrink to a limit
	if e.shrinksChannel() {
		harms = append(harms, NewHarm(Loss, "a lower limit in [stan] applies to the existing channels too; "+
			"their max_msgs, max_bytes and max_age wait for `nats stream edit` if they would remove messages"))
	}
	return harms
}

// shrinksChannel reports whether a new limit removes messages from a channel, at once or earlier than now.
func (e *Edit) shrinksChannel() bool {
	old, next := e.Old.Streaming, e.Next.Streaming
	if old == nil || next == nil {
		return false
	}
	channels := e.Channels
	if channels == nil { // each pattern may have a full channel
		for _, pattern := range slices.AppendSeq(slices.AppendSeq([]string{""}, maps.Keys(old.Channels)), maps.Keys(next.Channels)) {
			channels = append(channels, Channel{Name: pattern, Messages: math.MaxInt64, Bytes: math.MaxInt64})
		}
	}
	return slices.ContainsFunc(channels, func(c Channel) bool {
		from, to := old.LimitsOf(c.Name), next.LimitsOf(c.Name)
		isTooLarge := (lowers(from.MaxMsgs, to.MaxMsgs) && c.Messages > to.MaxMsgs) || (lowers(from.MaxBytes, to.MaxBytes) && c.Bytes > to.MaxBytes)
		endsEarlier := lowers(from.MaxAge, to.MaxAge) || lowers(from.MaxInactivity, to.MaxInactivity)
		return isTooLarge || (endsEarlier && c.Messages > 0)
	})
}

// lowers reports whether a limit becomes stricter. A limit of 0 is none.
func lowers[N ~int64](old, limit N) bool { return limit > 0 && (old <= 0 || limit < old) }
