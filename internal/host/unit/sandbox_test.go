package unit

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

func TestWhatTheUnitHidesIsKnownUnlessADropInChangesIt(t *testing.T) {
	service, err := os.ReadFile("../../../systemd/holdfast.service")
	if err != nil || !strings.Contains(string(service), "\nProtectHome=yes\n") {
		t.Fatalf("the unit does not hide the home directories: %v", err)
	}
	listed := regexp.MustCompile(`\nInaccessiblePaths=(.*)`).FindSubmatch(service)[1]
	dropIn := filepath.Join(t.TempDir(), "own.conf")
	for _, dir := range append(strings.Fields(strings.ReplaceAll(string(listed), "-", "")), "/home", "/run/user") {
		if hiddenParent(dir+"/store", dropIn) != dir || hiddenParent(dir+"work", dropIn) != "" {
			t.Errorf("%s does not count as hidden, or its neighbour does", dir)
		}
	}
	if err := os.WriteFile(dropIn, []byte("[Service]\nProtectHome=no\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	if dir := hiddenParent("/home/pi", dropIn); dir != "" {
		t.Errorf("%s counts as hidden with the drop-in", dir)
	}
}

func TestADropInMakesDirectoriesWritable(t *testing.T) {
	dropIn := filepath.Join(t.TempDir(), "own.conf")
	if err := os.WriteFile(dropIn, []byte("[Service]\nReadWritePaths=-/srv/a \"-/srv/my disk/\"\n#ReadWritePaths=/srv/b\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	for path, want := range map[string]bool{"/srv/a": true, "/srv/a/store": true, "/srv/my disk/store": true, "/srv/ab": false, "/srv/b": false} {
		if mayWrite(path, dropIn) != want {
			t.Errorf("%s: want %v", path, want)
		}
	}
}

func TestLowPortsNeedEachLineOfTheManualsDropIn(t *testing.T) {
	page, err := os.ReadFile("../../../docs/operate/service.md")
	if err != nil {
		t.Fatal(err)
	}
	_, section, _ := strings.Cut(string(page), "### A port below 1024")
	_, section, _ = strings.Cut(section, "[Service]\n")
	dropIn, _, _ := strings.Cut(section, "```")
	if !mayUseLowPorts(dropIn) {
		t.Errorf("%q is not enough", dropIn)
	}
	for line := range strings.Lines(dropIn) {
		if mayUseLowPorts(strings.Replace(dropIn, line, "#"+line, 1)) {
			t.Errorf("%q is not needed", line)
		}
	}
}
