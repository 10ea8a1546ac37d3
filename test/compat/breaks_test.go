package compat

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

const root = "../.."

// The baselines, in testdata.
const (
	apiFile     = "api.txt"
	surfaceFile = "surface.txt"
)

// intendedBreaks is the one list of what this release breaks on purpose. A new release begins with an empty list.
var intendedBreaks = []intendedBreak{
	{apiFile, `node\.CheckWithoutStore `, "`node.CheckWithoutStore` is gone, because no setting waits for a finalization any more; drop it from `config.Load`."},
	{apiFile, `findings\.Loss\.(Inherited|ReadOn) `, "The losses in `node.Status` lack the fields `Inherited` and `ReadOn`, which were always false; drop them."},
	{apiFile, `config\.MQTT\.StrictCertificates `, "A Go program must drop `config.MQTT.StrictCertificates`."},
	{apiFile, `config\.MQTT\.CopyPerIdentifier `, "A Go program must drop `config.MQTT.CopyPerIdentifier`."},
}

// intendedBreak names lines of a baseline that are no longer true.
type intendedBreak struct {
	file      string
	lines     string // a regular expression for the beginning of each line
	changelog string // the sentence that gives users the upgrade step
}

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

// readBaseline leaves out comments and empty lines.
func readBaseline(file string) []string {
	lines := strings.Split(string(must(os.ReadFile(filepath.Join("testdata", file)))), "\n")
	return slices.DeleteFunc(lines, func(line string) bool { return line == "" || line[0] == '#' })
}

// findFaults checks the lines of a baseline in order. It returns each break that is not listed, and each listed one that
// has not happened.
func findFaults(file string, lines []string, intended []intendedBreak, check func(line string) error) (faults []string) {
	happened := map[int]bool{}
	for _, line := range lines {
		err := check(line)
		if err == nil {
			continue
		}
		listed := slices.IndexFunc(intended, func(b intendedBreak) bool {
			return b.file == file && regexp.MustCompile("^(?:"+b.lines+")").MatchString(line)
		})
		happened[listed] = true
		if listed < 0 {
			faults = append(faults, fmt.Sprintf("%s\n%v\nThis was released. Keep it, or list it in intendedBreaks if users gain.", line, err))
		}
	}
	for i, b := range intended {
		if b.file == file && !happened[i] {
			faults = append(faults, fmt.Sprintf("%s breaks no line of %s; remove it from intendedBreaks", b.lines, file))
		}
	}
	return faults
}

func TestUnlistedAndStaleBreaksAreFaults(t *testing.T) {
	intended := []intendedBreak{{apiFile, "gone a", ""}, {apiFile, "kept", ""}, {surfaceFile, "gone b", ""}}
	faults := findFaults(apiFile, []string{"kept", "gone a", "gone b"}, intended, func(line string) error {
		if line == "kept" {
			return nil
		}
		return errors.New("missing")
	})
	if !slices.EqualFunc(faults, []string{"gone b\nmissing", "kept breaks no line"}, strings.HasPrefix) {
		t.Errorf("the faults are %q", faults)
	}
}

func TestEachBreakIsInTheChangelog(t *testing.T) {
	newest := strings.Split(string(must(os.ReadFile(filepath.Join(root, "CHANGELOG.md")))), "\n## ")[1]
	for _, b := range intendedBreaks {
		if !strings.HasSuffix(b.changelog, ".") || !strings.Contains(strings.Join(strings.Fields(newest), " "), b.changelog) {
			t.Errorf("%s: the newest release in the changelog lacks the sentence %q", b.lines, b.changelog)
		}
	}
}
