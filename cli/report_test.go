package cli

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"holdfast/test/servers"
	"holdfast/test/servers/inprocess"
)

// unpack returns the files of a report by name. It also decompresses the profiles.
func unpack(t *testing.T, path string) map[string]string {
	t.Helper()
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	decompressed := func(content []byte) []byte {
		if reader, err := gzip.NewReader(bytes.NewReader(content)); err == nil {
			content, err = io.ReadAll(reader)
			check(err)
		}
		return content
	}
	content, err := os.ReadFile(path)
	check(err)
	files := map[string]string{}
	for archive := tar.NewReader(bytes.NewReader(decompressed(content))); ; {
		header, err := archive.Next()
		if err == io.EOF {
			return files
		}
		check(err)
		content, err := io.ReadAll(archive)
		check(err)
		files[strings.TrimPrefix(header.Name, "holdfast-report/")] = string(decompressed(content))
	}
}

func TestAReportHasNoSecretsAndNoMessages(t *testing.T) {
	t.Parallel()
	const private = "PRIVATE"
	text, clients := singleNode(t)
	hub, err := servers.FreeAddress()
	if err != nil {
		t.Fatal(err)
	}
	include := writeFile(t, "nats.conf", fmt.Sprintf(`WORD: PRIVATE-password
		authorization { user: app, password: $WORD }
		leafnodes { remotes [{url: "nats://site:PRIVATE-uplink@%s"}] }`, hub))
	text += fmt.Sprintf("nats.include = %q\ncluster.secret_file = %q\n", include, writeFile(t, "secret", "PRIVATE-secret-of-the-cluster"))
	file := writeFile(t, "n1.toml", text)
	n := inprocess.StartFile(t, file)
	expect(t, "health --wait 1m -c "+file, 0)
	nc, err := nats.Connect(clients, nats.UserInfo("app", "PRIVATE-password"))
	if err != nil {
		t.Fatal(err)
	}
	defer nc.Close()
	js, _ := nc.JetStream(nats.MaxWait(time.Minute))
	if _, err := js.AddStream(&nats.StreamConfig{Name: "ORDERS", Subjects: []string{"orders.*"}}); err != nil {
		t.Fatal(err)
	}
	if _, err := js.Publish("orders.PRIVATE", []byte("PRIVATE-payload"), nats.MsgId("PRIVATE-id")); err != nil {
		t.Fatal(err)
	}
	report := func(flags, says string, want map[string]string) (path string) {
		t.Helper()
		path = filepath.Join(t.TempDir(), "report.tar.gz")
		expect(t, "report --profile 1s -c "+file+" --file "+path+flags, 0, says)
		files := unpack(t, path)
		for name, content := range files {
			if strings.Contains(content, private) {
				t.Errorf("%s reveals too much:\n%s", name, content)
			}
		}
		for name, text := range want {
			if !strings.Contains(files[name], text) {
				t.Errorf("%s lacks %q:\n%s\n%s", name, text, files[name], files["README.txt"])
			}
		}
		return path
	}
	path := report("", "wrote", map[string]string{
		"status.txt": "n1 of cluster", "status.json": `"serving": true`, "metrics.txt": "holdfast_serving 1",
		"profiles/goroutines.txt": "holdfast/node", "profiles/heap.pprof": "inuse_space", "profiles/cpu.pprof": "nanoseconds",
		"versions.txt": "go1.", "machine.txt": "MemTotal", "configuration/check.txt": "is valid",
	})
	expect(t, "report -c "+file+" --file "+path, exitFailed, "already exists; remove it")

	n.Kill()
	report("", "is it running", map[string]string{
		"README.txt": "missing status.txt", "store.txt": ".db", "configuration/holdfast.json": clients, "configuration/nats.json": hub,
	})
	writeFile(t, file, text+"password = 'PRIVATE'")
	report(" --monitor "+hub, "has a problem in line 6", map[string]string{"configuration/holdfast.json": clients})
}
