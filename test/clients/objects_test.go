package clients

import (
	"testing"

	"github.com/nats-io/nats.go/jetstream"

	"holdfast/test/tier"
)

func TestStrayChunksAreRemovedAsTheManualSays(t *testing.T) {
	tier.Long(t)
	tier.Program(t, "jq")
	variables := tier.NATS(t)
	s := secureSite()
	store, err := s.js.CreateObjectStore(t.Context(), jetstream.ObjectStoreConfig{Bucket: "files"})
	must(t, err)
	s.deleteAfter(t, "OBJ_files")
	for _, name := range []string{"kept", "deleted"} {
		_, err = store.PutString(t.Context(), name, "content")
		must(t, err)
	}
	must(t, store.Delete(t.Context(), "deleted"))
	const stray = "$O.files.C.OfAnUploadThatWasCutOff"
	_, err = s.js.Publish(t.Context(), stray, []byte("half"))
	must(t, err)

	variables = append(variables, s.login(t, "admin").variables()...)
	printed := start(t, variables, "sh", "-c", sample(t, "stream purge")).succeeds()

	stream, err := s.js.Stream(t.Context(), "OBJ_files")
	must(t, err)
	info, err := stream.Info(t.Context(), jetstream.WithSubjectFilter("$O.files.C.>"))
	must(t, err)
	if chunks := info.State.Subjects; len(chunks) != 1 || chunks[stray] != 0 {
		t.Fatalf("the chunks are %v after the script has printed\n%s", chunks, printed)
	}
	content, err := store.GetString(t.Context(), "kept")
	if err != nil || content != "content" {
		t.Errorf("the object has %q: %v", content, err)
	}
}
