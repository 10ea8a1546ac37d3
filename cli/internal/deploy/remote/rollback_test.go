package remote

import (
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"holdfast/test/tier"
)

// standIns replace the programs that rollback.sh calls. The power fails before the command with the number in the
// file "power". The node's state is in files, and "log" gets what happens to the node.
const standIns = `
spend() { read -r left <$ROOT/power; echo $((left - 1)) >$ROOT/power; [ $left != 0 ] || kill -KILL $$; }
mv() { spend && command mv "$@"; }
ln() { spend && command ln "$@"; }
rm() { spend && command rm "$@"; }
sync() { :; }
sleep() { printf . >>$ROOT/log; }
journalctl() { :; }
timeout() { shift && "$@"; }
holdfast() {
	[ $1 != check ] || return 0
	[ ! -e $ROOT/no-steps ] || return 2
	case $2 in
	reloads) sed -n 's/.*"reloads": //p' $ROOT/status ;;
	reload-failed) if grep -q reload_failed $ROOT/status; then echo true; else echo false; fi ;;
	member-down) if grep -q connected $ROOT/status; then echo true; else echo false; fi ;;
	esac
}
systemctl() {
	case $* in
	show*) cat $ROOT/${2#*=} ;;
	*enable\ *) command ln -sf ../$3 $ROOT/etc/systemd/system/multi-user.target.wants/ ;;
	reload\ holdfast) printf reload >>$ROOT/log && sed -i 's/"reloads": /&1/' $ROOT/status ;;
	kill*HUP\ holdfast) printf signal >>$ROOT/log && sed -i 's/"reloads": /&1/' $ROOT/status ;;
	*start\ holdfast) printf $1 >>$ROOT/log ;;
	esac
}
`

// The files before and after a change.
var (
	oldFiles = map[string]string{".deployed": "old", "changed": "old", "it's removed": "old"}
	newFiles = map[string]string{".deployed": "new", "changed": "new", "added": "new"}
)

// disk is a directory in which rollback.sh runs as on a machine. TestInstall in systemd has real machines.
type disk struct {
	*testing.T
	root                 string
	newStore, newArchive string // "" unless the change moves them
}

func newDisk(t *testing.T, commandsUntilCut int) *disk {
	d := &disk{T: t, root: t.TempDir()}
	for _, dir := range []string{"etc/holdfast/.rollback", "etc/systemd/system/multi-user.target.wants", "run"} {
		d.must(os.MkdirAll(filepath.Join(d.root, dir), 0o700))
	}
	d.write("rollback.sh", standIns+strings.NewReplacer("/etc/", d.root+"/etc/", "/run/", d.root+"/run/").Replace(rollbackScript))
	d.write("power", fmt.Sprintln(commandsUntilCut))
	d.write("status", "  \"reloads\": 0\n")
	d.write("ExecMainStartTimestampMonotonic", "1")
	d.write("ActiveState", "active")
	d.write("MainPID", "0")
	for name, content := range oldFiles {
		d.write("etc/holdfast/"+name, content)
	}
	return d
}

func (d *disk) must(err error) {
	d.Helper()
	if err != nil {
		d.Fatal(err)
	}
}

func (d *disk) write(name, content string) {
	path := filepath.Join(d.root, name)
	d.must(os.WriteFile(path+"~", []byte(content), 0o600))
	d.must(os.Rename(path+"~", path))
}

// call returns false if the power has failed.
func (d *disk) call(arguments ...string) bool {
	d.Helper()
	cmd := exec.Command("sh", append([]string{d.root + "/rollback.sh"}, arguments...)...)
	cmd.Env = append(os.Environ(), "ROOT="+d.root)
	output, err := cmd.CombinedOutput()
	if err != nil && cmd.ProcessState.Exited() && !strings.Contains(string(output), "it keeps the new files") {
		d.Fatalf("%s: %v\n%s", arguments[0], err, output)
	}
	return err == nil
}

// try arms the way back with a timeout of 2 s and a turn of 5 s, and installs the new files.
func (d *disk) try() bool {
	arguments := []string{"arm", "id", "2", "5", "monitor", d.newStore, d.newArchive, "srv.mount"}
	for _, name := range []string{".deployed", "changed", "added", "it's removed"} {
		arguments = append(arguments, filepath.Join(d.root, "etc/holdfast", name))
	}
	if !d.call(arguments...) {
		return false
	}
	for name, content := range newFiles {
		d.write("etc/holdfast/"+name, content)
	}
	d.must(os.RemoveAll(filepath.Join(d.root, "etc/holdfast/it's removed")))
	return true
}

func (d *disk) boot() {
	d.must(os.RemoveAll(d.root + "/run/holdfast-deploy"))
	if _, err := os.Stat(d.root + "/etc/systemd/system/multi-user.target.wants/holdfast-rollback.service"); err == nil {
		d.call("boot")
		d.call("watch")
	}
}

// files leaves out the versions that a cut may leave behind until the next trial.
func (d *disk) files() map[string]string {
	files := map[string]string{}
	entries, err := os.ReadDir(d.root + "/etc/holdfast")
	d.must(err)
	for _, entry := range entries {
		if !entry.IsDir() && !strings.Contains(entry.Name(), ".deploy-") {
			content, err := os.ReadFile(d.root + "/etc/holdfast/" + entry.Name())
			d.must(err)
			files[entry.Name()] = string(content)
		}
	}
	return files
}

func TestAPowerCutAtAnyCommandLeavesTheOldFilesOrTheConfirmedOnes(t *testing.T) {
	tier.Long(t)
	tier.Program(t, "flock")
	for _, ending := range []string{"confirm", "take_back"} {
		for commands, complete := 0, false; !complete; commands++ {
			d := newDisk(t, commands)
			complete = d.try() && d.call(ending) && d.call("settle")
			d.write("power", "-1\n")
			want := oldFiles
			if _, err := os.Stat(d.root + "/etc/holdfast/.rollback/state.confirmed"); err == nil {
				want = newFiles
			} else if complete && ending == "confirm" {
				t.Error("the confirmation is not recorded")
			}
			d.boot()
			if got := d.files(); !maps.Equal(got, want) {
				t.Fatalf("%s, with a cut after %d commands: got %v, want %v", ending, commands, got, want)
			}
		}
	}
}

func TestNoWayBackLeadsToAnOlderStore(t *testing.T) {
	tier.Long(t)
	tier.Program(t, "flock")
	use := func(d *disk) { d.write("new store/current", "") }
	start := func(d *disk) { d.write("etc/holdfast/.rollback/moving", "") } // as note_start of machine.sh
	archive := func(d *disk) { d.write("new archive/base-1", "") }
	takeBack := func(d *disk) { d.call("take_back") }
	settle := func(d *disk) { d.call("settle") }
	for name, c := range map[string]struct {
		events []func(*disk)
		want   map[string]string
	}{
		"a boot before the restart":        {[]func(*disk){(*disk).boot}, oldFiles},
		"a boot empties the new store":     {[]func(*disk){start, (*disk).boot}, newFiles},
		"a boot after a crash":             {[]func(*disk){use, (*disk).boot}, newFiles},
		"a boot after the archive's write": {[]func(*disk){archive, (*disk).boot}, newFiles},
		"a failure after that write":       {[]func(*disk){archive, takeBack, settle, (*disk).boot}, oldFiles},
		"a failed start":                   {[]func(*disk){start, takeBack, (*disk).boot}, oldFiles},
		"a failure elsewhere":              {[]func(*disk){start, use, takeBack, (*disk).boot}, newFiles},
		"a start during the way back":      {[]func(*disk){start, takeBack, use, settle}, newFiles},
	} {
		d := newDisk(t, -1)
		d.newStore, d.newArchive = d.root+"/new store", d.root+"/new archive"
		d.must(os.MkdirAll(d.newArchive+"/a foreign directory", 0o700))
		d.must(os.MkdirAll(d.newStore+"/lost+found", 0o700))
		d.try()
		for _, event := range c.events {
			event(d)
		}
		if got := d.files(); !maps.Equal(got, c.want) {
			t.Errorf("%s: got %v, want %v", name, got, c.want)
		}
	}
}

func TestAMachineOnItsOwnRestartsARunningNodeOnlyInItsTurn(t *testing.T) {
	tier.Long(t)
	tier.Program(t, "flock")
	const restarted = "ExecMainStartTimestampMonotonic"
	for name, c := range map[string]struct {
		node map[string]string
		want string // a dot is a second
	}{
		"it has only reloaded":   {nil, "..reload"},
		"it has restarted":       {map[string]string{restarted: "2"}, "..reload.....restart"},
		"it refuses the reload":  {map[string]string{"status": "  \"reloads\": 0\n  \"reload_failed\": true"}, "..reload.....restart"},
		"another member is down": {map[string]string{restarted: "2", "status": "  \"reloads\": 0\n\"connected\": false"}, "..reload..........restart"},
		"it cannot be asked":     {map[string]string{"no-steps": ""}, "..reload.....restart"},
		"it is still starting":   {map[string]string{"ActiveState": "activating"}, "..signal"},
		"it has failed":          {map[string]string{restarted: "2", "status": "", "ActiveState": "failed"}, "..restart"},
	} {
		d := newDisk(t, -1)
		d.try()
		d.try() // a second run keeps the first run's old files
		for file, content := range c.node {
			d.write(file, content)
		}
		d.call("watch")
		if log, _ := os.ReadFile(d.root + "/log"); string(log) != c.want || !maps.Equal(d.files(), oldFiles) {
			t.Errorf("%s: got %q and %v, want %q and the old files", name, log, d.files(), c.want)
		}
	}
}
