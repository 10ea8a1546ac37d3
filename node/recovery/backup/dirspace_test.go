package backup

import (
	"errors"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"testing/iotest"

	"holdfast/protocol"
)

// ringEntries make a backup of about 1 MB.
const ringEntries, ringBytes = 10, 1_000_000

// turnOver replaces some entries of the member's ring.
func (m *member) turnOver(entries int) {
	m.append(entries, ringBytes/ringEntries)
	first := m.store.Last() - min(m.store.Last()-1, ringEntries) + 1
	m.drop(func(index uint64) bool { return index < first })
}

// disk is a vault on a file system of a chosen size.
type disk struct {
	*vault
	sizeBytes, otherBytes int64
	sharesStore           bool
	deleted               []Deletion
}

func (d *disk) usedBytes() (sum int64) {
	for _, path := range d.files("*") {
		info, err := os.Stat(path)
		must(d.t, err)
		sum += info.Size()
	}
	return sum
}

func (d *disk) freeBytes() int64 { return d.sizeBytes - d.otherBytes - d.usedBytes() }

// night does what the nightly command does.
func (d *disk) night(m *member, request Request) error {
	dir, err := CreateDir(d.t.Context(), d.path, &d.report)
	must(d.t, err)
	defer dir.Close()
	dir.AcceptWiped, d.deleted = true, nil
	r := Retention{
		Disk:        func() (int64, int64) { return d.sizeBytes, d.freeBytes() },
		SharesStore: d.sharesStore,
		Deleted:     func(deletion Deletion) { d.deleted = append(d.deleted, deletion) },
	}
	if err := dir.AddWithin(r, nil, request); err != nil {
		return err
	}
	if d.freeBytes() < 0 {
		d.t.Errorf("the backup has overfilled the disk by %d bytes", -d.freeBytes())
	}
	d.want[dir.runs[len(dir.runs)-1].name] = entriesOf(d.t, m.store, m.store.Last())
	return errors.Join(dir.Prune(14), dir.SpareStore(r))
}

func (d *disk) nights(m *member, count int) {
	for range count {
		m.turnOver(ringEntries)
		must(d.t, d.night(m, d.request(m, 1<<30)))
	}
}

func TestOldBackupsMakeWayForTheNewOne(t *testing.T) {
	d, m := &disk{vault: newVault(t), sizeBytes: 3.5 * ringBytes}, newMember(t, 1, 0)
	d.nights(m, 5)
	if len(d.deleted) != 1 || !strings.HasPrefix(d.deleted[0].Name, "000002-") || d.deleted[0].IsForStore {
		t.Errorf("the last night has deleted %v", d.deleted)
	}
	d.wantBackups(3)
}

func TestNoBackupIsDeletedInVain(t *testing.T) {
	d, m := &disk{vault: newVault(t), sizeBytes: 3.5 * ringBytes}, newMember(t, 1, 0)
	d.nights(m, 3)
	m.append(3, ringBytes)
	if err := d.night(m, d.request(m, 1<<30)); !errors.Is(err, ErrNoSpace) {
		t.Errorf("got %v", err)
	}
	d.wantBackups(3)
}

func TestTheErrorNamesTheManifestsThatKeepAnOldChain(t *testing.T) {
	for name, c := range map[string]struct {
		oldNights, newNights int
		want                 string
	}{
		"before the new chain begins": {1, 0, "manifests/000001-chain1-"},
		"beside the new chain":        {1, 1, "manifests/000001-chain1-"},
		"with several backups":        {2, 1, "manifests/*-chain1-*"},
	} {
		t.Run(name, func(t *testing.T) {
			d, m := &disk{vault: newVault(t), sizeBytes: 1 << 40}, newMember(t, 1, 0)
			d.nights(newMember(t, 2, 0), c.oldNights)
			d.nights(m, c.newNights)
			d.sizeBytes = d.usedBytes() + ringBytes/2 - int64(c.oldNights-1)*ringBytes
			m.turnOver(ringEntries)
			err := d.night(m, d.request(m, 1<<30))
			if !errors.Is(err, ErrNoSpace) || !strings.Contains(err.Error(), c.want) || strings.Contains(err.Error(), "chain2") {
				t.Fatalf("got %v", err)
			}
			_, pattern, _ := strings.Cut(err.Error(), ", delete ")
			paths, err := filepath.Glob(pattern)
			must(t, err)
			for _, path := range paths {
				must(t, os.Remove(path))
			}
			must(t, d.night(m, d.request(m, 1<<30)))
		})
	}
}

func TestBackupsLeaveSpaceForTheStore(t *testing.T) {
	for name, c := range map[string]struct {
		otherBytes int64
		earlier    int // chains
		want       int
	}{
		"until a quarter is free":                  {otherBytes: 7.5 * ringBytes, want: 7},
		"until they take a quarter":                {otherBytes: 10.5 * ringBytes, want: 4},
		"not if the other chains prevent each aim": {otherBytes: 10.5 * ringBytes, earlier: 4, want: 9},
	} {
		t.Run(name, func(t *testing.T) {
			d := &disk{vault: newVault(t), sizeBytes: 1 << 40, sharesStore: true}
			for epoch := range c.earlier {
				d.nights(newMember(t, uint64(epoch+2), 0), 1)
			}
			m := newMember(t, 1, 0)
			d.nights(m, 9-c.earlier)
			d.sizeBytes, d.otherBytes = 20*ringBytes, c.otherBytes
			d.spareStore()
			d.wantBackups(c.want)
			if len(d.deleted) != 9-c.want || slices.ContainsFunc(d.deleted, func(d Deletion) bool { return !d.IsForStore }) {
				t.Errorf("the events are %v", d.deleted)
			}
		})
	}
}

func (d *disk) spareStore() {
	dir, err := CreateDir(d.t.Context(), d.path, &d.report)
	must(d.t, err)
	defer dir.Close()
	must(d.t, dir.SpareStore(Retention{Disk: func() (int64, int64) { return d.sizeBytes, d.freeBytes() }, SharesStore: true,
		Deleted: func(deletion Deletion) { d.deleted = append(d.deleted, deletion) }}))
}

func TestBackupsStayOnADiskThatOtherDataHasFilled(t *testing.T) {
	d := &disk{vault: newVault(t), sizeBytes: 100 * ringBytes, otherBytes: 80 * ringBytes, sharesStore: true}
	d.nights(newMember(t, 1, 0), 6)
	d.wantBackups(6)
}

func TestAQuotaCountsAsAFullDisk(t *testing.T) {
	d, m := &disk{vault: newVault(t), sizeBytes: 1 << 40}, newMember(t, 1, 0)
	d.nights(m, 3)
	m.turnOver(ringEntries)
	requests := 0
	must(t, d.night(m, func(body []byte) (io.ReadCloser, error) {
		response, err := d.request(m, 1<<30)(body)
		if requests++; requests == 1 { // the error takes the same way as that of a write
			response = io.NopCloser(io.MultiReader(io.LimitReader(response, ringBytes/2), iotest.ErrReader(syscall.EDQUOT)))
		}
		return response, err
	}))
	d.wantBackups(3)
}

// The rule: a night either adds its backup, or deletes nothing. It deletes only while space is short, and never the
// last backup of a chain.
func TestRandomNightsKeepAsManyBackupsAsFit(t *testing.T) {
	d, random := &disk{vault: newVault(t), sizeBytes: 5 * ringBytes}, rand.New(rand.NewPCG(1, 1))
	m, lastOfChain := newMember(t, 1, 0), map[*member]string{}
	for night := range 30 {
		if night == 12 {
			m = newMember(t, 2, 0)
		}
		m.turnOver(1 + random.IntN(ringEntries))
		d.otherBytes = random.Int64N(3 * ringBytes)
		before := d.files(manifestsDir)
		err := d.night(m, d.request(m, 1<<30))
		after := d.files(manifestsDir)
		switch {
		case errors.Is(err, ErrNoSpace) && slices.Equal(before, after):
		case err != nil:
			t.Fatalf("night %d: %v; the backups were %v, and are %v", night, err, before, after)
		case len(after) != len(before)+1-len(d.deleted), len(d.deleted) > 0 && d.freeBytes() > 1.2*ringBytes:
			t.Fatalf("night %d has deleted %v, and left %v and %d bytes", night, d.deleted, after, d.freeBytes())
		default:
			lastOfChain[m] = slices.Max(after)
		}
		for _, last := range lastOfChain {
			if !slices.Contains(after, last) {
				t.Fatalf("night %d has deleted %s", night, filepath.Base(last))
			}
		}
	}
	d.wantBackups(len(d.files(manifestsDir)))
}

func TestARestoreAsksWheneverThereAreSeveralChains(t *testing.T) {
	v, real, drill := newVault(t), newMember(t, 1, 5), newMember(t, 1, 0)
	choose := func() error {
		d, err := OpenDir(t.Context(), v.path, io.Discard)
		must(t, err)
		defer d.Close()
		_, err = d.Choose("", func(_, _ protocol.Lineage) bool { return false })
		return err
	}
	v.add(real, 14)
	must(t, choose())
	drill.lineage.Epoch++
	must(t, drill.store.Commit(&protocol.Write{
		Identity: &protocol.Identity{Store: 7, Lineage: drill.lineage},
		Entries:  []protocol.Entry{{Index: 2, Term: 1, Lineage: drill.lineage, Kind: protocol.KindFound}},
	}))
	drill.append(1, entryBytes)
	v.add(drill, 14)
	if err := choose(); err == nil || !strings.Contains(err.Error(), "--backup 000001-chain1") || !strings.Contains(err.Error(), "--backup 000002-chain2") {
		t.Errorf("got %v", err)
	}
	must(t, os.Truncate(v.files(manifestsDir)[0], 10))
	if err := choose(); err == nil || !strings.Contains(err.Error(), "cannot be restored") {
		t.Errorf("with a corrupt manifest of the real cluster, got %v", err)
	}
}
