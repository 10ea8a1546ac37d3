package journal

import (
	"bytes"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"holdfast/internal/health"
	"holdfast/node/status/events"
	"holdfast/node/status/nodestatus"
	"holdfast/test/ramdisk"
	"holdfast/wal"
)

func TestMain(m *testing.M) {
	ramdisk.Use()
	m.Run()
}

var firstBoot = time.Date(2027, 1, 4, 1, 0, 0, 0, time.UTC)

// rig is a machine with a node. It does the work of the journal's goroutines, on a clock of its own.
type rig struct {
	*Journal
	t      *testing.T
	places []Place
	keys   wal.Keys
	status nodestatus.Status

	warningsAfter time.Duration

	now        time.Time // the true date
	bootID     uint32
	bootedAt   time.Time
	clockError time.Duration
	isVirtual  bool

	file   []byte
	writes []time.Time // of each block
}

func newRig(t *testing.T) *rig {
	return &rig{t: t, places: []Place{{Path: filepath.Join(t.TempDir(), "events")}}, now: firstBoot, bootedAt: firstBoot,
		status: nodestatus.Status{Name: "n1", Version: "1.1", Serving: true, Store: "a", Lineage: "1/a"}}
}

func (r *rig) path() string { return r.places[0].Path }

func (r *rig) create() {
	r.Journal = New(Options{
		Member: "n1", FindingsAfter: time.Minute, WarningsAfter: r.warningsAfter, Logger: slog.New(slog.DiscardHandler),
		Status: func() *nodestatus.Status { return new(r.status) },
		Clock:  func() Reading { return Reading{r.bootID, r.now.Sub(r.bootedAt), r.now.Add(r.clockError), r.isVirtual} },
	})
}

// run starts the node. Without a stop before it, that follows a crash.
func (r *rig) run() *rig {
	r.now = r.now.Add(2 * time.Second)
	r.create()
	r.load(r.places, r.keys)
	r.pass(0)
	return r
}

func (r *rig) halt() {
	r.Close(events.Stop)
	r.write()
}

func (r *rig) cutPower(d time.Duration) {
	r.now = r.now.Add(d)
	r.bootID, r.bootedAt = r.bootID+1, r.now
}

// pause stops a virtual machine with its uptime. Its date is right again afterwards.
func (r *rig) pause(d time.Duration) { r.now, r.bootedAt = r.now.Add(d), r.bootedAt.Add(d) }

// loseClock makes the present boot begin in 1970.
func (r *rig) loseClock() { r.clockError = time.Unix(0, 0).Sub(r.bootedAt) }

// pass lets time pass, and then the journal looks at the status and writes.
func (r *rig) pass(d time.Duration) {
	r.now = r.now.Add(d)
	r.watch()
	r.write()
}

// write counts the blocks of the file that change.
func (r *rig) write() {
	before, _ := os.Stat(r.path())
	if before != nil {
		_ = os.Chtimes(r.path(), time.Time{}, time.Unix(1, 0))
	}
	r.save()
	if after, err := os.Stat(r.path()); err != nil || !after.Mode().IsRegular() || after.ModTime().Unix() == 1 {
		return
	}
	file, _ := os.ReadFile(r.path())
	block := func(file []byte, at int) []byte { return file[min(at, len(file)):min(at+4096, len(file))] }
	for at := 0; at < len(file); at += 4096 {
		if !bytes.Equal(block(file, at), block(r.file, at)) {
			r.writes = append(r.writes, r.now)
		}
	}
	r.file = file
}

func (r *rig) warn(kind string, texts ...string) {
	r.status.Problems = health.Problems(health.Warning, kind, texts...)
}

func (r *rig) ofKind(kind string) []events.Event {
	return slices.DeleteFunc(r.Events(time.Time{}), func(e events.Event) bool { return e.Kind != kind })
}

func (r *rig) expect(want string) {
	r.t.Helper()
	var got strings.Builder
	for _, e := range r.Events(time.Time{}) {
		fmt.Fprintf(&got, "\n%s %s", e.Time.Format(time.TimeOnly), e.Text)
		if !e.StoppedAfter.IsZero() {
			got.WriteString(e.StoppedAfter.Format("; it stopped some time after 15:04 UTC"))
		}
		if e.Count > 0 {
			fmt.Fprintf(&got, " (%d times until %s)", e.Count, e.Last.Format(time.TimeOnly))
		}
	}
	if got.String() != want {
		r.t.Errorf("got:%s\nwant:%s", got.String(), want)
	}
}
