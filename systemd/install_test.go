package systemd

import (
	"bytes"
	"flag"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"syscall"
	"testing"

	"holdfast/internal/test/tier"
	"holdfast/test/servers"
)

var dist = flag.String("dist", "", "the directory that `make dist` has filled; without it, TestPackages is skipped")

// TestInstall runs the commands of docs/operate/install.md, word for word, on three machines that install
// the archive, and then checks the service under systemd. Each machine runs testdata/machine.sh.
func TestInstall(t *testing.T) {
	tier.Long(t)
	if out, err := exec.Command("bash", "testdata/machines.sh").CombinedOutput(); err != nil {
		t.Skipf("needs root and systemd-nspawn (make tools): %v\n%s", err, out)
	}
	folder := t.TempDir()
	if out, err := exec.Command("make", "-C", "..", "package", "PACKAGE="+filepath.Join(folder, "holdfast.tar.gz")).CombinedOutput(); err != nil {
		t.Fatalf("make package: %v\n%s", err, out)
	}
	self, err := os.Executable()
	if err == nil {
		err = os.WriteFile(filepath.Join(folder, "client"), read(t, self), 0o700)
	}
	if err != nil {
		t.Fatal(err)
	}
	runMachines(t, folder, "machine.sh")
}

// TestPackages installs, upgrades and removes the .deb and the .rpm, and tries the changes to the
// service that docs/operate/service.md describes. Each machine runs testdata/packages.sh.
func TestPackages(t *testing.T) {
	if *dist == "" {
		t.Skip("run by make test-dist")
	}
	sums := exec.Command("sha256sum", "--check", "SHA256SUMS")
	sums.Dir = *dist
	if out, err := sums.CombinedOutput(); err != nil {
		t.Fatalf("sha256sum: %v\n%s", err, out)
	}
	folder := t.TempDir()
	rpmArch := map[string]string{"amd64": "x86_64", "arm64": "aarch64"}[runtime.GOARCH]
	for _, pattern := range []string{"*_" + runtime.GOARCH + ".deb", "*." + rpmArch + ".rpm"} {
		found, _ := filepath.Glob(filepath.Join(*dist, pattern))
		if len(found) != 1 {
			t.Fatalf("%s has %d files %s, want one", *dist, len(found), pattern)
		}
		write(t, filepath.Join(folder, filepath.Base(found[0])), read(t, found[0]))
	}
	runMachines(t, folder, "packages.sh")
}

// documented are the parts of the manual that the machines use, by page and by the name of their file.
var documented = map[string]map[string]string{
	"install.md": {
		"install-archive": "\\| archive \\| `(.*?)`",
		"install-deb":     "\\| `.deb` \\| `(.*?)`",
		"remove-deb":      "\\| `.deb` \\| `.*?` \\| `(.*?)`",
		"install-rpm":     "\\| `.rpm` \\| `(.*?)`",
		"remove-rpm":      "\\| `.rpm` \\| `.*?` \\| `(.*?)`",
		"init":            "### 2\\. .*?```sh\n(.*?)```",
		"secure":          "### 3\\. .*?```sh\n(.*?)```",
		"copy":            "### 5\\. .*?```sh\n(.*?)```",
		"start":           "### 5\\. .*?```sh.*?```sh\n(.*?)```",
		"backups":         "### 7\\. .*?```sh\n(.*?)```",
	},
	"service.md": {
		"low-port":   "### A port below 1024.*?```ini\n(.*?)```",
		"credential": "### The secret as a systemd credential.*?```ini\n(.*?)```",
	},
	"security.md": {"password": "## Clients.*?```\n(.*?)```"},
}

// runMachines has testdata/machines.sh make three machines, which share the folder and run a script.
func runMachines(t *testing.T, folder, script string) {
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
	write(t, filepath.Join(folder, "machine.sh"), read(t, filepath.Join("testdata", script)))

	machines := exec.Command("bash", "testdata/machines.sh", folder)
	machines.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	var said bytes.Buffer
	machines.Stdout, machines.Stderr = &said, &said
	if err := servers.Here().Do(machines.Start); err != nil {
		t.Fatal(err)
	}
	if err := machines.Wait(); err != nil {
		t.Errorf("%v\n%s", err, said.Bytes())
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
	if err := os.WriteFile(path, content, 0o600); err != nil {
		t.Fatal(err)
	}
}
