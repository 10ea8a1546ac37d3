package jetstream

import (
	"math"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/internal/stan/stanmap"
	"holdfast/node/serving/frontend"
)

// TestPublishesAreRefusedWithoutRoom: what is beyond the bytes that the node
// admits is refused with JetStream's error, and everything else goes on.
func TestPublishesAreRefusedWithoutRoom(t *testing.T) {
	f := newFixture(t)
	f.createStream(server.StreamConfig{Name: "ORDERS", Subjects: []string{"orders"}})
	const size = 1000
	f.door.queue.Admit(4*frontend.DiskBytes(size, len("orders")) - 1)
	for range 3 {
		f.publish("orders", strings.Repeat("x", size))
	}
	refused := f.publishWith("orders", "", strings.Repeat("x", size))
	if refused.Error == nil || refused.Error.ErrCode != uint16(server.JSInsufficientResourcesErr) {
		t.Fatalf("a publish without room: %+v", refused)
	}
	f.door.queue.Admit(0)
	more := server.StreamConfig{Name: "MORE", Subjects: []string{"more"}, Storage: server.FileStorage}
	f.wantError(server.JSStorageResourcesExceededErr, "STREAM.CREATE.MORE", more)
	if info := f.createStream(server.StreamConfig{Name: "ORDERS", Subjects: []string{"orders"}}); info.State.Msgs != 3 {
		t.Errorf("the stream that exists: %+v", info.State)
	}
	if answer := f.ask("$JS.API.STREAM.PURGE.ORDERS", "", ""); !strings.Contains(answer.payload, `"purged":3`) {
		t.Errorf("purge without room: %s", answer.payload)
	}
	f.door.queue.Admit(math.MaxInt64)
	f.publish("orders", "x")
	f.createStream(more)
}

// Without room a stream takes nothing of others, and a restore fails; both would use up
// what deletes need.
func TestCopiesWaitForRoom(t *testing.T) {
	f := withOrigin(t)
	whole, backup := f.backUp("O", "")
	f.door.queue.Admit(100)
	f.createStream(mirror(server.StreamSource{Name: "O"}))
	f.wantStored("M", "") // its configuration has taken the space
	f.door.queue.Admit(100)
	f.wait(time.Second)
	f.wantStored("M", "1:o.a=1")
	f.door.queue.Admit(0)
	f.wait(time.Second)
	f.wantStored("M", "1:o.a=1")
	f.deleteMessage("O", 2)
	f.door.queue.Admit(math.MaxInt64)
	f.wait(time.Second)
	f.wantStored("M", "1:o.a=1 3:o.c=3 4:o.d=4")

	f.deleteStream("O")
	f.door.queue.Admit(500)
	outcome := f.restore(backup.Config, backup.State, whole, 1000)
	if outcome.Error == nil || outcome.Error.ErrCode != uint16(server.JSStorageResourcesExceededErr) || len(f.door.env.Account.Intakes()) != 0 {
		t.Errorf("restored without room: %+v", outcome.Error)
	}
	f.door.queue.Admit(math.MaxInt64)
	if outcome = f.restore(backup.Config, backup.State, whole, 1000); outcome.Error != nil {
		t.Errorf("not restored with room: %+v", outcome.Error)
	}
}

// TestASourceElsewhereWaitsForRoom: its origin is not asked for what cannot be stored.
func TestASourceElsewhereWaitsForRoom(t *testing.T) {
	const create = "$JS.hub.API.CONSUMER.CREATE.O"
	h := newHub(t, sourced(&server.StreamSource{Name: "O", External: external("")}))
	h.asked(create)
	h.accept("one", 0)
	h.door.queue.Admit(100)
	h.deliver(1, "o.a", "1", 1)
	h.deliver(2, "o.a", "2", 0)
	h.wantStored("S", "1:o.a=1")
	h.wait(time.Minute)
	if got := h.take(create); len(got) != 0 {
		t.Errorf("%d requests without room", len(got))
	}
	h.door.queue.Admit(math.MaxInt64)
	h.wait(time.Second)
	h.asked(create)
	h.accept("one", 1)
	h.deliver(2, "o.a", "2", 0)
	h.wantStored("S", "1:o.a=1 2:o.a=2")
}

func TestAChannelIsRestoredWhateverItsMaxBytes(t *testing.T) {
	f := newFixture(t)
	f.createStream(server.StreamConfig{Name: "C", Subjects: []string{"c"}, MaxBytes: 1_024_000_000, Metadata: map[string]string{stanmap.ChannelKey: "c"}})
	f.publish("c", "1")
	whole, backup := f.backUp("C", "")
	f.deleteStream("C")
	f.reconfigure(func(o *Options) { o.Limits.MaxFileStore = 512 << 20 })

	plain := *backup.Config
	plain.Metadata = nil
	f.wantError(server.JSStorageResourcesExceededErr, "STREAM.RESTORE.C", server.JSApiStreamRestoreRequest{Config: plain, State: *backup.State})
	if outcome := f.restore(backup.Config, backup.State, whole, 1000); outcome.Error != nil {
		t.Fatal(outcome.Error)
	}
	f.wantStored("C", "1:c=1")
}

func TestPlainPublishesWithoutSpaceAreCountedInOneEntryAMinute(t *testing.T) {
	f := newFixture(t)
	f.createStream(server.StreamConfig{Name: "ORDERS", Subjects: []string{"orders"}})
	f.door.queue.Admit(0)
	f.publishWith("orders", "", "this publisher gets an error")
	entries := len(f.node.entries)
	for range 50 {
		f.send("orders", "", "", "x")
		f.wait(time.Second)
	}
	f.wait(15 * time.Second)
	refused := f.machine.Stream("ORDERS").Ledger(f.machine.Stamp()).Refused
	if added := len(f.node.entries) - entries; len(refused) != 1 || refused[0].Cause.String() != "no_space" || refused[0].Count != 50 || added != 2 {
		t.Errorf("%d entries have counted %+v", added, refused)
	}
}

func TestTheNextWriteCarriesTheCountOfAFloodsDrops(t *testing.T) {
	f := newFixture(t)
	f.createStream(server.StreamConfig{Name: "ORDERS", Subjects: []string{"orders"}})
	drop := func(count int) {
		for range count {
			f.door.Origin().Refuse(&Message{Subject: []byte("orders"), Payload: []byte("x")}, frontend.Busy)
		}
		f.wait(time.Second)
	}
	drop(1) // the first drop gets an entry of its own
	entries := len(f.node.entries)
	drop(499)
	f.publishWith("orders", "", "from the backlog")
	refused := f.machine.Stream("ORDERS").Ledger(f.machine.Stamp()).Refused
	if added := len(f.node.entries) - entries; len(refused) != 1 || refused[0].Cause.String() != "overload" || refused[0].Count != 500 || added != 1 {
		t.Errorf("%d entries have counted %+v", added, refused)
	}
}
