package cli

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"holdfast/test/servers/inprocess"
	"holdfast/test/tier"
)

// siteBehindSSH enters the directory of a site with three members. For each of them, ssh runs a script there.
func siteBehindSSH(t *testing.T, scripts ...string) {
	t.Chdir(t.TempDir())
	expect(t, "init --secure n1=10.0.0.1 n2=10.0.0.2 n3=10.0.0.3", 0)
	ssh, programs := "#!/bin/sh\necho holdfast-deploy\ncase \"$*\" in\n", t.TempDir()
	for i, script := range scripts {
		ssh += fmt.Sprintf("*10.0.0.%d*) %s ;;\n", i+1, script)
	}
	if err := os.WriteFile(filepath.Join(programs, "ssh"), []byte(ssh+"esac\n"), 0o700); err != nil {
		t.Fatal(err)
	}
	t.Setenv("PATH", programs+":"+os.Getenv("PATH"))
}

func TestStatusWaitsForAnEarlierMemberUnlessItIsKnownToBeDown(t *testing.T) {
	const (
		dead = "exec sleep 100000"
		// n3 responds first. The others go on once its ssh has been waited for.
		afterN3 = "until [ -s pid ] && ! kill -0 $(cat pid) 2>/dev/null; do sleep 0.01; done; "
	)
	view := func(member string, states ...string) string {
		text := "the view of " + member + "\nmembers:\n"
		for i, state := range states {
			text += fmt.Sprintf("  n%d           %-10s store unknown\n", i+1, state)
		}
		return "echo '" + text + "'"
	}
	for name, c := range map[string]struct {
		n1, n2 string
		atN3   []string
		want   string
	}{
		"n1 is slow":            {afterN3 + view("n1"), dead, []string{"voter", "voter", "voter"}, "n1"},
		"n1 is dead":            {dead, afterN3 + view("n2"), []string{"gone", "voter", "voter"}, "n2"},
		"n1 was never heard of": {dead, afterN3 + view("n2"), []string{"unknown", "voter", "voter"}, "n2"},
		"n3 is cut off":         {afterN3 + view("n1"), dead, []string{"gone", "gone", "voter"}, "n1"},
		"ssh fails at n1":       {afterN3 + "exit 255", dead, []string{"voter", "gone", "voter"}, "n3"},
	} {
		t.Run(name, func(t *testing.T) {
			siteBehindSSH(t, c.n1, c.n2, view("n3", c.atN3...)+"; echo $$ >pid")
			expect(t, "status", 0, "the view of "+c.want)
		})
	}
}

func TestBothFormsOfAStatusNameTheDisconnectedMembers(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	s := newSecureSite(t, 3)
	await := func(want string) {
		t.Helper()
		for _, asJSON := range []bool{false, true} {
			status := outputOf(fmt.Sprint("status -c ", s.config(3), " --json=", asJSON))
			awaitText(t, func() string {
				return "[" + strings.Join(memberSearch{asJSON: asJSON}.disconnectedIn([]byte(status())), " ") + "]"
			}, want)
		}
	}
	inprocess.StartFile(t, s.config(3))
	await("[n1 n2]")
	n1 := inprocess.StartFile(t, s.config(1))
	inprocess.StartFile(t, s.config(2))
	await("[]")
	n1.Shutdown()
	await("[n1]")
}

func TestAMistakeInTheSitesFileDoesNotSendACommandToAnotherNode(t *testing.T) {
	siteBehindSSH(t)
	if err := os.WriteFile("site.toml", []byte("oops = = 1\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	expect(t, "losses", 1, "site.toml", "name a node with --monitor")
}
