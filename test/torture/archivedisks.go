package main

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"strings"
	"syscall"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"holdfast/test/servers"
)

// These are the events and circumstances of the places in which a site keeps its data.

func (n *node) archiveDisk() string  { return n.Path("archive-disk") }
func (n *node) archiveMount() string { return n.Path("mnt") }
func (n *node) archiveDir() string   { return n.archiveDisk() + "/archive" }

func (n *node) mountArchive() error {
	return syscall.Mount(n.archiveDisk(), n.archiveMount(), "", syscall.MS_BIND, "")
}

func (n *node) unmountArchive() error { return syscall.Unmount(n.archiveMount(), syscall.MNT_DETACH) }

// fitArchiveDisk gives a machine a file system for its archive. That needs a loop device, because an archive in RAM is
// never Healthy. Without one, the disk is a directory.
func (s *site) fitArchiveDisk(n *node) error {
	if err := errors.Join(os.Mkdir(n.archiveDisk(), 0o755), os.Mkdir(n.archiveMount(), 0o755)); err != nil {
		return err
	}
	disk, err := newImage(n.archiveDisk(), n.archiveDisk()+".image")
	if err == nil {
		s.archiveDisks[n] = disk
		s.atClose(func() { _ = disk.unmount() }) // the sandbox ends anyway
	} else {
		sayLine("NOT TESTED: a tight or full archive at %s: %v", n.Name, err)
	}
	s.atClose(func() { _ = n.unmountArchive() }) // an event may have left it unmounted
	return n.mountArchive()
}

// readOnlyArchive does what ageing flash does at its end. The disk can be written again once the site has returned.
func (y *year) readOnlyArchive(ctx context.Context) (func() error, error) {
	n := y.anyNode()
	y.withoutArchive = n
	remount := func(flags uintptr) error {
		return syscall.Mount("", n.archiveMount(), "", syscall.MS_REMOUNT|syscall.MS_BIND|flags, "")
	}
	end := func() error {
		y.withoutArchive = nil
		return remount(0)
	}
	return end, patiently(ctx, func() error { return remount(syscall.MS_RDONLY) }) // it is busy during a write
}

// crowdArchive lets another program take all but so many bytes of an archive's disk.
func (y *year) crowdArchive(n *node, free int64) (end func() error, err error) {
	disk := y.archiveDisks[n]
	if disk == nil {
		return func() error { y.withoutArchive = nil; return nil }, nil
	}
	return func() error { y.withoutArchive = nil; return disk.empty() }, disk.leave(free)
}

func (y *year) fullArchive(context.Context) (func() error, error) {
	y.withoutArchive = y.anyNode()
	return y.crowdArchive(y.withoutArchive, 0)
}

// tightArchive passes more through a small stream than one archive's disk has free. That archive must keep up. The month's
// event may then bring more than it can hold.
func (y *year) tightArchive(ctx context.Context) (func() error, error) {
	const freeMB, keptMB, sentMB = 20, 2, 24
	n := y.anyNode()
	end, err := y.crowdArchive(n, freeMB<<20)
	if err != nil {
		return nil, err
	}
	ring := jetstream.StreamConfig{Name: "RING", MaxBytes: keptMB << 20}
	if err := y.sendBulk(ctx, ring, sentMB, bulkBytes); err != nil {
		return nil, err
	}
	if y.bucket.refusal.Load() != 0 { // every store keeps the removed messages for the bucket, so a base may not fit
		y.withoutArchive = n
		return end, y.purge(ctx, ring.Name)
	}
	if _, err := y.awaitArchives(ctx, "dir"); err != nil {
		return nil, err
	}
	y.withoutArchive = n
	return end, errors.Join(y.rehearse(ctx, n), y.purge(ctx, ring.Name))
}

// bulkBytes is the size of a message of sendBulk.
const bulkBytes = 512 << 10

// sendBulk creates a stream, and publishes to it. Each message has so many random bytes, and the others compress.
func (y *year) sendBulk(ctx context.Context, stream jetstream.StreamConfig, megabytes, randomBytes int) error {
	err := patiently(ctx, func() error {
		_, err := y.admin.CreateStream(ctx, stream)
		return err
	})
	data := make([]byte, bulkBytes)
	for sent := 0; err == nil && sent < megabytes<<20; sent += bulkBytes {
		rand.Read(data[:randomBytes])
		err = patiently(ctx, func() error {
			_, err := y.admin.Publish(ctx, stream.Name, data)
			return err
		})
	}
	return failed(errWrongHealth, err)
}

// vanishedArchive takes the directory of a running member away. The member must write it again.
func (y *year) vanishedArchive(ctx context.Context) (func() error, error) {
	n := y.anyNode()
	gone := n.archiveDir() + ".gone"
	err := errors.Join(os.Rename(n.archiveDir(), gone), patiently(ctx, func() error { return os.RemoveAll(gone) }))
	if err != nil {
		return nil, err
	}
	if err := y.purge(ctx, eventsStream); err != nil { // an entry that the old directory lacks
		return nil, failed(errWrongHealth, err)
	}
	_, err = y.awaitArchives(ctx, "dir")
	return nil, err
}

// mistypedPlaces gives all members other directories during a stop. They must not start empty, and must name the old place.
func (y *year) mistypedPlaces(ctx context.Context) error {
	err := y.shutDown(ctx, y.nodes...)
	for _, n := range y.nodes {
		err = errors.Join(err,
			edit(n.Path("site.toml"), `"mnt/archive"`, `"mnt/typo"`),
			edit(n.Path(servers.ConfigFile), n.Store, n.Store+"-typo"))
	}
	if err := errors.Join(err, y.boot(y.nodes...)); err != nil {
		return err
	}
	for _, n := range y.nodes {
		var s servers.Status
		err := patiently(ctx, func() (err error) {
			s, err = n.Status()
			if err == nil && !s.Serving && !strings.Contains(s.Waiting, "its data was in") {
				err = fmt.Errorf("%s does not name the place of its data, but says %q", n.Name, s.Waiting)
			}
			return err
		})
		if s.Serving {
			err = fmt.Errorf("%s serves without its data", n.Name)
		}
		if err != nil {
			return failed(errUnaccounted, err)
		}
	}
	err = y.shutDown(ctx, y.nodes...)
	for _, n := range y.nodes {
		err = errors.Join(err, n.copyFiles(), os.RemoveAll(n.Store+"-typo"))
	}
	y.pass(time.Hour)
	return errors.Join(err, y.boot(y.nodes...))
}
