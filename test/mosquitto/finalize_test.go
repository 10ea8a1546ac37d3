package mosquitto

import (
	"fmt"
	"io"
	"os"
	"os/exec"
	"strings"
	"testing"

	"holdfast/node"
	"holdfast/node/config"
	"holdfast/test/servers"
	"holdfast/test/servers/inprocess"
)

func TestOnlyASiteThatMayBeUnfinalizedLearnsWhichLinesWait(t *testing.T) {
	t.Parallel()
	s := &fileSite{Node: inprocess.NewCluster(t, servers.Cluster{Name: "kept", Tables: includeTable}, 1)[0], t: t, address: servers.Address(t)}
	s.Write("mosquitto.conf", "queue_qos0_messages true\nallow_anonymous true\n"+listenerAt(s.address)+
		"connection cloud\naddress "+servers.Address(t)+"\ntopic a/# out 1\ntopic a/b out 1 \"\" far/\n")
	expect := func(when string, check func(*config.Config), want bool) {
		t.Helper()
		cfg, err := config.Load(s.File, s.Overrides, node.Check, check)
		must(t, err)
		notes := fmt.Sprint(cfg.Notes())
		for _, text := range []string{"queue_qos0_messages has no effect", "cloud gives no prefixes"} {
			if strings.Contains(notes, text) != want {
				t.Errorf("%s, the note %q is not %v: %s", when, text, want, notes)
			}
		}
	}
	expect("at a new site", node.CheckStore, false)
	expect("without the store", node.CheckWithoutStore, true)
	must(t, os.MkdirAll(s.Member.Store, 0o700))
	must(t, exec.Command("tar", "-xzf", "../integration/testdata/mqtt/release-0.9.tar.gz", "-C", s.Member.Store).Run())
	expect("with a store of 0.9", node.CheckStore, true)
	s.Start()
	s.AwaitServing()
	expect("while that store serves", node.CheckStore, true)
	must(t, node.RequestFinalize(io.Discard, s.MonitorAddr().String(), func(string) bool { return true }))
	expect("after the finalization", node.CheckStore, false)
}
