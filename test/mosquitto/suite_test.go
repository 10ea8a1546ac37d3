package mosquitto

import (
	"bufio"
	"bytes"
	"context"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"holdfast/test/servers"
	"holdfast/test/servers/inprocess"
	"holdfast/test/tier"
)

func TestMain(m *testing.M) { os.Exit(servers.RunTests(m)) }

const tools = "../../.tools/mosquitto/"

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// startNode starts a node with an empty store, which serves MQTT at the address.
func startNode(t *testing.T, address string) *inprocess.Node {
	return inprocess.Start(t, servers.Cluster{Include: fmt.Sprintf("mqtt { listen: %q }", address)})
}

func TestMosquittosOwnTestsPass(t *testing.T) {
	tier.Long(t)
	python := tier.Program(t, "python3")
	directory, err := filepath.Abs(tools + "test/broker")
	must(t, err)
	scripts, err := filepath.Glob(filepath.Join(directory, "[0-9][0-9]-*.py"))
	must(t, err)
	if len(scripts) == 0 {
		tier.Missing(t, "the source of Mosquitto")
	}
	for _, pattern := range exclusions(t) {
		isExcluded := func(script string) bool {
			matches, err := filepath.Match(pattern+".py", filepath.Base(script))
			must(t, err)
			return matches
		}
		before := len(scripts)
		scripts = slices.DeleteFunc(scripts, isExcluded)
		if len(scripts) == before {
			t.Errorf("%s excludes no test; remove it from testdata/excluded.txt", pattern)
		}
	}

	certificates := renewCertificates(t)
	// The scripts mostly sleep, so more of them run at once than -parallel allows.
	slots := make(chan struct{}, 10)
	var all sync.WaitGroup
	for _, script := range scripts {
		slots <- struct{}{}
		all.Go(func() {
			defer func() { <-slots }()
			t.Run(strings.TrimSuffix(filepath.Base(script), ".py"), func(t *testing.T) { runScript(t, python, script, certificates) })
		})
	}
	all.Wait()
}

func exclusions(t *testing.T) (patterns []string) {
	list, err := os.ReadFile("testdata/excluded.txt")
	must(t, err)
	for _, paragraph := range strings.Split(string(list), "\n\n")[1:] {
		names, _, hasReason := strings.Cut(paragraph, "\n\t")
		if !hasReason {
			t.Fatalf("testdata/excluded.txt has no reason for %s", names)
		}
		patterns = append(patterns, strings.Fields(names)...)
	}
	return patterns
}

// runScript runs one test of Mosquitto, and starts and stops nodes for it; see testdata/sitecustomize.py.
func runScript(t *testing.T, python, script, certificates string) {
	address := servers.Address(t)
	_, port, _ := net.SplitHostPort(address)
	adapter, err := filepath.Abs("testdata")
	must(t, err)
	requests, theirRequests, err := os.Pipe()
	must(t, err)
	defer requests.Close()
	theirConfirmations, confirmations, err := os.Pipe()
	must(t, err)
	defer confirmations.Close()

	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	var output bytes.Buffer
	command := exec.CommandContext(ctx, python, script, port)
	command.Dir = workingDirectory(t, filepath.Dir(script), certificates)
	command.Env = append(os.Environ(), "HOLDFAST_MQTT="+address+" "+servers.Address(t),
		"PYTHONPYCACHEPREFIX="+bytecode(), "PYTHONDONTWRITEBYTECODE=",
		"PYTHONPATH="+adapter+":"+filepath.Dir(filepath.Dir(script)))
	command.ExtraFiles = []*os.File{theirRequests, theirConfirmations}
	command.Stdout = &output
	command.Stderr = &output
	must(t, command.Start())
	theirRequests.Close()
	theirConfirmations.Close()

	var node *inprocess.Node
	for lines := bufio.NewScanner(requests); lines.Scan(); fmt.Fprintln(confirmations) {
		switch request := lines.Text(); {
		case request == "stop":
			node.Kill() // Mosquitto gets a signal to save its state, but Holdfast must not need one
		case request == "reload":
			must(t, node.Reload())
		case request == "resume" && node != nil:
			node.Start()
			node.AwaitServing()
		case request == "include":
			table := fmt.Sprintf("[mqtt]\ninclude = %q\n", filepath.Join(command.Dir, "included.conf"))
			node = inprocess.Start(t, servers.Cluster{Tables: table})
		default:
			node = startNode(t, address)
		}
	}
	if err := command.Wait(); err != nil || node == nil {
		t.Errorf("the script has ended with the error %v; it has started a node: %t\n%s", err, node != nil, &output)
	}
}

// bytecode returns the directory in which all scripts share the modules that Python has compiled.
var bytecode = sync.OnceValue(servers.Shared.TempDir)

// workingDirectory returns a directory for the files that a script writes. Scripts expect their helpers and passwords
// there, and the certificates beside it.
func workingDirectory(t *testing.T, scripts, certificates string) string {
	directory := t.TempDir()
	must(t, os.Symlink(certificates, filepath.Join(directory, "../ssl")))
	passwords, err := filepath.Glob(filepath.Join(scripts, "*.pwfile"))
	must(t, err)
	helpers, err := filepath.Glob(filepath.Join(scripts, "*-helper.py"))
	must(t, err)
	for _, helper := range append(helpers, passwords...) {
		must(t, os.Symlink(helper, filepath.Join(directory, filepath.Base(helper))))
	}
	return directory
}

// renewCertificates runs Mosquitto's script in a copy of its directory, because the certificates there have expired.
func renewCertificates(t *testing.T) (directory string) {
	tier.Program(t, "openssl")
	directory = t.TempDir()
	must(t, os.CopyFS(directory, os.DirFS(tools+"test/ssl")))
	script, err := os.ReadFile(filepath.Join(directory, "gen.sh"))
	must(t, err)
	newKeys := regexp.MustCompile(`(?m)^openssl genrsa .*| \*\.key`) // they would take seconds
	command := exec.Command("sh", "-ec", string(newKeys.ReplaceAll(script, nil)))
	command.Dir = directory
	if output, err := command.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, output)
	}
	return directory
}
