package integration

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"holdfast/test/servers"
	"holdfast/test/tier"
)

// writeSample copies the code block of docs/develop/applications.md that has the text into a file.
func writeSample(t *testing.T, text, file string) {
	page, err := os.ReadFile("../../docs/develop/applications.md")
	check(t, "the page", err, nil)
	check(t, file, os.WriteFile(file, []byte(guide{t: t, text: string(page)}.block(text)), 0o600), nil)
}

// checkSample runs a sample whose first publish gets error 10008 although the message is stored.
// The sample must send it again, and the stream must hold it once.
func checkSample(t *testing.T, words ...string) {
	n := startSingle(t).nodes[0]
	c := newClient(t, n)
	first, err := c.nc.SubscribeSync("orders.new")
	check(t, "subscription", err, nil)
	check(t, "flush", c.nc.Flush(), nil)

	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	var out strings.Builder
	sample := exec.CommandContext(ctx, words[0], words[1:]...)
	sample.Env = append(os.Environ(), "NATS_URL=nats://"+n.clientAddress())
	sample.Stdout, sample.Stderr = &out, &out
	check(t, "start", sample.Start(), nil)

	// The stream does not exist yet, so only the test responds to this publish.
	publish, err := first.NextMsg(readyLimit)
	check(t, "the first publish", err, nil)
	check(t, "unsubscribe", first.Unsubscribe(), nil)
	stream, err := c.js.CreateStream(c.ctx, jetstream.StreamConfig{Name: "ORDERS", Subjects: []string{"orders.>"}})
	check(t, "stream", err, nil)
	_, err = c.js.PublishMsg(c.ctx, &nats.Msg{Subject: publish.Subject, Header: publish.Header, Data: publish.Data})
	check(t, "storing the first publish", err, nil)
	const inDoubt = `{"error":{"code":503,"err_code":10008,"description":"JetStream system temporarily unavailable"}}`
	check(t, "response", publish.Respond([]byte(inDoubt)), nil)

	err = sample.Wait()
	if err != nil || !strings.Contains(out.String(), "stored as 1\n") || !strings.Contains(out.String(), "received eggs\n") {
		t.Fatalf("the sample ends with %v, and prints\n%s", err, &out)
	}
	check(t, "stored messages", c.info(stream).State.Msgs, 1)
	consumer, err := stream.Consumer(c.ctx, "sample")
	check(t, "consumer", err, nil)
	check(t, "acknowledged up to", consumer.CachedInfo().AckFloor.Stream, 1)
}

func TestTheGoSampleWorks(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	directory := t.TempDir()
	source, sample := filepath.Join(directory, "main.go"), filepath.Join(directory, "sample")
	writeSample(t, "package main", source)
	check(t, "build", servers.Build(t.Context(), "", sample, source), nil)
	checkSample(t, sample)
}

func TestTheJavaScriptSampleWorks(t *testing.T) {
	tier.Long(t)
	modules, err := filepath.Abs("../../.tools/sample/node_modules")
	check(t, "path", err, nil)
	_, noModules := os.Stat(modules)
	_, noNPM := exec.LookPath("npm")
	if noModules != nil || noNPM != nil {
		tier.Missing(t, "Node.js with nats.js")
	}
	t.Parallel()
	directory := t.TempDir()
	check(t, "the linters' settings", os.CopyFS(directory, os.DirFS("testdata/javascript")), nil)
	check(t, "the packages", os.Symlink(modules, filepath.Join(directory, "node_modules")), nil)
	source := filepath.Join(directory, "orders.mjs")
	writeSample(t, "await connect(", source)
	if out, err := exec.Command("npm", "--prefix", directory, "--no-update-notifier", "run", "lint").CombinedOutput(); err != nil {
		t.Fatalf("eslint and tsc: %v\n%s", err, out)
	}
	checkSample(t, "node", source)
}
