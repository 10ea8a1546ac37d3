package jetstream

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/internal/feature"
)

func objectStore(maxBytes int64) server.StreamConfig {
	return server.StreamConfig{
		Name: "OBJ_b", Subjects: []string{"$O.b.C.>", "$O.b.M.>"}, MaxBytes: maxBytes, Discard: server.DiscardNew, AllowRollup: true,
		AllowAtomicPublish: true,
	}
}

func (f *fixture) describeObject(name, description string) *server.ApiError {
	return f.publishWith("$O.b.M."+name, headerOf("Nats-Rollup: sub"), description).Error
}

// upload ignores the acks of the chunks, which have 1,000 bytes each. It returns the refusal of the description.
func (f *fixture) upload(name, nuid string, chunks int) *server.ApiError {
	for range chunks {
		f.publishWith("$O.b.C."+nuid, "", strings.Repeat("x", 1000))
	}
	return f.describeObject(name, fmt.Sprintf(`{"nuid":%q,"chunks":%d}`, nuid, chunks))
}

func (f *fixture) lastOfObjectStore(subject string) uint64 {
	stored, _ := f.machine.Stream("OBJ_b").LastOfLiteral(subject)
	return stored.Seq
}

func TestAFailedUploadLeavesTheOldVersion(t *testing.T) {
	for storedChunks, maxBytes := range []int64{2600, 3600, 4600} {
		f := newFixture(t)
		f.createStream(objectStore(maxBytes))
		if err := f.upload("a", "old", 2); err != nil {
			t.Fatal(err)
		}
		err := f.upload("a", "new", 3)
		if err == nil || !strings.Contains(err.Description, fmt.Sprintf("only %d of this object's 3 chunks", storedChunks)) {
			t.Errorf("the refusal: %v", err)
		}
		if seq := f.lastOfObjectStore("$O.b.M.a"); seq != 3 {
			t.Errorf("the description has the sequence %d", seq)
		}
	}
}

// A member of the previous release stores that description, so the replicas would split.
func TestAFailedUploadIsStoredBelowItsLevel(t *testing.T) {
	f := newFixture(t, atLevel(feature.WholeObjects-1))
	f.createStream(objectStore(2600))
	f.upload("a", "old", 2)
	if err := f.upload("a", "new", 3); err != nil {
		t.Error(err)
	}
}

func TestOtherDescriptionsOfObjectsPass(t *testing.T) {
	f := newFixture(t)
	f.createStream(objectStore(-1))
	f.upload("a", "old", 2)
	for _, test := range []struct{ what, name, description string }{
		{"an update", "a", `{"nuid":"old","chunks":2,"description":"text","options":{"max_chunk_size":1000,"link":null}}`},
		{"a rename", "b", `{"nuid":"old","chunks":2}`},
		{"a delete", "a", `{"nuid":"gone","chunks":2,"deleted":true}`},
		{"a rename to a deleted name", "a", `{"nuid":"old","chunks":2,"options":null}`},
		{"a link", "a", `{"nuid":"link","chunks":2,"options":{"link":{"bucket":"other","name":"c"}}}`},
		{"an empty object", "a", `{"nuid":"empty","chunks":0}`},
		{"a new name", "c", `{"nuid":"gone","chunks":2}`},
		{"another text", "a", `{"chunks":`},
	} {
		if err := f.describeObject(test.name, test.description); err != nil {
			t.Errorf("%s: %v", test.what, err)
		}
	}
	if err := f.upload("a", "new", 3); err != nil {
		t.Errorf("a whole upload: %v", err)
	}
}

func TestAnAtomicUploadCountsItsOwnChunks(t *testing.T) {
	f := newFixture(t)
	f.createStream(objectStore(-1))
	f.upload("a", "old", 1)
	for _, chunks := range []int{2, 1} {
		id := fmt.Sprint("Nats-Batch-Id: b", chunks)
		f.send("$O.b.C.new", "", headerOf(id, "Nats-Batch-Sequence: 1"), "x")
		header := headerOf(id, "Nats-Batch-Sequence: 2", "Nats-Batch-Commit: 1", "Nats-Rollup: sub")
		if ack := f.publishWith("$O.b.M.a", header, fmt.Sprintf(`{"nuid":"new","chunks":%d}`, chunks)); (ack.Error == nil) != (chunks == 1) {
			t.Errorf("a batch with 1 of %d chunks: %v", chunks, ack.Error)
		}
	}
}

func TestACopyOfAnObjectStoreTakesEveryDescription(t *testing.T) {
	f := newFixture(t)
	f.createStream(server.StreamConfig{Name: "O", Subjects: []string{"$O.b.>"}})
	f.createStream(server.StreamConfig{Name: "OBJ_b", Sources: []*server.StreamSource{{Name: "O"}}, AllowRollup: true})
	f.publish("$O.b.M.a", `{"nuid":"old","chunks":1}`)
	f.publish("$O.b.M.a", `{"nuid":"new","chunks":1}`)
	f.wait(time.Second)
	if seq := f.lastOfObjectStore("$O.b.M.a"); seq != 2 {
		t.Errorf("the description has the sequence %d", seq)
	}
}
