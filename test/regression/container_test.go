package regression

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/nats-io/nats.go"

	"holdfast/test/servers"
	"holdfast/test/tier"
)

// The container has 16 MiB, and so a budget of 2 MiB. As in Proxmox, only /proc/meminfo says so.
func TestAnUpgradeStopsNoSiteThatHasOutgrownItsContainer(t *testing.T) {
	tier.Long(t)
	requireOwnMounts(t)
	older, newer := build(t, *previous), build(t, *next)
	meminfo := filepath.Join(t.TempDir(), "meminfo")
	check(t, os.WriteFile(meminfo, []byte("MemTotal:          16384 kB\n"), 0o600))
	// The node needs more than such a container has.
	const script = `mount --bind "$0" /proc/meminfo && GOMEMLIMIT=1GiB exec setpriv --pdeathsig KILL "$@"`
	inContainer := []string{"-r", "-m", "sh", "-c", script, meminfo}
	s := &scene{site: newEmptySite(t, "unshare", 1)}
	node := s.nodes[0]
	node.Arguments = append(append(inContainer, older), node.Arguments...)
	s.start()
	n := &limitedNode{t: t, js: jetStream(t, s.connect())}
	_, err := n.js.CreateKeyValue(&nats.KeyValueConfig{Bucket: "keys"})
	check(t, err)
	const keys, step = 12_000, 500
	for first := 0; first < keys; first += step {
		check(t, n.addKeys(first, step))
	}

	node.Process.Stop(timeout)
	node.Arguments[len(inContainer)] = newer
	s.start()
	awaitBudget := func(isOfHost bool) {
		t.Helper()
		check(t, s.persist(func() error {
			var status struct {
				Budget   int64 `json:"memory_budget_bytes"`
				Problems []struct{ Kind string }
			}
			err := node.Get("/status", &status)
			warns := strings.Contains(fmt.Sprint(status.Problems), "container_memory")
			if err == nil && (warns != isOfHost || (status.Budget > 8<<20) != isOfHost) {
				return fmt.Errorf("the status is %+v", status)
			}
			return err
		}))
	}
	awaitBudget(true)
	n.js = jetStream(t, s.connect())
	check(t, n.addKeys(keys, step))
	s.upgraded = newer
	s.finalize()
	// The use says nothing after a restart, because a fleet would be absent.
	check(t, n.js.PurgeStream("KV_keys"))
	node.Process.Stop(timeout)
	s.start()
	awaitBudget(true)
	node.Process.Stop(timeout)
	check(t, os.WriteFile(meminfo, []byte("MemTotal:          65536 kB\n"), 0o600))
	s.start()
	awaitBudget(false)

	out, _ := exec.Command("unshare", append(inContainer, newer, "check", "--config", node.Path(servers.ConfigFile))...).CombinedOutput()
	if !strings.Contains(string(out), "MemoryMax=64M") {
		t.Errorf("check does not advise MemoryMax=:\n%s", out)
	}
}
