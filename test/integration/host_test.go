package integration

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"holdfast/test/tier"
)

// reloadAsTheUnit runs the unit's ExecReload commands on the node's files, with no environment but
// that of systemd and the given variables. It stops at the first command that fails.
func (n *node) reloadAsTheUnit(t *testing.T, variables ...string) (output string, err error) {
	t.Helper()
	unit, err := os.ReadFile("../../systemd/holdfast.service")
	do(t, err)
	local := strings.NewReplacer("/usr/local/bin/holdfast", program, "/etc/holdfast", n.folder, "$$", "$")
	for line := range strings.Lines(string(unit)) {
		text, found := strings.CutPrefix(line, "ExecReload=")
		if !found {
			continue
		}
		command := exec.Command("sh", "-c", local.Replace(strings.TrimLeft(text, "-+")))
		command.Env = append([]string{"PATH=" + os.Getenv("PATH"), fmt.Sprint("MAINPID=", n.process.PID())}, variables...)
		out, err := command.CombinedOutput()
		if output += string(out); err != nil && text[0] != '-' {
			return output, err
		}
	}
	return output, nil
}

func TestTheUnitReloadsWithoutCredentials(t *testing.T) {
	tier.Long(t)
	requireHoldfast(t)
	t.Parallel()
	for name, variables := range map[string][]string{
		"no variable":      nil,
		"hidden directory": {"CREDENTIALS_DIRECTORY=" + filepath.Join(t.TempDir(), "hidden")},
	} {
		t.Run(name, func(t *testing.T) {
			const key = "store_key_file = \"$CREDENTIALS_DIRECTORY/store-key\"\n"
			c := newCluster(t, 1)
			n, credentials := c.nodes[0], t.TempDir()
			do(t, os.WriteFile(filepath.Join(credentials, "store-key"), []byte(secretOf("key")), 0o440))
			n.settings, n.wrapper = key, []string{"env", "CREDENTIALS_DIRECTORY=" + credentials}
			n.configure(t, c)
			c.startFormed(t)
			if out, err := n.reloadAsTheUnit(t, variables...); err != nil {
				t.Fatalf("the reload fails: %v\n%s", err, out)
			}
			n.says(t, callLimit, `msg="configuration reloaded"`)

			n.settings = key + "store_limit_mb = 1\n"
			n.configure(t, c)
			if out, err := n.reloadAsTheUnit(t, variables...); err == nil || !strings.Contains(out, "store_limit_mb = 1") {
				t.Errorf("the reload of a bad file: %v\n%s", err, out)
			}
		})
	}
}

// Small boards often have a read-only root with a tmpfs on top.
func TestAStoreOnOverlayfsGetsAWarning(t *testing.T) {
	tier.Long(t)
	requireHoldfast(t)
	t.Parallel()
	c := newCluster(t, 1)
	n := c.nodes[0]
	n.elsewhere, n.wrapper = "/srv/root/store", []string{"unshare", "-r", "-m", "sh", "-ec", `
		mount -t tmpfs none /srv
		mkdir /srv/lower /srv/upper /srv/work /srv/root
		mount -t overlay -o lowerdir=/srv/lower,upperdir=/srv/upper,workdir=/srv/work none /srv/root
		exec setpriv --pdeathsig KILL "$@"`, "sh"}
	onOverlay := func(command ...string) (string, error) {
		out, err := exec.Command(n.wrapper[0], append(n.wrapper[1:], command...)...).CombinedOutput()
		return string(out), err
	}
	if out, err := onOverlay("true"); err != nil {
		t.Skipf("this machine does not let a process mount an overlay of its own: %v: %s", err, out)
	}
	n.configure(t, c)
	const warning = "/srv/root/store is on overlayfs"
	if out, err := onOverlay(program, "check", "-c", n.path("holdfast.toml")); err != nil || !contains(out, "warning:", warning) {
		t.Errorf("check: %v\n%s", err, out)
	}
	c.startFormed(t).says(t, callLimit, "level=WARN", warning)
}
