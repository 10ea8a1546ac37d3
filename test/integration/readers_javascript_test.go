package integration

import (
	"bufio"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"holdfast/test/tier"
)

func TestJavaScriptReadersGoOnWhenTheirNodeDies(t *testing.T) {
	tier.Long(t)
	requireHoldfast(t)
	modules, err := filepath.Abs("../../.tools/sample/node_modules")
	do(t, err)
	_, noModules := os.Stat(modules)
	_, noNode := exec.LookPath("node")
	if noModules != nil || noNode != nil {
		tier.Missing(t, "Node.js with nats.js")
	}
	t.Parallel()
	directory := t.TempDir()
	source := filepath.Join(directory, "follow.mjs")
	program, err := os.ReadFile("testdata/follow.mjs")
	do(t, err, os.WriteFile(source, program, 0o600), os.Symlink(modules, filepath.Join(directory, "node_modules")))

	c := startCluster(t, 3)
	leader := c.waitFormed(t)
	dying := c.others(leader)[0]
	client := newClient(t, leader)
	client.keyValue()
	client.putKeys(1, 8)
	client.mustPublish("$KV."+watchedBucket+".new", "old")
	client.mustPublish("$KV."+watchedBucket+".newer", "old")

	command := exec.CommandContext(t.Context(), "node", source, dying.clientURL(), leader.clientURL())
	command.Stderr = os.Stderr
	output, err := command.StdoutPipe()
	do(t, err)
	do(t, command.Start())
	t.Cleanup(func() { command.Wait() }) // the end of the test's context has killed it
	f := &follower{t: t, revisions: map[string]chan uint64{"pull": make(chan uint64, 100), "push": make(chan uint64, 100)}}
	late := map[string]chan uint64{"new": make(chan uint64, 100), "newer": make(chan uint64, 100)}
	all := maps.Clone(late)
	maps.Copy(all, f.revisions)
	go func() {
		for lines := bufio.NewScanner(output); lines.Scan(); {
			var kind string
			var revision uint64
			if _, err := fmt.Sscan(lines.Text(), &kind, &revision); err == nil {
				all[kind] <- revision
			}
		}
	}()
	f.want(1, 10)
	dying.kill(t)
	client.putKeys(11, 20)
	f.want(11, 20)
	wantNew := func(kind string, revision uint64) {
		client.mustPublish("$KV."+watchedBucket+"."+kind, "new")
		(&follower{t: t, revisions: map[string]chan uint64{kind: late[kind]}}).want(revision, revision)
	}
	wantNew("new", 21)

	dying.start(t)
	c.waitFormed(t)
	leader.stop(t)
	client = newClient(t, c.others(leader, dying)[0])
	eventually(t, readyLimit, "the majority does not serve", dying.answers)
	wantNew("newer", 22)
}
