package recorder

import (
	"context"
	"errors"
	"io/fs"
	"log/slog"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"

	"golang.org/x/sys/unix"

	"holdfast/internal/forecast"
	"holdfast/internal/host/mounts"
	"holdfast/node/config"
	"holdfast/node/recovery/archive"
	"holdfast/node/recovery/record"
	"holdfast/wal"
)

// Peers returns what a boot does to each other member that has the data now.
type Peers func() []forecast.Boot

// NextStart says whether a member would wait for its data at its next start. It is safe for concurrent use. All methods
// but Warning wait for the disks.
type NextStart struct {
	config   *config.Config
	keeper   *record.Keeper
	peers    Peers
	isUnused func() bool
	logger   *slog.Logger

	logins       atomic.Pointer[forecast.Logins]
	savingLogins sync.Mutex

	warning    atomic.Value                 // a string
	unlisted   atomic.Value                 // a string
	relocation atomic.Value                 // a string; it stays until the node restarts
	allowed    atomic.Pointer[record.Paths] // by --allow-loss, for the coming reload
	applied    atomic.Pointer[record.Paths] // by the last reload

	hasFailedRestore atomic.Bool // the store is blank, and the last attempt to fill it from the archive has failed

	reading sync.Mutex
	archive *archive.Local // it stays, because it knows of a read that still hangs
}

const (
	unlessPeer      = "unless another member has the data, "
	nextStartWaits  = "the next start waits for its data: "
	noArchivedState = "no state can be restored from its archive; `holdfast restore --archive DIR --check` names the objects"
)

// Check is Harms for a member that does not run. Nothing is known of the other members then.
func Check(cfg *config.Config) []forecast.Harm {
	paths := pathsOf(cfg)
	if cfg.ForOtherMachine() || isForbidden(paths.Store) || isForbidden(paths.Archive) {
		return nil
	}
	options := optionsOf(cfg, slog.New(slog.DiscardHandler))
	isReadOnly := errors.Is(unix.Access(filepath.Dir(options.File), unix.W_OK), unix.EROFS)
	options.Forgets = options.Forgets || isReadOnly
	n := &NextStart{config: cfg, keeper: record.Open(options), isUnused: func() bool { return false }}
	text := n.whyWait(paths, nil)
	if text == "" {
		return n.harmsOfCopy(paths.Store)
	}
	hopedFor := []forecast.Boot{{KeepsData: true}}
	if len(cfg.Cluster.Members) > 1 && n.whyWait(paths, hopedFor) == "" {
		return n.harm(forecast.Notice, unlessPeer+text)
	}
	return n.harm(forecast.Standing, text)
}

// harmsOfCopy only warns, because a fresh copy is the usual way to move a store.
func (n *NextStart) harmsOfCopy(store string) []forecast.Harm {
	served := n.keeper.Recorded().Store
	hasData, _ := wal.Holds(store)
	if !hasData || served == "" {
		return nil
	}
	isStillThere, _ := wal.Holds(served)
	var disks mounts.Machine
	if !isStillThere || disks.Locate(served).IsSame(disks.Locate(store)) {
		return nil
	}
	return n.harm(forecast.Notice, "it has last served from "+served+"; "+store+" lacks those writes, unless you have copied it since")
}

// CheckArchive returns a harm if a member needs its archive, and could not read it. A member with data refuses a wrong key
// and audits its archive by itself. The caller has the new keys, and a running member does not.
func CheckArchive(cfg *config.Config, readKeys func(*config.Config) (wal.Keys, error)) []forecast.Harm {
	paths := pathsOf(cfg)
	hasStore, _ := wal.Holds(paths.Store)
	if hasStore || paths.Archive == "" || cfg.ForOtherMachine() || isForbidden(paths.Store) {
		return nil
	}
	keys, err := readKeys(cfg)
	if err != nil {
		return nil // the check of the store reports it
	}
	own := archive.NewLocal(cfg, paths.Archive, nil, slog.New(slog.DiscardHandler))
	text := nextStartWaits
	switch {
	case own.NeedsOtherKey(keys):
		text += "its archive is encrypted with another key; set store_key_file or previous_store_key_file to that key"
	case own.HasOnlyCorruptBases(context.Background()):
		text += noArchivedState
	default:
		return nil
	}
	n := &NextStart{config: cfg}
	if len(cfg.Cluster.Members) > 1 {
		return n.harm(forecast.Notice, unlessPeer+text)
	}
	return n.harm(forecast.Standing, text)
}

func isForbidden(dir string) bool { return errors.Is(unix.Access(dir, unix.R_OK), fs.ErrPermission) }

// Harms returns a harm if the running member would wait after a restart or a boot with these directories.
func (n *NextStart) Harms(next forecast.Storage) []forecast.Harm {
	paths := record.Paths{Store: next.Store, Archive: next.ArchiveDir}
	text := n.whyWait(paths, n.peers())
	if known, _ := n.warning.Load().(string); text != known && paths == n.pathsInFile() { // that parses all files
		n.warning.Store(text)
	}
	applied := n.applied.Load()
	switch {
	case text == "":
		return nil
	case text == outdatedArchive: // a restart completes the edit
		return n.harm(forecast.Standing, text)
	case paths == pathsOf(n.config), applied != nil && paths == *applied: // the edit is not the cause, so it must not be refused
		return n.harm(forecast.Standing, text)
	}
	return n.harm(forecast.Loss, text+"; after a reload with --allow-loss, it starts empty instead")
}

func (n *NextStart) harm(kind forecast.Kind, text string) []forecast.Harm {
	harm := forecast.NewHarm(kind, "%s: %s", n.config.Name, text)
	harm.StopsStart = kind != forecast.Notice
	harm.IsPlanned = true // deploy restarts the members itself, and gives the order to start empty
	return []forecast.Harm{harm}
}

// whyWait returns "" if the member would serve its data after a restart, and after a boot of all machines.
func (n *NextStart) whyWait(paths record.Paths, peers []forecast.Boot) string {
	start := record.Start{Paths: paths, IsUnused: n.isUnused()}
	start.HasStore, _ = wal.Holds(paths.Store)
	if start.HasStore && !isVolatile(paths.Store) {
		return "" // without a look at the archive, whose disk may hang
	}
	n.readArchive(&start)
	keepsStore := func(b forecast.Boot) bool { return !b.LeavesStore }
	if decision := n.keeper.Predict(start); decision.Action == record.Wait && !slices.ContainsFunc(peers, keepsStore) {
		return nextStartWaits + decision.Reason
	}
	// The members mostly share archive.dir, and do not tell each other of a new one. So their archives do not count then.
	recorded := n.keeper.Recorded().Archive
	movesArchive := recorded != "" && paths.Archive != "" && paths.Archive != recorded
	keepsData := func(b forecast.Boot) bool { return b.KeepsData && keepsStore(b) && (b.OnDisk || !movesArchive) }
	start.FollowsBoot = true
	if decision := n.keeper.Predict(start); decision.Action == record.Wait && !slices.ContainsFunc(peers, keepsData) {
		return "after the next boot, the site waits for its data: " + decision.Reason
	}
	isRunning := n.peers != nil
	if isRunning && !start.ArchiveEnd.Blank() && n.archivesElsewhere(paths.Archive) && !slices.ContainsFunc(peers, keepsData) {
		return outdatedArchive
	}
	return ""
}

const outdatedArchive = "after the next boot, the site lacks its latest writes, because the node still archives into the old archive.dir; " +
	"restart the node before that boot"

// archivesElsewhere reports whether the running member writes to another archive than this one, which can thus only be a copy.
func (n *NextStart) archivesElsewhere(dir string) bool {
	var disks mounts.Machine
	own := pathsOf(n.config).Archive
	return own != "" && own != dir && !disks.Locate(own).IsSame(disks.Locate(dir))
}

func isVolatile(dir string) bool { return mounts.Machine{}.Locate(dir).IsVolatile }

func (n *NextStart) readArchive(start *record.Start) {
	if start.Archive == "" {
		return
	}
	n.reading.Lock()
	defer n.reading.Unlock()
	if n.archive == nil || n.archive.Dir != start.Archive {
		n.archive = archive.NewLocal(n.config, start.Archive, n.keeper, slog.New(slog.DiscardHandler))
	}
	found := n.archive.Describe()
	start.ArchiveEnd, start.ArchiveFault = found.End.Lineage, found.Doubt
	if found.Epoch > 0 && found.End.Index == 0 {
		start.ArchiveFault = noArchivedState
	}
	if found.End.Index > 0 && start.Paths == pathsOf(n.config) && n.hasFailedRestore.Load() { // other directories may be the remedy
		const fault = "the running node could not restore its archive; `holdfast status` says why; correct that, and restart the node"
		start.Found = record.Found{HasStore: start.HasStore, ArchiveFault: fault}
	}
}

// AllowLoss takes the operator's consent to a configuration. It counts once Reloaded has got the same directories.
func (n *NextStart) AllowLoss(next *config.Config) {
	paths := pathsOf(next)
	n.allowed.Store(&paths)
}

// Reloaded takes the configuration of a successful reload, and records or ends the consent to an empty start.
func (n *NextStart) Reloaded(next *config.Config) {
	paths, allowed := pathsOf(next), n.allowed.Swap(nil)
	n.applied.Store(&paths)
	n.keeper.Configure(paths)
	// The flag may be meant for another harm. It must not excuse a disk that goes missing later.
	if allowed != nil && *allowed == paths && paths != pathsOf(n.config) && n.whyWait(paths, nil) != "" {
		n.keeper.Accept(paths)
		n.look()
	}
	within(startTimeout, func() { _ = n.keeper.Save() }) // the log and the status report a failure
}
