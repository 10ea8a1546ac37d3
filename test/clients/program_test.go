package clients

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"holdfast/test/servers"
	"holdfast/test/tier"
	"holdfast/test/wait"
)

const root = "../../"

// programTimeout is for a program that hangs. The longest script takes about a minute on an idle machine.
const programTimeout = 10 * time.Minute

// program is a client that was started.
type program struct {
	t       *testing.T
	command *exec.Cmd
	output  servers.Log
	ended   chan struct{}
	err     error // of its end
}

// starter starts a client with a login.
type starter func(*testing.T, login) *program

// start runs a command with further variables. It and its children end with the test at the latest.
func start(t *testing.T, variables []string, words ...string) *program {
	t.Helper()
	// A browser puts sockets there, whose paths must be shorter than those of t.TempDir.
	temporary, err := os.MkdirTemp("", "client-")
	must(t, err)
	t.Cleanup(func() { must(t, os.RemoveAll(temporary)) })
	ctx, cancel := context.WithTimeout(t.Context(), programTimeout)
	t.Cleanup(cancel)
	p := &program{t: t, command: exec.CommandContext(ctx, words[0], words[1:]...), ended: make(chan struct{})}
	p.command.Env = append(os.Environ(), "TMPDIR="+temporary, "NO_COLOR=1", "no_proxy=*")
	p.command.Env = append(p.command.Env, variables...)
	p.command.Stdout, p.command.Stderr = &p.output, &p.output
	p.command.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	// A browser has a process group of its own. Its driver closes it on SIGINT.
	p.command.Cancel = func() error { return syscall.Kill(-p.command.Process.Pid, syscall.SIGINT) }
	p.command.WaitDelay = 30 * time.Second
	must(t, p.command.Start())
	go func() {
		p.err = p.command.Wait()
		close(p.ended)
	}()
	t.Cleanup(func() { <-p.ended })
	return p
}

// command returns a starter that passes the login in variables.
func command(words ...string) starter {
	return func(t *testing.T, l login) *program { return start(t, l.variables(), words...) }
}

// succeeds waits for the program's end, and returns its output.
func (p *program) succeeds() string {
	p.t.Helper()
	<-p.ended
	if p.err != nil {
		p.t.Fatalf("%s: %v\n%s", p.command.Path, p.err, &p.output)
	}
	return p.output.String()
}

// fails waits for the program's end with an error, and for a pattern in its output.
func (p *program) fails(pattern string) {
	p.t.Helper()
	<-p.ended
	if p.err == nil || !regexp.MustCompile(pattern).MatchString(p.output.String()) {
		p.t.Fatalf("%s must fail with %q, but ends with %v and prints\n%s", p.command.Path, pattern, p.err, &p.output)
	}
}

// await waits for a state that the running program brings about.
func (p *program) await(what string, probe func() error) {
	p.t.Helper()
	wait.For(p.t, servers.Timeout, what, func() error {
		select {
		case <-p.ended:
			p.t.Fatalf("%s ends with %v before %s, and prints\n%s", p.command.Path, p.err, what, &p.output)
		default:
		}
		return probe()
	})
}

func read(owner servers.Owner, path string) string {
	owner.Helper()
	content, err := os.ReadFile(path)
	must(owner, err)
	return string(content)
}

// codeBlocks returns the code blocks of a page in docs/develop that have a text.
func codeBlocks(owner servers.Owner, page, text string) (found []string) {
	for _, block := range regexp.MustCompile("(?s)```[a-z]*\n(.*?)```").FindAllStringSubmatch(read(owner, root+"docs/develop/"+page), -1) {
		if strings.Contains(block[1], text) {
			found = append(found, block[1])
		}
	}
	return found
}

// sample returns the code block of the pages for applications and MQTT that has a text.
func sample(owner servers.Owner, text string) string {
	found := append(codeBlocks(owner, "applications.md", text), codeBlocks(owner, "mqtt.md", text)...)
	if len(found) != 1 {
		owner.Fatalf("applications.md and mqtt.md have %d code blocks with %q, want 1", len(found), text)
	}
	return found[0]
}

// npmProject returns a copy of a directory, with the modules that `make tools` has installed for it in .tools.
func npmProject(t *testing.T, source, installed string) string {
	modules, err := filepath.Abs(root + ".tools/" + installed + "/node_modules")
	must(t, err)
	_, err = os.Stat(modules)
	if err != nil {
		tier.Missing(t, modules)
	}
	directory := t.TempDir()
	must(t, os.CopyFS(directory, os.DirFS(source)))
	must(t, os.Symlink(modules, filepath.Join(directory, "node_modules")))
	return directory
}
