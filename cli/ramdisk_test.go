package cli

import (
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"holdfast/test/servers/inprocess"
	"holdfast/test/tier"
	"holdfast/test/wait"
)

func TestTheRemediesPutARAMDiskThatWasSetByHandIntoEffect(t *testing.T) {
	if !tier.HasOwnMachine(t) {
		return
	}
	text, clients := singleNode(t)
	text = strings.Replace(text, "'data'", "'my data'", 1)
	file := writeFile(t, "holdfast.toml", text+"ram_disk_mb = 64\n")
	dir := filepath.Dir(file)
	sh := func(script string) {
		t.Helper()
		command := exec.Command("sh", "-ec", script)
		command.Dir = dir
		if out, err := command.CombinedOutput(); err != nil {
			t.Fatalf("%s: %v\n%s", script, err, out)
		}
	}
	// warned returns the quoted parts of the warning, which check and the status must both have.
	warned := func() (quoted []string) {
		t.Helper()
		expect(t, "health --wait 1m -c "+file, 0)
		_, checked := holdfast("check", "-c", file)
		warning := regexp.MustCompile(`ram_disk_mb = \d+ has no effect.*`).FindString(checked)
		wait.Until(t, time.Minute, "the status to agree with check", func() bool {
			_, status := holdfast("status", "-c", file)
			return strings.Contains(status, warning) && strings.Contains(status, "ram_disk_mb") == (warning != "")
		})
		for _, match := range regexp.MustCompile("`(.*?)`").FindAllStringSubmatch(warning, -1) {
			quoted = append(quoted, match[1])
		}
		return quoted
	}
	withStreams := func(use func(nats.JetStreamContext)) {
		nc := sure(nats.Connect(clients))
		defer nc.Close()
		use(sure(nc.JetStream(nats.MaxWait(time.Minute))))
	}

	n := inprocess.StartFile(t, file)
	quoted := warned()
	equal(t, "the commands and lines of the first warning", len(quoted), 3)
	withStreams(func(js nats.JetStreamContext) {
		sure(js.AddStream(&nats.StreamConfig{Name: "S"}))
		sure(js.Publish("S", []byte("kept")))
	})
	n.Shutdown()
	writeFile(t, filepath.Join(dir, "fstab"), quoted[1]+"\n")
	sh("mkdir away; mv 'my data'/* away; " + quoted[2] + " --no-mtab --fstab fstab; mv away/* 'my data'")
	t.Cleanup(func() { sh("umount --no-mtab --lazy 'my data'") })
	n.Start()
	equal(t, "the warning after the mount", len(warned()), 0)

	n.Shutdown()
	writeFile(t, file, text+"ram_disk_mb = 96\n")
	n.Start()
	quoted = warned()
	equal(t, "the commands of the second warning", len(quoted), 1)
	sh(quoted[0] + " --no-mtab")
	equal(t, "the warning after the new size", len(warned()), 0)
	withStreams(func(js nats.JetStreamContext) { equal(t, "the message", string(sure(js.GetMsg("S", 1)).Data), "kept") })
}
