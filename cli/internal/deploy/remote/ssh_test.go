package remote

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"holdfast/test/tier"
)

// fakeSSH makes ssh a script. It returns the file in which the script leaves its arguments.
func fakeSSH(t *testing.T, body string) string {
	dir := t.TempDir()
	text := "#!/bin/sh\nprintf '%s\\n' \"$@\" >\"$0.arguments\"\n" + body
	if err := os.WriteFile(filepath.Join(dir, "ssh"), []byte(text), 0o755); err != nil {
		t.Fatal(err)
	}
	t.Setenv("PATH", dir)
	return filepath.Join(dir, "ssh.arguments")
}

func TestANameNeverBecomesAnOptionOfSSH(t *testing.T) {
	arguments := fakeSSH(t, "echo 'Connection refused' >&2; exit 255")
	for _, c := range [][2]string{{"", "-v"}, {"", ""}, {"", "a b"}, {"", "a;b"}, {"", "root@a"}, {"-v", "a"}, {"$x", "a"}} {
		_, err := Connect(t.Context(), c[0], c[1])
		if _, ran := os.Stat(arguments); err == nil || ran == nil {
			t.Fatalf("account %q at host %q was passed to ssh: %v", c[0], c[1], err)
		}
	}
	_, err := Connect(t.Context(), "pi", "fe80::1%eth0")
	if unreachable, ok := errors.AsType[*UnreachableError](err); !ok || unreachable.Reason != "Connection refused" {
		t.Errorf("got %v, want the reason that ssh gives", err)
	}
	if got, _ := os.ReadFile(arguments); !strings.HasSuffix(string(got), "-l\npi\n--\nfe80::1%eth0\n"+bootstrap+"\n") {
		t.Errorf("the arguments of ssh:\n%s", got)
	}
}

func TestAMemberHasAnSSHAddressOfItsOwn(t *testing.T) {
	for address, want := range map[string]string{
		"ssh://pi@gateway:2201": "-p 2201 -l pi -- gateway",
		"ssh://[fd00::1]:22":    "-p 22 -l ops -- fd00::1",
		"ssh://pi@[fd00::1]":    "-l pi -- fd00::1",
	} {
		arguments, err := destinationOf("ops", address)
		if got := strings.Join(arguments, " "); got != want {
			t.Errorf("%s: got %q (%v), want %q", address, got, err, want)
		}
	}
}

func TestAnAccountWithoutSudoIsNoUnreachableMachine(t *testing.T) {
	fakeSSH(t, "echo 'Welcome!'; echo 'sudo: a password is required' >&2; exit 1")
	_, err := Connect(t.Context(), "", "a")
	if _, unreachable := errors.AsType[*UnreachableError](err); unreachable || err == nil || !strings.Contains(err.Error(), "a password is required; log in as root") {
		t.Errorf("got %v", err)
	}
}

func TestAStepWithoutItsConnectionSaysSoInPlainWords(t *testing.T) {
	tier.Long(t)
	tier.Program(t, "ssh")
	s := &Session{options: []string{"-F", "none"}, destination: []string{"--", "127.0.0.1"}}
	_, err := s.call(t.Context(), &connection{socket: filepath.Join(t.TempDir(), "gone")}, nil, nil)
	if !isUnreachable(err) || err.Error() != "the connection has ended" {
		t.Errorf("got %v", err)
	}
}

func TestPathsStayText(t *testing.T) {
	dir := t.TempDir()
	var paths []string
	for _, name := range []string{"it's", `a "b" \c`, "$HOME `true` $(true)", "*", "two\nlines", "a,b", "-n", "ü"} {
		paths = append(paths, filepath.Join(dir, name))
		if err := os.WriteFile(filepath.Join(dir, name), nil, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	_, text, _ := strings.Cut(string(request("describe", append(paths, dir+"/absent")...)), "\n")
	shell := exec.Command("sh")
	shell.Stdin = strings.NewReader(text)
	output, err := shell.CombinedOutput()
	if err != nil {
		t.Fatalf("%v\n%s", err, output)
	}
	files, err := describedFiles(string(output))
	if err != nil || len(files) != len(paths) {
		t.Fatalf("%v; described: %v", err, files)
	}
	for _, path := range paths {
		if !strings.HasPrefix(files[path].Hash, "e3b0c442") { // of nothing
			t.Errorf("%q: %+v", path, files[path])
		}
	}
}
