package integration

import (
	"path/filepath"
	"testing"

	"holdfast/test/tier"
)

func TestBackupWaitsForARepair(t *testing.T) {
	tier.Long(t)
	requireHoldfast(t)
	t.Parallel()
	o := storeOldMessages(t, startCluster(t, 3), 3, 200_000)
	n, file := o.others(o.start())[0], filepath.Join(t.TempDir(), "backup")
	o.corrupt(n, 2)
	n.command(t, 0, "backup", "--file", file)
	o.await(n, "a repair", hasRepaired)
	n.stop(t)
	n.wipe(t)
	n.command(t, 0, "restore", "--file", file)
	wantWords(t, n.command(t, 0, "verify"), "no corruption found")
}

func TestBackupAfterALossHasTheAlarm(t *testing.T) {
	tier.Long(t)
	requireHoldfast(t)
	t.Parallel()
	o := storeOldMessages(t, startCluster(t, 1), 3, 200_000)
	n, file := o.nodes[0], filepath.Join(t.TempDir(), "backup")
	o.corrupt(n, 2)
	o.await(o.start(), "the loss", hasLost)
	n.command(t, 0, "backup", "--file", file)
	n.stop(t)
	n.wipe(t)
	n.command(t, 0, "restore", "--file", file)
	o.stores[n] = o.start().mustStatus(t).Store
	o.await(n, "the alarm", hasLost)
	o.wantDirect(n, 1)
	o.wantDirect(n, 3)
}
