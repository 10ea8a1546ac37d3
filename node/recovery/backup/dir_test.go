package backup

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"filippo.io/age"

	"holdfast/protocol"
	"holdfast/wal"
)

// Ten entries of entryBytes fill a file.
const entryBytes, testPartBytes = 5000, 50_000

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// member is a store behind a Handler. Members with the same seed append the same data.
type member struct {
	t                          *testing.T
	store                      *wal.Store
	url                        string
	cluster                    string
	lineage                    protocol.Lineage
	term                       uint64
	seed                       byte
	erasures, finishedErasures uint64
}

var owner = wal.Owner{Cluster: "c", Member: "n1"}

func openStore(t *testing.T, path string) *wal.Store {
	dir, err := wal.OpenDir(path, owner, wal.Options{JournalBytes: 1 << 20})
	must(t, err)
	t.Cleanup(func() { dir.Close() })
	store, err := dir.Open()
	must(t, err)
	t.Cleanup(func() { store.Close() })
	return store
}

// newMember has a founding and so many more entries.
func newMember(t *testing.T, epoch uint64, entries int) *member {
	m := &member{t: t, store: openStore(t, t.TempDir()), cluster: "c", lineage: protocol.Lineage{Epoch: epoch, ID: 7}, term: 1}
	must(t, m.store.Commit(&protocol.Write{
		Identity: &protocol.Identity{Store: 7, Lineage: m.lineage}, Level: protocol.MaxLevel,
		Entries: []protocol.Entry{{Index: 1, Term: 1, Lineage: m.lineage, Kind: protocol.KindFound}},
	}))
	m.append(entries, entryBytes)
	handler := NewHandler(m.snapshot, slog.New(slog.DiscardHandler))
	handler.partBytes = testPartBytes
	server := httptest.NewServer(handler)
	t.Cleanup(server.Close)
	m.url = server.URL
	return m
}

func (m *member) snapshot(ctx context.Context, _ func(error)) (*Snapshot, error) {
	export, err := m.store.Export(wal.Extent{Last: m.store.Last(), Epoch: m.lineage.Epoch})
	if err != nil {
		return nil, err
	}
	_, bytes := export.Progress()
	next := AwaitRepairs(ctx, export, func(context.Context, uint64) (bool, error) { return true, nil })
	return &Snapshot{
		Header: Header{Cluster: m.cluster, Index: m.store.Last(), Bytes: bytes, Level: export.Level(), Time: time.Unix(1e9, 0)},
		Next:   next, Select: export.Select, Store: m.store, LastIndex: m.store.Last, Release: export.Close,
		Erasures: m.erasures, FinishedErasures: m.finishedErasures,
	}, nil
}

func (m *member) append(entries, size int) {
	last := m.store.Last() + uint64(entries)
	w := &protocol.Write{HardState: &protocol.HardState{Term: m.term, Commit: last, Release: last}}
	for index := m.store.Last() + 1; index <= last; index++ {
		data := make([]byte, size)
		rand.NewChaCha8([32]byte{m.seed, byte(index), byte(index >> 8)}).Read(data)
		w.Entries = append(w.Entries, protocol.Entry{Index: index, Term: m.term, Lineage: m.lineage, Kind: protocol.KindBatch, Data: data})
	}
	must(m.t, m.store.Commit(w))
}

// drop makes a checkpoint, and drops the dead entries.
func (m *member) drop(dead func(index uint64) bool) {
	c := &protocol.Checkpoint{Index: m.store.Last(), Horizon: m.store.Last(), Epoch: m.lineage.Epoch, Puts: []protocol.Pair{{Key: []byte("k"), Value: []byte("v")}}}
	must(m.t, m.store.Indices(1, c.Index+1, func(index uint64) error {
		if dead(index) {
			c.Dead = append(c.Dead, index)
		}
		return nil
	}))
	must(m.t, m.store.Commit(&protocol.Write{Checkpoint: c}))
	for len(m.store.Dying()) > 0 {
		must(m.t, m.store.Commit(&protocol.Write{Drop: true}))
	}
}

func entriesOf(t *testing.T, store *wal.Store, last uint64) map[uint64]string {
	all := make(map[uint64]string)
	must(t, store.EachEntry(1, last+1, func(e *protocol.Entry) error {
		all[e.Index] = fmt.Sprint(e.Term, string(e.Data))
		return nil
	}))
	return all
}

// vault is a directory, with the entries that each of its backups must restore.
type vault struct {
	t          *testing.T
	path       string
	recipients Recipients
	identities Identities
	wiped      bool // Dir.AcceptWiped
	want       map[string]map[uint64]string
	report     bytes.Buffer // of the last run
	response   []byte       // of the last run
}

func newVault(t *testing.T) *vault {
	t.Parallel()
	return &vault{t: t, path: t.TempDir(), want: make(map[string]map[uint64]string)}
}

// try adds a backup whose response ends after limit bytes.
func (v *vault) try(m *member, keep, limit int) error {
	v.report.Reset()
	d, err := CreateDir(v.t.Context(), v.path, &v.report)
	must(v.t, err)
	defer d.Close()
	d.AcceptWiped = v.wiped
	if err := d.Add(v.recipients, v.request(m, limit)); err != nil {
		return err
	}
	return d.Prune(keep)
}

func (v *vault) request(m *member, limit int) Request {
	return func(body []byte) (io.ReadCloser, error) {
		response, err := http.Post(m.url, "", bytes.NewReader(body))
		must(v.t, err)
		defer response.Body.Close()
		if v.response, _ = io.ReadAll(response.Body); response.StatusCode != http.StatusOK {
			return nil, errors.New(string(v.response))
		}
		return io.NopCloser(bytes.NewReader(v.response[:min(limit, len(v.response))])), nil
	}
}

// add adds a backup, and returns about how many entries the node sent.
func (v *vault) add(m *member, keep int) int {
	v.t.Helper()
	must(v.t, v.try(m, keep, 1<<30))
	v.want[filepath.Base(slices.Max(v.files(manifestsDir)))] = entriesOf(v.t, m.store, m.store.Last())
	return len(v.response) / entryBytes
}

func (v *vault) wantSent(m *member, entries int) {
	v.t.Helper()
	if sent := v.add(m, 100); sent < entries || sent > entries+1 {
		v.t.Errorf("the node sent %d entries, want %d\n%s", sent, entries, &v.report)
	}
}

func (v *vault) files(dir string) []string {
	paths, _ := filepath.Glob(filepath.Join(v.path, dir, "*"))
	return paths
}

func (v *vault) read(name string, use func(wal.Chunks) error) error {
	d, err := OpenDir(v.t.Context(), v.path, io.Discard)
	must(v.t, err)
	defer d.Close()
	s, err := d.Find(name)
	if err != nil {
		return err
	}
	return s.Read(v.t.Context(), v.identities, NewProgress(io.Discard, "", 1), use)
}

func (v *vault) restore(name string) *wal.Store {
	v.t.Helper()
	path := v.t.TempDir()
	must(v.t, v.read(name, func(next wal.Chunks) error { return wal.Restore(path, owner, wal.Options{}, 0, next) }))
	return openStore(v.t, path)
}

// wantBackups restores every backup.
func (v *vault) wantBackups(count int) {
	v.t.Helper()
	if found := v.files(manifestsDir); len(found) != count {
		v.t.Errorf("the backups are %v, want %d", found, count)
	}
	for _, path := range v.files(manifestsDir) {
		store := v.restore(filepath.Base(path))
		if !maps.Equal(entriesOf(v.t, store, store.Last()-1), v.want[filepath.Base(path)]) {
			v.t.Errorf("%s restores other entries", path)
		}
	}
}

func TestOnlyWhatTheDirectoryLacksIsSent(t *testing.T) {
	v, a, b := newVault(t), newMember(t, 1, 30), newMember(t, 1, 35)
	a.drop(func(index uint64) bool { return index == 25 })
	v.wantSent(a, 29)
	v.wantSent(a, 0)
	v.wantSent(b, 15) // the third file lacks an entry that b still has
	b.drop(func(index uint64) bool { return index%4 == 0 })
	v.wantSent(b, 0)
	v.wantBackups(4)
}

func TestPackedFilesServeAMemberWithAnOlderCheckpoint(t *testing.T) {
	v, a, b := newVault(t), newMember(t, 1, 10), newMember(t, 1, 10)
	a.drop(func(uint64) bool { return false })
	if _, moved, err := a.store.Pack([]uint64{2, 3, 4, 5, 6, 7, 8, 9, 10, 11}, nil); moved == 0 {
		t.Fatalf("nothing was packed: %v", err)
	}
	v.wantSent(a, 10)
	v.wantSent(b, 0)
	v.wantBackups(2)
}

func TestMostlyDeadAndSmallFilesAreReplaced(t *testing.T) {
	v, m := newVault(t), newMember(t, 1, 100)
	v.add(m, 1)
	m.drop(func(index uint64) bool { return index%10 != 0 })
	if v.add(m, 1); len(v.files(entriesDir)) != 1 || len(v.files(checkpointsDir)) != 1 {
		t.Errorf("ten live entries take the files %v", v.files("*"))
	}
	for range smallParts + 1 {
		m.append(1, 100)
		v.add(m, 1)
	}
	if len(v.files(entriesDir)) != 2 {
		t.Errorf("small files remain: %v", v.files(entriesDir))
	}
	v.wantBackups(1)
}

func TestNoNewBackupSharesAFileWithAnErasedMessage(t *testing.T) {
	v, m := newVault(t), newMember(t, 1, 30)
	secret := m.data(5)[:32]
	v.add(m, 1)
	m.erasures = 1 // an absent member still needs the entry
	v.wantSent(m, 0)
	m.drop(func(index uint64) bool { return index == 5 })
	m.finishedErasures = 1
	if sent := v.add(m, 1); sent < 9 || sent > 10 {
		t.Errorf("the node sent %d entries, want those of one file", sent)
	}
	for _, path := range v.files(entriesDir) {
		if content, _ := os.ReadFile(path); bytes.Contains(content, secret) {
			t.Errorf("%s has the erased message", path)
		}
	}
	m.drop(func(index uint64) bool { return index == 6 || index == 25 }) // they have expired
	v.wantSent(m, 0)
	v.wantBackups(2)
}

func TestFaultyFilesAreNamedAndWrittenAgain(t *testing.T) {
	v, m := newVault(t), newMember(t, 1, 30)
	v.add(m, 100)
	for i, spoil := range []func(string) error{os.Remove, func(path string) error { return os.Truncate(path, 20_000) }} {
		path := v.files(entriesDir)[i]
		must(t, spoil(path))
		if err := v.read("", wal.CheckSnapshot); !isFault(err) || !strings.Contains(err.Error(), path) {
			t.Errorf("the check says %v of %s", err, path)
		}
		if v.wantSent(m, 10); !strings.Contains(v.report.String(), path) {
			t.Errorf("the run does not name %s:\n%s", path, &v.report)
		}
	}
	v.wantBackups(3)

	must(t, os.Truncate(v.files(manifestsDir)[2], 10))
	must(t, os.Remove(v.files(checkpointsDir)[1]))
	if v.add(m, 2); len(v.files(manifestsDir)) != 4 {
		t.Errorf("incomplete backups count as kept ones: %v", v.files(manifestsDir))
	}
	v.add(m, 1)
	for _, path := range v.files("*") {
		content, err := os.ReadFile(path)
		must(t, err)
		for _, at := range []int{0, len(content) / 2, len(content) - 5, len(content) - 1} {
			changed := slices.Clone(content)
			changed[at] ^= 1
			must(t, os.WriteFile(path, changed, 0o600))
			if err := v.read("", wal.CheckSnapshot); !isFault(err) || !strings.Contains(err.Error(), path) {
				t.Errorf("the check says %v of byte %d of %s", err, at, path)
			}
		}
		must(t, os.WriteFile(path, content, 0o600))
	}
}

func TestInterruptedRunLeavesEarlierBackupsWhole(t *testing.T) {
	v, m := newVault(t), newMember(t, 1, 10)
	v.add(m, 1)
	m.append(20, entryBytes)
	for _, limit := range []int{0, 200, 1000, 60_000, -1} {
		if limit < 0 {
			limit += len(v.response)
		}
		if v.try(m, 1, limit) == nil {
			t.Fatalf("a response of %d bytes makes a backup", limit)
		}
	}
	v.wantBackups(1)
	v.add(m, 100)
	must(t, os.Remove(v.files(manifestsDir)[1])) // as if that run was killed before its last step
	must(t, os.WriteFile(filepath.Join(v.path, unfinishedName), nil, 0o600))
	m.append(1, entryBytes) // the clock stands still, but the checkpoint differs
	v.add(m, 1)
	if v.wantBackups(1); len(v.files(checkpointsDir)) != 1 || len(v.files("")) != 4 {
		t.Errorf("files are left over: %v %v", v.files(""), v.files(checkpointsDir))
	}
}

func TestFailedRunKeepsOnlyItsRepairs(t *testing.T) {
	v, m := newVault(t), newMember(t, 1, 10)
	v.add(m, 1)
	before := v.files("*")
	must(t, os.Remove(v.files(entriesDir)[0]))
	m.append(30, entryBytes)
	if err := v.try(m, 1, 7*testPartBytes/2); err == nil || !slices.Equal(v.files("*"), before) {
		t.Errorf("after the error %v the files are %v, want %v", err, v.files("*"), before)
	}
	v.wantBackups(1)
}

func TestParentDirectoryNeedNotBeReadable(t *testing.T) {
	v := newVault(t)
	parent := v.path
	v.path = filepath.Join(parent, "backups")
	must(t, errors.Join(os.Mkdir(v.path, 0o700), os.Chmod(parent, 0o100)))
	defer os.Chmod(parent, 0o700)
	v.add(newMember(t, 1, 1), 1)
	v.wantBackups(1)
}

func TestWipedClusterMayStartAChain(t *testing.T) {
	v, after := newVault(t), newMember(t, 2, 20)
	v.wiped = true
	v.add(newMember(t, 1, 10), 1)
	v.wantSent(after, 20)
	v.add(after, 1)
	after.cluster = "other"
	if v.try(after, 1, 1<<30) == nil {
		t.Error("a cluster of another name is accepted")
	}
	v.wantBackups(2)
}

func TestDivergedHistoryStartsAChain(t *testing.T) {
	for name, diverge := range map[string]func(*member){
		"a shorter log":               func(m *member) { m.append(1, entryBytes) },
		"another term":                func(m *member) { m.term++; m.append(20, entryBytes) },
		"a copy that reuses the term": func(m *member) { m.seed++; m.append(20, entryBytes) },
	} {
		t.Run(name, func(t *testing.T) {
			v, before, after := newVault(t), newMember(t, 1, 30), newMember(t, 1, 15)
			v.add(before, 2)
			v.add(before, 2)
			diverge(after)
			v.wantSent(after, int(after.store.Last())-11)
			v.add(after, 1)
			v.wantBackups(2)
			if kept := fmt.Sprint(v.files(manifestsDir)); !strings.Contains(kept, "000002-chain1") || !strings.Contains(kept, "000004-chain2") {
				t.Errorf("kept %s", kept)
			}
		})
	}
}

func TestDirectoryOfAnotherClusterIsRefused(t *testing.T) {
	v, renamed := newVault(t), newMember(t, 1, 1)
	v.add(renamed, 1)
	renamed.cluster = "other"
	for _, m := range []*member{renamed, newMember(t, 2, 1)} {
		if err := v.try(m, 1, 1<<30); err == nil || !strings.Contains(err.Error(), "another cluster") {
			t.Errorf("got %v", err)
		}
	}
	v.wantBackups(1)
}

func TestFilesAreReusedOnlyForTheSameRecipients(t *testing.T) {
	v, m := newVault(t), newMember(t, 1, 10)
	var keys []string
	for range 2 {
		identity, err := age.GenerateHybridIdentity()
		must(t, err)
		keys, v.identities = append(keys, identity.Recipient().String()), Identities{identity}
	}
	for _, run := range []struct {
		keys []string
		sent int
	}{{nil, 10}, {keys, 10}, {[]string{keys[1], keys[0]}, 0}, {keys[1:], 10}} {
		var err error
		v.recipients, err = ParseRecipients(run.keys, "")
		must(t, err)
		v.wantSent(m, run.sent)
	}
	v.wantBackups(4)
	v.add(m, 1)
	for _, path := range append(v.files(entriesDir), v.files(checkpointsDir)...) {
		if content, _ := os.ReadFile(path); !bytes.HasPrefix(content, []byte(ageMagic)) {
			t.Errorf("%s is not encrypted", path)
		}
	}
}

func TestEntriesKeepTheirForms(t *testing.T) {
	v, m := newVault(t), newMember(t, 1, 4)
	m.drop(func(index uint64) bool { return index == 1 })
	_, _, err := m.store.Pack([]uint64{2, 3, 4, 5}, func([]byte) bool { return false })
	must(t, err)
	v.add(m, 1)
	m.drop(func(index uint64) bool { return index == 3 })
	v.wantSent(m, 0)
	v.wantBackups(2)
	if segments, _ := os.ReadFile(segmentFile(v.restore(""))); !bytes.Contains(segments, m.data(4)[:16]) {
		t.Error("the restored entry is not in a pack")
	}
}

func segmentFile(store *wal.Store) string { return strings.TrimSuffix(store.Path(), ".db") + ".seg" }

func (m *member) data(index uint64) (data []byte) {
	must(m.t, m.store.EachEntry(index, index+1, func(e *protocol.Entry) error {
		data = e.Data
		return nil
	}))
	return data
}

func TestFileWithAHoleIsNotReused(t *testing.T) {
	v, m := newVault(t), newMember(t, 1, 0)
	m.append(2, testPartBytes)
	m.drop(func(uint64) bool { return false })
	intact := m.data(2)
	segments, err := os.ReadFile(segmentFile(m.store))
	must(t, err)
	segments[bytes.Index(segments, intact[20_000:20_016])] ^= 1
	must(t, os.WriteFile(segmentFile(m.store), segments, 0o600))
	must(t, v.try(m, 1, 1<<30))
	if holes := v.restore("").Holes(); len(holes) != 1 {
		t.Fatalf("the restored store has the holes %v", holes)
	}
	must(t, m.store.Repair([]wal.Part{{Index: 2, Data: intact}}))
	if sent := v.add(m, 1); sent != 10 {
		t.Errorf("the node sent %d tenths of a file", sent)
	}
	v.wantBackups(1)
}

func TestCommandsWaitForARunningBackup(t *testing.T) {
	path := t.TempDir()
	d, err := CreateDir(t.Context(), path, io.Discard)
	must(t, err)
	defer d.Close()
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	for _, open := range []func(context.Context, string, io.Writer) (*Dir, error){CreateDir, OpenDir} {
		if _, err := open(ctx, path, io.Discard); !errors.Is(err, context.Canceled) {
			t.Errorf("got %v", err)
		}
	}
}

func FuzzManifest(f *testing.F) {
	f.Add([]byte(`{"version":1,"header":{"index":9},"parts":[{"entries":"AQQBAg==","used":"AgE=","end":[1,2,3]}]}`))
	f.Add((&manifest{Version: manifestVersion}).encode())
	compressor := newEncoder().zstd
	f.Fuzz(func(t *testing.T, input []byte) {
		for _, encoded := range [][]byte{input, compressor.EncodeAll(input, nil)} {
			m, err := decodeManifest(bytes.NewReader(encoded))
			for i := 0; err == nil && i < len(m.Parts); i++ {
				if dir, name := filepath.Split(m.fileOf(&m.Parts[i])); dir != entriesDir+"/" || !partName.MatchString(name) {
					t.Errorf("a part is named %s%s", dir, name)
				}
			}
		}
	})
}

// The input is a set, and also the distances between the indexes of another set.
func FuzzIndexSet(f *testing.F) {
	f.Add([]byte{1, 4, 1, 2})
	f.Fuzz(func(t *testing.T, input []byte) {
		c := setCursor{rest: input}
		if first, last, count := indexSet(input).span(); count > 0 && (c.has(first-1) || !c.has(first) || !c.has(last) || c.has(last+1)) {
			t.Errorf("the set does not span %d to %d", first, last)
		}
		var b setBuilder
		var want, got []uint64
		last := uint64(0)
		for _, distance := range input {
			last += 1 + uint64(distance%4)
			b.add(last)
			want = append(want, last)
		}
		c = setCursor{rest: b.finish()}
		for index := range last + 2 {
			if c.has(index) {
				got = append(got, index)
			}
		}
		if !slices.Equal(got, want) {
			t.Errorf("got %v, want %v", got, want)
		}
	})
}
