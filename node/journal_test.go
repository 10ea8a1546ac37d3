package node_test

import (
	"bytes"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"holdfast/internal/host/mounts"
	"holdfast/node"
	"holdfast/test/servers"
	"holdfast/test/servers/inprocess"
)

// awaitEvents waits until `holdfast events` prints all the texts.
func awaitEvents(t *testing.T, n *inprocess.Node, texts ...string) {
	t.Helper()
	awaitProbe(t, func() error {
		var out bytes.Buffer
		err := node.PrintEvents(&out, n.MonitorAddr().String(), time.Time{}, false)
		printed := strings.Join(strings.Fields(out.String()), " ")
		for _, text := range texts {
			if err == nil && !strings.Contains(printed, text) {
				err = fmt.Errorf("%q is missing in:\n%s", text, &out)
			}
		}
		return err
	})
}

func TestAWipedMemberKeepsItsEvents(t *testing.T) {
	t.Parallel()
	nodes := inprocess.StartCluster(t, servers.Cluster{Secret: secret}, 3)
	leader := nodes.Leader()
	wiped := nodes.Without(leader)[0]
	name := wiped.Name()
	if err := node.BackupTo(t.Context(), io.Discard, wiped.MonitorAddr().String(), io.Discard); err != nil {
		t.Fatal(err)
	}
	if err := leader.Reload(); err != nil {
		t.Fatal(err)
	}
	awaitEvents(t, leader, " became the leader", leader.Name()+" reloaded", name+" made a backup")
	wiped.Kill()
	if err := os.RemoveAll(wiped.Member.Store); err != nil {
		t.Fatal(err)
	}
	awaitEvents(t, leader, "has no connection to "+name)
	nodes.Start()
	awaitEvents(t, leader, name+" made a backup", name+" started after a crash", name+" has healed", "is connected to "+name+" again")
}

func TestEventsGoIntoTheStoreIfTheRecordHasNoPlace(t *testing.T) {
	t.Parallel()
	disk, err := os.MkdirTemp("/var/tmp", "holdfast-events-")
	t.Cleanup(func() { os.RemoveAll(disk) })
	if err != nil || !mounts.IsOnDisk(disk) {
		t.Skip("needs /var/tmp on a disk")
	}
	n := inprocess.New(t, servers.Cluster{Settings: fmt.Sprintf("record_dir = %q", filepath.Join(os.DevNull, "record"))})
	n.Member.Store = disk
	n.Configure()
	n.Start()
	awaitProbe(t, func() error {
		_, err := os.Stat(filepath.Join(disk, "events"))
		return err
	})
	n.Shutdown()
	if err := os.Remove(filepath.Join(disk, "current")); err != nil { // the node must not take the file for a stranger's
		t.Fatal(err)
	}
	n.Start()
	awaitEvents(t, n, "n1 started", "n1 stopped in an orderly way")
}
