package integration

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/nats-io/nats.go/jetstream"

	"holdfast/test/tier"
)

// TestFlippedBitAtTheStartOfASegment acknowledges 10 messages, restarts the node, acknowledges
// 500 more, kills it, and flips one bit. Either all 510 messages are there, or `verify` and
// the node report corruption.
func TestFlippedBitAtTheStartOfASegment(t *testing.T) {
	tier.Long(t)
	requireHoldfast(t)
	t.Parallel()
	t.Run("without a key", func(t *testing.T) { flipAtTheStartOfASegment(t, "") })
	t.Run("with a key", func(t *testing.T) { flipAtTheStartOfASegment(t, "key") })
}

func flipAtTheStartOfASegment(t *testing.T, key string) {
	t.Parallel()
	const block = 4096
	cluster := newCluster(t, 1)
	n := cluster.nodes[0]
	n.useKeys(t, cluster, key, "")
	cluster.startFormed(t)
	c := newClient(t, n)
	c.create(jetstream.StreamConfig{})
	c.publish("a", numbered("before", 10)...)
	n.stop(t)
	file := bothFiles(n.storeFile(t))[1]
	folded, err := os.ReadFile(file)
	do(t, err)
	n.start(t)
	cluster.waitReady(t)
	again := newClient(t, n)
	for _, payload := range numbered("after", 500) {
		again.mustPublish(c.subject("a"), payload)
	}
	n.kill(t)

	killed := t.TempDir()
	do(t, os.CopyFS(killed, os.DirFS(n.store())))
	content, err := os.ReadFile(file)
	do(t, err)
	lock, err := os.ReadFile(filepath.Join(killed, "lock"))
	do(t, err)
	// A frame begins with the store's tag, which the lock file has too, and its version.
	frameStart, firstFrame := append(lock[512:520:520], 3), 0
	// The segment begins behind the frames from before the restart, which the index has taken over.
	for !bytes.HasPrefix(content[firstFrame:], frameStart) || bytes.Contains(folded, content[firstFrame:firstFrame+block]) {
		if firstFrame += block; firstFrame >= len(content) {
			t.Fatal("the segment file has no frame")
		}
	}
	flip := func(at int) {
		do(t, os.RemoveAll(n.store()))
		do(t, os.CopyFS(n.store(), os.DirFS(killed)))
		flipped := bytes.Clone(content)
		flipped[at] ^= 1
		write(t, file, string(flipped))
	}

	flip(firstFrame - 1) // padding, which nothing relies on
	if e := runToEnd(t, nil, "verify", "-c", n.path("holdfast.toml")); e.code != 0 {
		t.Fatalf("verify: exit code %d:\n%s", e.code, e.output)
	}
	n.start(t)
	cluster.waitReady(t)
	s, err := newClient(t, n).js.Stream(c.ctx, c.stream)
	do(t, err)
	check(t, "messages", s.CachedInfo().State.Msgs, 510)
	n.kill(t)

	flip(firstFrame)
	if e := runToEnd(t, nil, "verify", "-c", n.path("holdfast.toml")); e.code != exitFailed || !strings.Contains(e.output, "segment file: frame") {
		t.Fatalf("verify of a corrupt store: exit code %d:\n%s", e.code, e.output)
	}
	n.start(t)
	eventually(t, readyLimit, "the corrupt store is not quarantined", func() error {
		_, err := os.Stat(filepath.Join(n.store(), "quarantine", filepath.Base(file)))
		if err == nil && !strings.Contains(n.lastLines(100), "segment file: frame") {
			err = errors.New("the log does not name the corruption")
		}
		return err
	})
}
