package systemd

import (
	"bytes"
	"errors"
	"flag"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"syscall"
	"testing"

	"holdfast/internal/host/mounts"
	"holdfast/test/servers"
	"holdfast/test/tier"
)

var dist = flag.String("dist", "", "the directory that `make dist` has filled; without it, TestPackages is skipped")

// TestInstall runs the commands of docs/operate/install.md, by-hand.md and deploy.md word for word.
func TestInstall(t *testing.T) {
	tier.Long(t)
	tier.Program(t, "systemd-nspawn", "../.tools/bin/systemd-nspawn")
	tier.Program(t, "ip")
	if out, err := exec.Command("bash", "testdata/machines.sh").CombinedOutput(); err != nil {
		t.Skipf("needs root and a kernel that can run containers: %v\n%s", err, out)
	}
	archive := filepath.Join(t.TempDir(), "holdfast.tar.gz")
	if out, err := exec.Command("make", "-C", "..", "package", "PACKAGE="+archive).CombinedOutput(); err != nil {
		t.Fatalf("make package: %v\n%s", err, out)
	}
	// Three machines install the archive, and then check the service under systemd.
	t.Run("ByHand", func(t *testing.T) {
		t.Parallel()
		runMachines(t, share(t, archive), "machine.sh", "n1", "n2", "n3")
	})
	// A node from `init --secure` is installed on a RAM disk by hand, and grows to three.
	t.Run("GrowOnRAMDisks", func(t *testing.T) {
		t.Parallel()
		runMachines(t, share(t, archive), "grow.sh", "n1", "n2", "n3")
	})
	// One machine boots with disks that are new, missing, late or below an overlay.
	t.Run("ThroughBoots", func(t *testing.T) {
		t.Parallel()
		runBoots(t, share(t, archive), "boots.sh")
	})
	// One machine moves from Mosquitto by hand and with deploy, and boots between the steps.
	t.Run("FromMosquitto", func(t *testing.T) {
		t.Parallel()
		requireSSH(t)
		requireMosquitto(t)
		runBoots(t, share(t, archive), "moving.sh")
	})
	// Two machines take backups, and restore each of them.
	t.Run("Recipes", func(t *testing.T) {
		t.Parallel()
		tier.Program(t, "age")
		tier.Program(t, "rsync")
		runMachines(t, share(t, archive), "recipes.sh", "n1", "n2")
	})
	// One node gets a user, a certificate from certbot, a key that it cannot read, and a disk that comes late.
	t.Run("OneNode", func(t *testing.T) {
		t.Parallel()
		tier.Program(t, "pebble")
		requireMosquitto(t)
		nats := tier.Program(t, "../.tools/nats/nats", "nats")
		runMachines(t, share(t, archive, nats), "one-node.sh", "n1")
	})
	// A workstation deploys a site to empty machines, and then changes it while a client publishes.
	t.Run("Deploy", func(t *testing.T) {
		t.Parallel()
		requireSSH(t)
		requireMosquitto(t)
		runMachines(t, share(t, archive), "deploy.sh", "workstation", "n1", "n2", "n3", "n4", "n5")
	})
	// A site on RAM disks takes a dead member off its list, has two blackouts, and gets a spare.
	t.Run("DeployWithoutADeadMember", func(t *testing.T) {
		t.Parallel()
		requireSSH(t)
		runMachines(t, share(t, archive), "dead-member.sh", "workstation", "n1", "n2", "n3", "n4")
	})
	// Two sites that can only dial out get an upgrade, and changes that would cut them off.
	t.Run("DeployThroughTheUplink", func(t *testing.T) {
		t.Parallel()
		requireSSH(t)
		runMachines(t, share(t, archive), "uplink.sh", "workstation", "n1", "n2", "n3", "n4")
	})
	// A workstation deploys the files of plain init with the previous release, and then upgrades the site.
	t.Run("DeployAnUpgrade", func(t *testing.T) {
		t.Parallel()
		requireSSH(t)
		folder := share(t, archive, "../test/integration/testdata/mqtt/release-0.8-empty.backup")
		err := servers.BuildRevision(t.Context(), servers.PreviousRelease, filepath.Join(folder, "previous"))
		if errors.Is(err, servers.ErrNoRevision) {
			t.Skip(err)
		}
		if err != nil {
			t.Fatal(err)
		}
		runMachines(t, folder, "upgrade.sh", "workstation", "n1", "n2", "n3")
	})
}

// runBoots boots one machine for each step of a script.
func runBoots(t *testing.T, folder, script string) {
	if mounts.IsInMemory(folder) {
		t.Skip("needs a temporary directory on a disk")
	}
	runMachines(t, folder, script, "lasting")
	boots, steps := len(read(t, filepath.Join(folder, "boots"))), bytes.Count(read(t, "testdata/"+script), []byte("\nstep_"))
	if boots != steps {
		t.Errorf("the machine has booted %d times for %d steps", boots, steps)
	}
}

func requireSSH(t *testing.T) {
	tier.Program(t, "ssh")
	tier.Program(t, "../.tools/ssh/usr/sbin/sshd")
	tier.Program(t, "../.tools/ssh/usr/bin/busybox")
}

func requireMosquitto(t *testing.T) {
	tier.Program(t, "../.tools/mosquitto/usr/sbin/mosquitto")
	tier.Program(t, "mosquitto_sub")
	tier.Program(t, "openssl")
}

// share returns a new directory for the machines, with copies of the files and this program as their client.
func share(t *testing.T, files ...string) string {
	folder := t.TempDir()
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	write(t, filepath.Join(folder, "client"), read(t, self))
	for _, file := range files {
		write(t, filepath.Join(folder, filepath.Base(file)), read(t, file))
	}
	return folder
}

// TestPackages installs, upgrades and removes the .deb and the .rpm, and tries the changes to the
// service that docs/operate/service.md and by-hand.md describe. It also deploys both packages.
func TestPackages(t *testing.T) {
	if *dist == "" {
		t.Skip("run by make test-dist")
	}
	sums := exec.Command("sha256sum", "--check", "SHA256SUMS")
	sums.Dir = *dist
	if out, err := sums.CombinedOutput(); err != nil {
		t.Fatalf("sha256sum: %v\n%s", err, out)
	}
	var packages []string
	rpmArch := map[string]string{"amd64": "x86_64", "arm64": "aarch64"}[runtime.GOARCH]
	for _, pattern := range []string{"*_" + runtime.GOARCH + ".deb", "*." + rpmArch + ".rpm"} {
		found, _ := filepath.Glob(filepath.Join(*dist, pattern))
		if len(found) != 1 {
			t.Fatalf("%s has %d files %s, want one", *dist, len(found), pattern)
		}
		packages = append(packages, found[0])
	}
	runMachines(t, share(t, packages...), "packages.sh", "n1", "n2", "n3")
	requireSSH(t)
	runMachines(t, share(t, packages...), "deploy-packages.sh", "workstation", "n1", "n2", "n3")
}

// documented are the parts of the manual that the machines use, by page and by the name of their file.
var documented = map[string]map[string]string{
	"deploy.md": {
		"set-up":     "## Set up the site.*?```sh\n(.*?)```",
		"add-stream": "## Add a stream.*?```sh\n(.*?)```",
		"rebuild":    "## Share or rebuild the directory.*?```sh\n(.*?)```",
	},
	"mosquitto.md": {
		"mosquitto-copy":   "## As a cluster.*?```sh\n(.*?)```",
		"mosquitto-import": "## As a cluster.*?```sh.*?```sh\n(.*?)```",
	},
	"remote.md": {"login": "```sh\n(?:[^`]*\n)?(ssh [^`]*)```"},
	"install.md": {
		"install-archive": "\\| `.tar.gz` \\| `(.*?)`",
		"install-deb":     "\\| `.deb` \\| `(.*?)`",
		"remove-deb":      "\\| `.deb` \\| `.*?` \\| `(.*?)`",
		"install-rpm":     "\\| `.rpm` \\| `(.*?)`",
		"remove-rpm":      "\\| `.rpm` \\| `.*?` \\| `(.*?)`",
	},
	"by-hand.md": {
		"copy":       "## Install\n.*?```sh\n(.*?)```",
		"start":      "## Install\n.*?```sh.*?```sh\n(.*?)```",
		"credential": "## The secret as a systemd credential.*?```ini\n(.*?)```",
	},
	"service.md":  {"low-port": "### A port below 1024.*?```ini\n(.*?)```"},
	"security.md": {"password": "## Clients.*?```\n(authorization .*?)```"},
}

// runMachines has testdata/machines.sh make machines, which share the folder and run a script.
func runMachines(t *testing.T, folder, script string, names ...string) {
	for page, parts := range documented {
		manual := read(t, "../docs/operate/"+page)
		for name, pattern := range parts {
			match := regexp.MustCompile("(?s)" + pattern).FindSubmatch(manual)
			if match == nil {
				t.Fatalf("docs/operate/%s has nothing like %q", page, pattern)
			}
			write(t, filepath.Join(folder, name), match[1])
		}
	}
	write(t, filepath.Join(folder, "machine.service"), read(t, "testdata/machine.service"))
	write(t, filepath.Join(folder, "manual.sh"), read(t, "testdata/manual.sh"))
	write(t, filepath.Join(folder, "mosquitto.sh"), read(t, "testdata/mosquitto.sh"))
	write(t, filepath.Join(folder, "ssh.sh"), read(t, "testdata/ssh.sh"))
	write(t, filepath.Join(folder, "machines"), []byte(strings.Join(names, " ")))
	write(t, filepath.Join(folder, "machine.sh"), read(t, filepath.Join("testdata", script)))

	machines := exec.Command("bash", append([]string{"testdata/machines.sh", folder}, names...)...)
	machines.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	var said bytes.Buffer
	machines.Stdout, machines.Stderr = &said, &said
	if err := servers.Here().Do(machines.Start); err != nil {
		t.Fatal(err)
	}
	if err := machines.Wait(); err != nil {
		t.Errorf("%v\n%s", err, said.Bytes())
	} else if slices.Contains(names, "workstation") {
		t.Logf("%s", read(t, filepath.Join(folder, "workstation.log")))
	}
}

func read(t *testing.T, path string) []byte {
	t.Helper()
	content, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return content
}

func write(t *testing.T, path string, content []byte) {
	t.Helper()
	if err := os.WriteFile(path, content, 0o755); err != nil {
		t.Fatal(err)
	}
}
