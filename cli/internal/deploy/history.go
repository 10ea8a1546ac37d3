package deploy

import (
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"time"

	"holdfast/cli/internal/deploy/plan"
	"holdfast/cli/internal/site"
	"holdfast/internal/host/atomicfile"
)

// historyTitle begins the history. The file travels with the directory, also in git, so it has no hash.
const historyTitle = "# The deployments that this directory knows. holdfast deploy adds the lines; commit them with the other files.\n"

var deploymentID = regexp.MustCompile(`^[0-9]{4}-[0-9-]+T[0-9:]+Z-[A-Z2-7]+$`)

// newID begins with the time only for the operator. No decision depends on a clock.
func newID() string { return time.Now().UTC().Format(time.RFC3339) + "-" + rand.Text()[:10] }

// readHistory reads lines of an ID and the names of members.
func readHistory(dir string) (history plan.History, err error) {
	path := filepath.Join(dir, site.HistoryFile)
	text, err := os.ReadFile(path)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	for i, line := range strings.Split(string(text), "\n") {
		words := strings.Fields(line)
		switch {
		case len(words) == 0 || strings.HasPrefix(words[0], "#"):
		case deploymentID.MatchString(words[0]):
			history = append(history, plan.Deployment{ID: words[0], Members: words[1:]})
		default:
			return nil, fmt.Errorf("%s:%d: this line names no deployment; delete it, and after a merge keep the lines of both sides", path, i+1)
		}
	}
	return history, nil
}

func appendHistory(dir string, entries ...plan.Deployment) error {
	if len(entries) == 0 {
		return nil
	}
	path := filepath.Join(dir, site.HistoryFile)
	text, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) { // the title asks for a commit, and release 0.5 wrote no .gitignore
		text, err = []byte(historyTitle), site.Ignore(dir)
	}
	if err != nil {
		return err
	}
	lines := []string{strings.TrimSpace(string(text))}
	for _, d := range entries {
		lines = append(lines, strings.TrimSpace(d.ID+" "+strings.Join(d.Members, " ")))
	}
	return atomicfile.Write(path, []byte(strings.Join(lines, "\n")+"\n"), 0o644)
}

// markingFiles are different at any two sites.
var markingFiles = []string{site.SecretFile, site.AuthorityFile, site.CertFile, site.KeyFile}

// marksOfDirectory needs no valid configuration.
func marksOfDirectory(dir string, history plan.History) plan.Marks {
	marks := plan.Marks{Deployments: history.IDs()}
	places := []string{dir}
	entries, _ := os.ReadDir(dir) // a lost directory has no marks
	for _, entry := range entries {
		places = append(places, filepath.Join(dir, entry.Name()))
	}
	for _, place := range places {
		for _, name := range markingFiles {
			if hash := hashOf(filepath.Join(place, name)); hash != "" {
				marks.Keys = append(marks.Keys, hash)
			}
		}
	}
	return marks
}

func marksOfMachine(m *plan.Machine) plan.Marks {
	marks := plan.Marks{Deployments: m.Record.Lineage}
	for _, name := range markingFiles {
		if found, ok := m.Files[plan.ConfigDirectory+name]; ok {
			marks.Keys = append(marks.Keys, found.Hash)
		}
	}
	return marks
}

// hashOf returns "" for a file that cannot be read.
func hashOf(path string) string {
	content, err := os.ReadFile(path)
	if err != nil {
		return ""
	}
	return plan.NewFile(content, 0).Hash
}
