package jetstream

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/node/serving/frontend"
)

const (
	reserveBytes = 4 << 20
	smallBytes   = reserveBytes / 16
)

// measure tells the leader its space beyond the reserve, as its member does ten times a second.
func (f *fixture) measure(spareBytes int64) {
	f.door.queue.Admit(max(spareBytes, 0))
	f.door.queue.AdmitTurnover(spareBytes + reserveBytes/4)
	frontend.AdmitReserve(f.door.queue, spareBytes, reserveBytes)
}

// offer reports whether a publish is stored. Only a lack of space may refuse it.
func (f *fixture) offer(subject string, bytes int) bool {
	f.Helper()
	ack := f.publishWith(subject, "", strings.Repeat("x", bytes))
	if ack.Error != nil && ack.Error.ErrCode != uint16(server.JSInsufficientResourcesErr) {
		f.Fatalf("publish to %s: %v", subject, ack.Error)
	}
	return ack.Error == nil
}

// withLargeAndSmallStreams has a large stream, a large bucket with the key "old", a small stream and an empty object store.
func withLargeAndSmallStreams(t *testing.T) *fixture {
	f := newFixture(t)
	f.createStream(server.StreamConfig{Name: "LOGS", Subjects: []string{"logs"}})
	f.createStream(server.StreamConfig{Name: "KV_b", Subjects: []string{"$KV.b.>"}, MaxMsgsPer: 5})
	f.createStream(server.StreamConfig{Name: "ORDERS", Subjects: []string{"orders"}})
	f.createStream(objectStore(-1))
	f.offer("logs", smallBytes)
	f.offer("$KV.b.large", smallBytes)
	f.offer("$KV.b.old", 1)
	return f
}

func TestAFullStoreStillTakesTheMessagesOfSmallWriters(t *testing.T) {
	f := withLargeAndSmallStreams(t)
	for subject, isSmall := range map[string]bool{"orders": true, "$KV.b.old": true, "logs": false, "$KV.b.new": false, "$O.b.C.n": false} {
		f.measure(0)
		if isStored := f.offer(subject, 4); isStored != isSmall {
			t.Errorf("the message for %s is stored: %v", subject, isStored)
		}
	}
}

func TestALargeStreamTakesAllSpaceBeyondTheReserve(t *testing.T) {
	f := withLargeAndSmallStreams(t)
	f.measure(1000)
	if !f.offer("logs", 4) {
		t.Error("the large stream is refused before the store is full, and so without an alarm")
	}
}

func TestSmallWritersTakeNothingBeyondTheMemoryOfARAMDisk(t *testing.T) {
	f := withLargeAndSmallStreams(t)
	f.measure(1 << 30)
	f.door.queue.Admit(0)
	f.door.queue.AdmitTurnover(0)
	if f.offer("orders", 4) || f.offer("$KV.b.old", 4) {
		t.Error("a message is stored")
	}
}

func TestAFullStoreRepublishesIntoASmallStreamAndLetsAMirrorWait(t *testing.T) {
	f := newFixture(t)
	f.createStream(server.StreamConfig{Name: "O", Subjects: []string{"o"}, RePublish: &server.RePublish{Source: "o", Destination: "again"}})
	f.createStream(server.StreamConfig{Name: "AGAIN", Subjects: []string{"again"}})
	f.createStream(mirror(server.StreamSource{Name: "O"}))
	f.measure(0)
	f.publish("o", "1")
	f.wait(time.Second)
	f.wantStored("M", "")
	f.wantStored("AGAIN", "1:again=1")
}

// The rule: in a full store, a message of a small writer is stored if and only if it fits into the sixteenth that they share.
func TestRandomSmallWritersShareExactlyASixteenthOfTheReserve(t *testing.T) {
	for seed := range uint64(4) {
		random := rand.New(rand.NewPCG(seed, 0))
		f := withLargeAndSmallStreams(t)
		f.createStream(server.StreamConfig{Name: "KV_small", Subjects: []string{"$KV.small.>"}, MaxMsgsPer: 1})
		var usedBytes int64
		for step := range 200 {
			subjects := []string{"orders", "$KV.b.old", fmt.Sprint("$KV.small.", step), "logs", fmt.Sprint("$KV.b.", step), "$O.b.C.n"}
			choice, size := random.IntN(len(subjects)), random.IntN(10_000)
			bytes := frontend.DiskBytes(size, len(subjects[choice]))
			fits := choice < 3 && usedBytes+bytes <= smallBytes
			f.measure(-usedBytes)
			if isStored := f.offer(subjects[choice], size); isStored != fits {
				t.Fatalf("seed %d: with %d bytes in use, %d for %s are stored: %v", seed, usedBytes, bytes, subjects[choice], isStored)
			}
			if fits {
				usedBytes += bytes
			}
		}
	}
}

func TestTheAPIRefusesARingBeyondTheFileSystem(t *testing.T) {
	diskBytes := int64(2 << 30)
	f := newFixture(t, func(o *Options) { o.DiskBytes = func() int64 { return diskBytes } })
	ring := server.StreamConfig{Name: "RING", Subjects: []string{"ring"}, Storage: server.FileStorage, MaxBytes: diskBytes + 1}
	refusal := f.refusal("STREAM.CREATE.RING", ring)
	if refusal == nil || refusal.ErrCode != uint16(server.JSStorageResourcesExceededErr) ||
		!strings.Contains(refusal.Description, "its file system of 2048 MiB fits a max_bytes of 1572864000") {
		t.Errorf("the refusal: %v", refusal)
	}
	ring.MaxBytes = diskBytes
	f.createStream(ring)
	larger := ring
	larger.MaxBytes++
	f.wantError(server.JSStorageResourcesExceededErr, "STREAM.UPDATE.RING", larger)

	diskBytes /= 2 // the program that creates its stream at each start goes on after a move to a smaller disk
	f.createStream(ring)
	ring.MaxBytes--
	f.updateStream(ring)
}
