package remote

import (
	"bytes"
	"errors"
	"maps"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"holdfast/cli/internal/deploy/plan"
	"holdfast/test/tier"
)

func TestOddPathsReachTheTunnelAndAnOfflineSiteIsRecognised(t *testing.T) {
	tier.Long(t)
	tier.Program(t, "ssh")
	dir := filepath.Join(t.TempDir(), `it's 100%h "$odd"`)
	tunnel := Tunnel{Program: dir + "/holdfast", Hub: dir, Site: "North", Member: "n1", KnownHosts: dir + "/known_hosts"}
	const program = "#!/bin/sh\nprintf '%s\\n' \"$@\" >\"$0.arguments\"\necho 'site North is offline' >&2\n"
	if err := errors.Join(os.Mkdir(dir, 0o700), os.WriteFile(tunnel.Program, []byte(program), 0o700)); err != nil {
		t.Fatal(err)
	}
	t.Setenv("SHELL", "/bin/sh")
	_, err := ConnectThrough(t.Context(), "", "127.0.0.1", tunnel)
	if unreachable, ok := errors.AsType[*UnreachableError](err); !ok || !unreachable.Offline {
		t.Errorf("got %v", err)
	}
	if got, _ := os.ReadFile(tunnel.Program + ".arguments"); string(got) != "tunnel\n--via\n"+dir+"\n--\nNorth\nn1\n" {
		t.Errorf("the arguments of the tunnel:\n%s", got)
	}

	lax := []string{"-G", "-F", "none", "-o", "StrictHostKeyChecking=no", "-o", "ForwardAgent=yes", "127.0.0.1"}
	settings, err := exec.Command("ssh", append(tunnel.options(), lax...)...).Output()
	for _, want := range []string{"hostkeyalias n1.north\n", "stricthostkeychecking true\n", "forwardagent no\n", "globalknownhostsfile " + tunnel.KnownHosts + " "} {
		if !strings.Contains(string(settings), want) {
			t.Errorf("the settings of ssh lack %q (%v)", want, err)
		}
	}
}

func TestFilesThatALostConnectionHasDeletedAreUploadedAgain(t *testing.T) {
	tier.Long(t) // the session pauses before it connects again
	dir := t.TempDir()
	const standIns = "is_session() { :; }\nrun_staged() { echo {}; }\nrollback() { :; }\nsystemctl() { :; }\nid() { :; }\nsync() { :; }\n"
	local := strings.NewReplacer("/var/lib/holdfast-", dir+"/", "/etc/", dir+"/", "/run/holdfast-deploy", dir).Replace(script) + standIns
	if err := os.WriteFile(dir+"/machine.sh", []byte(local), 0o600); err != nil {
		t.Fatal(err)
	}
	// This ssh loses the connection before the first call of each step that needs the uploads.
	fakeSSH(t, "PATH="+quote(os.Getenv("PATH"))+"\ndir="+quote(dir)+`
case $* in *ControlMaster=yes*) rm -rf $dir/deploy && printf 'holdfast-deploy\nlocked\n' && exec cat >/dev/null ;; esac
read -r n
request=$(dd bs=1 count=$n 2>/dev/null | sed "2s|.*|. $dir/machine.sh|")
step=$(printf '%s\n' "$request" | sed -n 4p | grep -owE 'check|forecast|arm|install_files')
if [ -n "$step" ] && mkdir $dir/cut-$step 2>/dev/null; then exit 255; fi
eval "$request"`)
	cuts := 0
	s, err := ConnectThrough(t.Context(), "", "a", Tunnel{Site: "north", Member: "n1", Timeout: time.Minute, Lost: func(error) { cuts++ }})
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	file := dir + "/installed"
	c := &plan.Change{Member: &plan.Member{}, Machine: &plan.Machine{}, Files: plan.Files{file: plan.NewFile([]byte("new"), 0o600)}, Write: []string{file}}
	_, checkErr := s.Check(t.Context(), c)
	_, forecastErr := s.Forecast(t.Context(), c, "monitor")
	armErr := s.Arm(t.Context(), c, s.trial)
	_, armedWithout := os.Stat(dir + "/deploy") // the way back would then lack the program of a package
	err = errors.Join(checkErr, forecastErr, armErr, armedWithout, s.Install(t.Context(), c))
	if got, _ := os.ReadFile(file); err != nil || string(got) != "new" || cuts != 4 {
		t.Errorf("got %q after %d cuts: %v", got, cuts, err)
	}
}

// localSession runs the steps of machine.sh on this machine, with a directory in place of /var/lib.
func localSession(t *testing.T) (s *Session, dir string) {
	dir, path := t.TempDir(), os.Getenv("PATH")
	steps := filepath.Join(dir, "machine.sh")
	if err := os.WriteFile(steps, []byte(strings.ReplaceAll(script, "/var/lib/holdfast-", dir+"/")+"program() { :; }\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	fakeSSH(t, "PATH="+quote(path)+"\nread -r n\n"+`eval "$(dd bs=1 count=$n 2>/dev/null | sed '2s|.*|. `+steps+`|')"`)
	return &Session{connection: &connection{}}, dir
}

func TestEveryWrittenFileIsInTheUploadOrInTheBundle(t *testing.T) {
	member := &plan.Member{Files: plan.Files{plan.ConfigFile: plan.NewFile([]byte("configuration"), 0o640)}}
	release := &plan.Release{Files: plan.Files{plan.ProgramFile: plan.NewFile([]byte("program"), 0o755)}}
	for _, packaged := range []bool{false, true} {
		c := &plan.Change{Member: member, Release: release, Package: packaged, Delivery: plan.Delivered}
		c.Files = plan.Config{Store: "/store", RAMDiskMB: 64}.Units()
		maps.Copy(c.Files, member.Files)
		if !packaged {
			maps.Copy(c.Files, release.Files)
		}
		c.Write = slices.Collect(maps.Keys(c.Files))
		want := []string{"files" + plan.ConfigFile, "files" + plan.StorageFile, "files" + plan.UnitDirectory + "store.mount"}
		if got := slices.Sorted(maps.Keys(uploadsOf(c))); !slices.Equal(got, want) {
			t.Errorf("with a package: %v; got %v, want %v", packaged, got, want)
		}
	}
}

func TestAnUploadContinuesAndIsVerified(t *testing.T) {
	s, dir := localSession(t)
	content := make([]byte, 3*leastInFlight+1)
	_, _ = rand.NewChaCha8([32]byte{}).Read(content)
	b := new(plan.NewFile(content, 0))
	file := filepath.Join(dir, "bundle", b.Hash)
	has := func(content []byte, want int) {
		t.Helper()
		if err := os.WriteFile(file, content, 0o600); err != nil {
			t.Fatal(err)
		}
		if size, err := s.Received(t.Context(), b); size != want || err != nil {
			t.Fatalf("the machine has %d bytes (%v), want %d", size, err, want)
		}
	}
	if size, err := s.Received(t.Context(), b); size != 0 || err != nil {
		t.Fatalf("an empty machine has %d bytes (%v)", size, err)
	}

	has(content[:1000], 1000)
	var sizes []int
	err := s.Send(t.Context(), b, func(size int) { sizes = append(sizes, size) })
	if got, _ := os.ReadFile(file); err != nil || !bytes.Equal(got, content) || sizes[0] != 1000 || sizes[1] > 1000+leastInFlight {
		t.Fatalf("got %d bytes (%v) after the reports %v", len(got), err, sizes)
	}
	has(content, len(content))
	has(make([]byte, len(content)), 0)

	has(make([]byte, 1000), 1000) // as after a power cut
	err = s.Send(t.Context(), b, func(int) {})
	if _, kept := os.Stat(file); err == nil || !strings.Contains(err.Error(), "wrong checksum") || kept == nil {
		t.Errorf("a corrupt start: got %v, and the file is kept: %v", err, kept == nil)
	}

	has(content, len(content))
	_, err = s.Received(t.Context(), new(plan.NewFile([]byte("another release"), 0)))
	if _, kept := os.Stat(file); err != nil || kept == nil {
		t.Errorf("the bundle of another release is kept (%v)", err)
	}
}
