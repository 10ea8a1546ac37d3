package clients

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"holdfast/test/servers"
)

// recipe returns the one code block of a page in docs/operate that has a text.
func recipe(t *testing.T, page, text string) string {
	t.Helper()
	found := codeBlocks(t, "../operate/"+page, text)
	if len(found) != 1 {
		t.Fatalf("%s has %d code blocks with %q, want 1", page, len(found), text)
	}
	return found[0]
}

// newSite returns a site that one test has for itself. Its directory is empty.
func newSite(t *testing.T) *site { return &site{Cluster: servers.Cluster{Folder: t.TempDir()}} }

// shell returns the command line that runs a script in the site's directory, with holdfast in PATH.
func (s *site) shell(script string) []string {
	return []string{"sh", "-ec", `PATH=$1:$PATH; cd "$2"; ` + script, "sh", filepath.Dir(holdfast()), s.Folder}
}

// run runs a script in the site's directory, and returns its output.
func (s *site) run(t *testing.T, script string) string {
	t.Helper()
	return start(t, nil, s.shell(script)...).succeeds()
}

// replaceIn edits a file of the site.
func (s *site) replaceIn(t *testing.T, name, old, replacement string) {
	t.Helper()
	text := read(t, s.path(name))
	if !strings.Contains(text, old) {
		t.Fatalf("%s lacks %q", name, old)
	}
	must(t, os.WriteFile(s.path(name), []byte(strings.Replace(text, old, replacement, 1)), 0o600))
}

// startAt runs a command line until the end of the test. A failed test shows the log.
func (s *site) startAt(t *testing.T, place *servers.Place, log string, words ...string) *servers.Process {
	t.Helper()
	process, err := place.Start(s.Folder, s.path(log), words...)
	must(t, err)
	t.Cleanup(func() {
		process.Kill()
		if t.Failed() {
			lines := strings.Split(read(t, s.path(log)), "\n")
			t.Logf("end of %s:\n%s", log, strings.Join(lines[max(len(lines)-20, 0):], "\n"))
		}
	})
	return process
}
