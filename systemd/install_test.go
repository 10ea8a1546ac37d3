package systemd

import (
	"bytes"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"holdfast/internal/servers"
)

// TestInstall runs the commands of docs/install.md, word for word, on three machines, and then
// checks the service under systemd. testdata/machines.sh makes the machines, and each runs machine.sh.
func TestInstall(t *testing.T) {
	if out, err := exec.Command("bash", "testdata/machines.sh").CombinedOutput(); err != nil {
		t.Skipf("needs root and systemd-nspawn (make tools): %v\n%s", err, out)
	}
	text, err := os.ReadFile("../docs/install.md")
	if err != nil {
		t.Fatal(err)
	}
	_, section, _ := strings.Cut(string(text), "\n## Install with systemd\n")
	section, _, _ = strings.Cut(section, "\n## ")
	steps := regexp.MustCompile("(?s)```sh\n(.*?)```").FindAllStringSubmatch(section, -1)
	if len(steps) != 2 {
		t.Fatal("the section \"Install with systemd\" of docs/install.md must have two sh blocks: one builds, one installs")
	}

	folder := t.TempDir()
	build := exec.Command("sh", "-euxc", strings.ReplaceAll(steps[0][1], "/tmp/", folder+"/"))
	build.Dir = ".."
	if out, err := build.CombinedOutput(); err != nil {
		t.Fatalf("build as documented: %v\n%s", err, out)
	}
	write(t, filepath.Join(folder, "install.sh"), []byte(steps[1][1]))
	for _, name := range []string{"machine.service", "machine.sh"} {
		content, err := os.ReadFile(filepath.Join("testdata", name))
		if err != nil {
			t.Fatal(err)
		}
		write(t, filepath.Join(folder, name), content)
	}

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

func write(t *testing.T, path string, content []byte) {
	t.Helper()
	if err := os.WriteFile(path, content, 0o600); err != nil {
		t.Fatal(err)
	}
}
