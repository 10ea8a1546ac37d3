package integration

import (
	"crypto/rand"
	"fmt"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"holdfast/test/tier"
)

// mountRAMDisk returns a new file system of a size such as "40m".
func mountRAMDisk(t *testing.T, size string) string {
	disk := t.TempDir()
	if err := syscall.Mount("none", disk, "tmpfs", 0, "size="+size); err != nil {
		t.Skipf("NOT TESTED without root: %v", err)
	}
	t.Cleanup(func() { syscall.Unmount(disk, syscall.MNT_DETACH) })
	return disk
}

// wantLastMessage starts a cluster, and compares the end of its stream S.
func wantLastMessage(t *testing.T, c *cluster, sequence uint64, data string) *client {
	t.Helper()
	client := newClient(t, c.startFormed(t))
	s, err := client.js.Stream(client.ctx, "S")
	must(t, err)
	check(t, "last sequence", s.CachedInfo().State.LastSeq, sequence)
	last, err := s.GetMsg(client.ctx, sequence)
	must(t, err)
	check(t, "the message is intact", string(last.Data) == data, true)
	return client
}

// The messages have twice the size of the disk. The archive and the backups get most of them before the store has compressed them.
func TestCompressedStreamReturnsOnTheDiskThatItRanOn(t *testing.T) {
	tier.Long(t)
	requireHoldfast(t)
	t.Parallel()
	site := newCluster(t, 1)
	site.storesIn(t, mountRAMDisk(t, "40m"))
	n := site.configureAll(t, "", archiveTable).startFormed(t)
	sensor := newClient(t, n)
	config := jetstream.StreamConfig{Name: "S", Subjects: []string{"s"}, Compression: jetstream.S2Compression}
	_, err := sensor.js.CreateStream(sensor.ctx, config)
	must(t, err)
	var last *jetstream.PubAck
	var reading string
	for range 40 {
		for range 200 {
			reading = strings.Repeat(fmt.Sprintf(`{"sensor":%q,"value":21.5}`, rand.Text()), 200)
			last, err = sensor.insist("s", reading)
			must(t, err)
		}
		n.command(t, 0, "backup", "--dir", n.path("backups"))
	}
	n.stop(t)
	for _, restore := range [][]string{nil, {"restore", "--archive", n.path("archive")}, {"restore", "--dir", n.path("backups")}} {
		n.wipe(t)
		if restore != nil {
			n.command(t, 0, restore...)
		}
		sensor = wantLastMessage(t, site, last.Sequence, reading)
		_, err = sensor.js.CreateOrUpdateStream(sensor.ctx, jetstream.StreamConfig{Name: "OTHER"})
		must(t, err)
		sensor.mustPublish("OTHER", "the store has space")
		n.stop(t)
		n.command(t, 0, "verify")
	}
}

// After a restore of an earlier time, the stream grows to more than half of the archive's disk, and turns over.
func TestSmallArchiveDiskKeepsThePresent(t *testing.T) {
	tier.Long(t)
	requireHoldfast(t)
	t.Parallel()
	archive := mountRAMDisk(t, "40m")
	site := newCluster(t, 1).configureAll(t, "", fmt.Sprintf("\n[archive]\ndir = %q\ninterval = \"100ms\"\n", archive))
	n := site.startFormed(t)
	sensor := newClient(t, n)
	data := make([]byte, 100_000)
	var last *jetstream.PubAck
	publish := func(megabytes int, kept int64) {
		s, err := sensor.js.CreateOrUpdateStream(sensor.ctx, jetstream.StreamConfig{Name: "S", Subjects: []string{"s"}, MaxBytes: kept * 1e6})
		must(t, err)
		for range megabytes / 2 {
			for range 20 {
				rand.Read(data)
				last, err = sensor.insist("s", string(data))
				must(t, err)
			}
			sent := sensor.info(s).State.LastTime
			eventually(t, readyLimit, "the archive lags", func() error { return n.hasArchivedUpTo(sent) })
		}
	}
	publish(30, 4)
	moment := time.Now().UTC().Format(time.RFC3339Nano)
	sequence, restored := last.Sequence, string(data)
	publish(4, 4)
	n.stop(t)
	n.wipe(t)
	n.command(t, 0, "restore", "--archive", archive, "--time", moment)
	sensor = wantLastMessage(t, site, sequence, restored)
	publish(60, 22)
	n.stop(t)
	n.wipe(t)
	wantLastMessage(t, site, last.Sequence, string(data))
}

// The log keeps a burst for an archive whose disk is full. A base would fit only without those dead entries, and no write follows.
func TestIdleSiteWritesABaseWithoutTheDeadLog(t *testing.T) {
	tier.Long(t)
	requireHoldfast(t)
	t.Parallel()
	archive := mountRAMDisk(t, "8m")
	n := newCluster(t, 1).configureAll(t, "", fmt.Sprintf("\n[archive]\ndir = %q\ninterval = \"100ms\"\n", archive)).startFormed(t)
	sensor := newClient(t, n)
	s, err := sensor.js.CreateStream(sensor.ctx, jetstream.StreamConfig{Name: "S", Subjects: []string{"s"}, MaxMsgs: 2})
	must(t, err)
	n.wantStatusText(t, "archive (dir): up to ", true)
	remount := func(flags uintptr) error { return syscall.Mount("", archive, "", syscall.MS_REMOUNT|flags, "") }
	eventually(t, readyLimit, "the disk is busy", func() error { return remount(syscall.MS_RDONLY) })
	data := make([]byte, 500_000)
	for range 40 {
		rand.Read(data)
		sensor.mustPublish("s", string(data))
	}
	must(t, remount(0))
	sent := sensor.info(s).State.LastTime
	eventually(t, readyLimit, "the archive lags", func() error { return n.hasArchivedUpTo(sent) })
}
