package integration

import (
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"holdfast/test/testdisk"
	"holdfast/test/tier"
	"holdfast/test/wait"
)

// packedMarker begins the payload of a message. No marker is a prefix of another one.
func packedMarker(seq int) []byte { return fmt.Appendf(nil, "<%06d>", seq) }

func (n *node) segmentFile(t *testing.T) string { return bothFiles(n.storeFile(t))[1] }

// storePackedMessages gives a single node a stream with so many messages in packs, and a few more. It
// stops the node. An entry has at most ten messages, and so is small enough for a pack.
func storePackedMessages(t *testing.T, c *cluster, count, size int) *oldMessages {
	c.startAll(t)
	n := c.waitFormed(t)
	client := newClient(t, n)
	defer client.nc.Close()
	client.create(jetstream.StreamConfig{Name: oldStream, Subjects: []string{"old"}, AllowDirect: true})
	for seq := 1; seq <= count+(6<<20)/size; seq++ { // the others bring a checkpoint
		_, err := client.js.PublishAsync("old", append(packedMarker(seq), make([]byte, size)...))
		do(t, err)
		if seq%10 == 0 {
			client.publishedAll()
		}
	}
	client.publishedAll()
	o := &oldMessages{cluster: c, t: t, stores: map[*node]string{n: n.mustStatus(t).Store}}
	wait.Until(t, readyLimit, "the messages are packed", func() bool {
		time.Sleep(200 * time.Millisecond) // each look reads the whole file
		content, err := os.ReadFile(n.segmentFile(t))
		do(t, err)
		const smallSegmentEnd = 4<<20 + 4096
		return bytes.Contains(content[min(len(content), smallSegmentEnd):], packedMarker(count))
	})
	n.stop(t)
	return o
}

func TestManyFlippedBitsOnAFullDisk(t *testing.T) {
	tier.Long(t)
	requireHoldfast(t)
	t.Parallel()
	const flips, distance = 70, 400
	disk, c := t.TempDir(), newCluster(t, 1)
	if err := syscall.Mount("none", disk, "tmpfs", 0, "size=128m"); err != nil {
		t.Skipf("NOT TESTED without root: %v", err)
	}
	t.Cleanup(func() { syscall.Unmount(disk, syscall.MNT_DETACH) })
	c.storesIn(t, disk)
	o, n := storePackedMessages(t, c, flips*distance, 1000), c.nodes[0]
	if os.WriteFile(filepath.Join(disk, "other"), make([]byte, 128<<20), 0o600) == nil {
		t.Fatal("the disk is not full")
	}
	filler := newClient(t, o.start())
	var err error
	for err == nil {
		_, err = filler.js.Publish(filler.ctx, "old", make([]byte, 20_000))
	}
	filler.wantErrorCode(err, 10023, "a publish to a full disk")
	n.stop(t)
	content, err := os.ReadFile(n.segmentFile(t))
	do(t, err)
	file, err := os.OpenFile(n.segmentFile(t), os.O_WRONLY, 0)
	do(t, err)
	for i := 1; i <= flips; i++ {
		at := bytes.LastIndex(content, packedMarker(i*distance))
		_, err := file.WriteAt([]byte{content[at] ^ 1}, int64(at))
		do(t, err)
	}
	do(t, file.Close())

	o.start()
	eventually(t, readyLimit, "the corrupt bytes are not kept", func() error {
		files, _ := os.ReadDir(filepath.Join(n.store(), "corrupt"))
		if len(files) < flips {
			return fmt.Errorf("the directory corrupt has %d files", len(files))
		}
		return nil
	})
	o.await(n, "the losses", hasLost)
	if kept := len(contentBelow(t, filepath.Join(n.store(), "corrupt"))); kept > flips*8<<10 {
		t.Errorf("the directory corrupt has %d bytes", kept)
	}
	n.kill(t)
	client := newClient(t, o.start())
	s, err := client.js.Stream(client.ctx, oldStream)
	do(t, err)
	client.acknowledge(client.fetch(client.consumer(s, jetstream.ConsumerConfig{Durable: "work"}), 2*distance)...)
	do(t, s.Purge(client.ctx))
	eventually(t, readyLimit, "the purge frees no space", func() error {
		_, err := client.js.Publish(client.ctx, "old", []byte("new"))
		return err
	})
}

// Recent kernels read ext4 into large folios, and a bad sector fails all of its folio.
func TestUnreadableSectorDestroysOnlyItsOwnMessages(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	const count, size, bad = 4000, 1000, 3000
	disk, c := diskForTests(t), newCluster(t, 1)
	o, n := storePackedMessages(t, c, count, size), c.nodes[0]
	segments, err := os.ReadFile(n.segmentFile(t))
	do(t, err)
	block := segments[bytes.LastIndex(segments, packedMarker(bad))&^4095:][:4096]

	images, mounted := t.TempDir(), t.TempDir()
	runOrSkip(t, "mkfs.ext4", "-q", "-b", "4096", "-d", n.store(), filepath.Join(images, "image"), "96m")
	do(t, disk.Load(images))
	image, err := disk.Content("image")
	do(t, err)
	at := int64(bytes.Index(image, block))
	disk.Fail(func(op testdisk.Operation) syscall.Errno {
		if op.Kind == "read" && op.Offset <= at && at < op.Offset+op.Length {
			return syscall.EIO
		}
		return 0
	})
	runOrSkip(t, "mount", "--no-canonicalize", "-o", "loop", disk.Path("image"), mounted)
	t.Cleanup(func() {
		if n.running() {
			n.kill(t)
		}
		do(t, syscall.Unmount(mounted, syscall.MNT_DETACH))
	})
	n.elsewhere = mounted
	n.configure(t, c)

	client := newClient(t, o.start())
	s, err := client.js.Stream(client.ctx, oldStream)
	do(t, err)
	const inBlock = 4096/size + 2
	client.fetch(client.consumer(s, jetstream.ConsumerConfig{Durable: "work", AckPolicy: jetstream.AckNonePolicy}), bad-inBlock)
	// The test does not wait the minute until the loss is declared. Only messages in holes are lost then.
	for seq := bad + inBlock; seq < bad+500; seq++ {
		m, err := s.GetMsg(client.ctx, uint64(seq))
		if err != nil || !bytes.HasPrefix(m.Data, packedMarker(seq)) {
			t.Fatalf("message %d, behind the bad sector: %v", seq, err)
		}
	}
	o.await(n, "the hole", func(s *repairStatus) bool { return s.Repairs.Waiting > 0 })
}

func runOrSkip(t *testing.T, command ...string) {
	t.Helper()
	if out, err := exec.Command(command[0], command[1:]...).CombinedOutput(); err != nil {
		t.Skipf("NOT TESTED on this machine: %s: %v: %s", command[0], err, out)
	}
}

func TestZeroedLargeMessageIsTheOnlyLoss(t *testing.T) {
	tier.Long(t)
	requireHoldfast(t)
	t.Parallel()
	const count, size = 3, 16 << 10
	o := storeOldMessages(t, startCluster(t, 1), count, size)
	n := o.nodes[0]
	content, err := os.ReadFile(n.segmentFile(t))
	do(t, err)
	// The entry has a few hundred bytes more than its message, and shares no block with another one.
	at := bytes.LastIndex(content, []byte(o.payload(count)))
	clear(content[at&^4095 : (at+size+4095)&^4095])
	do(t, os.WriteFile(n.segmentFile(t), content, 0o600))
	o.start()
	o.await(n, "the loss", hasLost)
	o.wantDelivered(n, 1, count-1)
	wantWords(t, n.run(t, 0, "status"), "corruption has destroyed 1 message")
}
