package differential

import (
	"bytes"
	"compress/gzip"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"os"
	"sync"
	"testing"

	"github.com/nats-io/nats-server/v2/server"
)

const (
	recordingFile = "testdata/recording.json.gz"
	recordAgain   = "run: go test ./test/differential -short -record"
)

var record = flag.Bool("record", false, "with -short: ask nats-server, and write its responses to "+recordingFile)

// recording has the responses of the JetStream cluster to the scripts of the quick tier.
type recording struct {
	Version string               `json:"nats_server"`
	Tests   map[string][]telling `json:"tests"`

	mu sync.Mutex
}

// recorded is read at the start of a short run, or filled by a run with -record.
var recorded = &recording{Version: server.VERSION, Tests: map[string][]telling{}}

// replaying reports whether the recording stands in for the JetStream cluster.
func replaying() bool { return testing.Short() && !*record }

func (r *recording) read() error {
	file, err := os.Open(recordingFile)
	if err != nil {
		return err
	}
	defer file.Close()
	text, err := gzip.NewReader(file)
	if err == nil {
		err = json.NewDecoder(text).Decode(r)
	}
	if err == nil && r.Version != server.VERSION {
		err = fmt.Errorf("it is from nats-server %s, but go.mod has %s", r.Version, server.VERSION)
	}
	if err != nil {
		return fmt.Errorf("%s: %w; %s", recordingFile, err, recordAgain)
	}
	return nil
}

func (r *recording) write() error {
	var packed bytes.Buffer
	text := gzip.NewWriter(&packed)
	encoder := json.NewEncoder(text)
	encoder.SetIndent("", " ")
	if err := errors.Join(encoder.Encode(r), text.Close()); err != nil {
		return err
	}
	return os.WriteFile(recordingFile, packed.Bytes(), 0o644)
}

func (r *recording) add(t *testing.T, theirs *session) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.Tests[t.Name()] = theirs.told
}

// session returns the finished play of a test's script. A script that has changed since the recording fails
// the comparison, because the requests are compared too.
func (r *recording) session(t *testing.T) *session {
	t.Helper()
	told, ok := r.Tests[t.Name()]
	if !ok {
		t.Fatalf("%s lacks this test; %s", recordingFile, recordAgain)
	}
	return &session{side: &side{name: "recording"}, told: told}
}
