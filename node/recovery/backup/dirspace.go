package backup

import (
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"syscall"
)

const (
	// On the store's file system, the backups leave 1/storeShare of it free, or take at most that much.
	storeShare = 4
	// storeMarginBytes stay free there while a backup is written. A store takes publishes while it has a quarter more than
	// its reserve, which is at most 16 MiB.
	storeMarginBytes = 4 << 20
	// blockBytes is the most that a file takes beyond its length, on common file systems.
	blockBytes = 4 << 10
	// maxTransfers ends a run from which other writers keep taking the space that it has freed.
	maxTransfers = 6
)

// Retention lets a directory delete backups early for lack of space, the oldest first. The directory never deletes
// the last complete backup of a chain, and it deletes nothing unless that reaches the aim.
type Retention struct {
	// Disk returns the size and the free space of the directory's file system in bytes. Both are 0 if they are unknown.
	Disk func() (size, free int64)
	// SharesStore says that the node's store is on that file system.
	SharesStore bool
	// Deleted is called for each early deletion.
	Deleted func(Deletion)
}

// Deletion is a backup that was deleted for lack of space.
type Deletion struct {
	Name string
	// IsForStore is false if the new backup has needed the space.
	IsForStore bool
}

func (d Deletion) String() string {
	if d.IsForStore {
		return fmt.Sprintf("deleted backup %s early, to leave disk space for the store", d.Name)
	}
	return fmt.Sprintf("deleted backup %s early, because its disk had no space for the new backup", d.Name)
}

// usableBytes returns the free space that a new backup may take.
func (r *Retention) usableBytes() int64 {
	size, free := r.Disk()
	switch {
	case size == 0:
		return math.MaxInt64
	case r.SharesStore:
		return free - storeMarginBytes
	}
	return free
}

// ErrNoSpace says that a backup does not fit, even without the old ones.
var ErrNoSpace = errors.New("the disk is too full")

// IsDiskFull reports whether a write has failed for lack of space.
func IsDiskFull(err error) bool {
	return errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT)
}

// AddWithin is Add, but it deletes the fewest old backups that let the new one fit.
//
// The size of a backup is known only after its transfer. So a backup that may not fit is transferred twice, and the first
// transfer only measures it. A trial write would fill the disk, which may be the store's.
func (d *Dir) AddWithin(r Retention, recipients Recipients, request Request) (err error) {
	quotaBytes := int64(math.MaxInt64) // what a failed write has shown to fit, because Disk sees no quota
	measureAbove := r.usableBytes()
	for range maxTransfers {
		var t transfer
		t, err = d.add(recipients, request, measureAbove)
		switch {
		case IsDiskFull(err):
			quotaBytes, measureAbove = t.diskBytes, math.MinInt64
		case err != nil || !t.isTrial:
			return err
		default:
			if err := d.makeSpace(r, t, min(r.usableBytes(), quotaBytes)); err != nil {
				return err
			}
			err, measureAbove = ErrNoSpace, math.MaxInt64
		}
	}
	return err
}

// makeSpace frees what a new backup lacks. That backup shares files only with the newest one, which stays.
func (d *Dir) makeSpace(r Retention, measured transfer, usableBytes int64) error {
	neededBytes := measured.diskBytes
	if neededBytes <= usableBytes {
		return nil
	}
	u, err := d.measureUsage()
	if err != nil {
		return err
	}
	count := slices.IndexFunc(u.freedBytes, func(freed int64) bool { return usableBytes+freed >= neededBytes })
	if count < 0 {
		return fmt.Errorf("%w: the backup needs %.1f MiB, %.1f MiB are free for it, and deleting old backups would free only %.1f MiB%s",
			ErrNoSpace, mebibytes(neededBytes), mebibytes(max(usableBytes, 0)), mebibytes(slices.Max(u.freedBytes)), d.adviceOnChains(measured.chain))
	}
	return d.deleteEarly(r, u.expendable[:count], false)
}

// adviceOnChains names the manifests that keep each chain other than the current one. It is empty if there is no such chain.
func (d *Dir) adviceOnChains(current int) (advice string) {
	keepers := make(map[int]string)
	for _, r := range d.runs {
		if keepers[r.chain] == "" {
			keepers[r.chain] = r.manifestFile()
		} else { // each would stay as the last one
			keepers[r.chain] = fmt.Sprintf("%s/*-chain%d-*", manifestsDir, r.chain)
		}
	}
	delete(keepers, current)
	for _, chain := range slices.Sorted(maps.Keys(keepers)) {
		advice += fmt.Sprintf("; if you no longer need the earlier chain %d, delete %s", chain, d.files.path(keepers[chain]))
	}
	return advice
}

// SpareStore deletes the fewest old backups that leave a quarter of the store's file system free, or that shrink the
// backups to a quarter of it. The second aim keeps the backups on a disk that other data has filled.
func (d *Dir) SpareStore(r Retention) error {
	size, free := r.Disk()
	if !r.SharesStore || free >= size/storeShare {
		return nil
	}
	u, err := d.measureUsage()
	if err != nil {
		return err
	}
	count := slices.IndexFunc(u.freedBytes, func(freed int64) bool {
		return free+freed >= size/storeShare || u.totalBytes-freed <= size/storeShare
	})
	if count < 0 {
		return nil
	}
	return d.deleteEarly(r, u.expendable[:count], true)
}

func (d *Dir) deleteEarly(r Retention, runs []run, isForStore bool) error {
	for _, old := range runs {
		if err := d.removeManifest(old); err != nil {
			return err
		}
		deletion := Deletion{Name: old.name, IsForStore: isForStore}
		fmt.Fprintf(d.report, "warning: %s\n", deletion)
		r.Deleted(deletion)
	}
	return d.removeUnneeded()
}

// usage says how much space the deletion of old backups would free.
type usage struct {
	totalBytes int64
	// expendable are the backups that are older than the last complete one of their chain, oldest first.
	expendable []run
	// freedBytes[n] is freed with the first n of them. It includes the files that no backup needs.
	freedBytes []int64
}

func (d *Dir) measureUsage() (*usage, error) {
	u := &usage{expendable: d.beyond(0)}
	stored, err := d.storedData()
	if err != nil {
		return nil, err
	}
	// freedAt has the number of deletions that frees a file. One more than all stands for never.
	freedAt, never, readableAt := make(map[string]int), len(u.expendable)+1, 0
	for _, r := range d.runs {
		at := slices.Index(u.expendable, r) + 1
		if at == 0 {
			at = never
		}
		stored[r.manifestFile()], freedAt[r.manifestFile()] = true, at
		m, err := d.manifest(r)
		if err != nil { // it may need any file
			readableAt = max(readableAt, at)
			continue
		}
		for _, name := range r.dataFiles(m) {
			if stored[name] {
				freedAt[name] = max(freedAt[name], at)
			}
		}
	}
	u.freedBytes = make([]int64, never)
	for name := range stored {
		info, err := d.files.root.Lstat(name)
		if err != nil {
			return nil, err
		}
		u.totalBytes += info.Size()
		for count := max(freedAt[name], readableAt); count < never; count++ {
			u.freedBytes[count] += info.Size()
		}
	}
	return u, nil
}
