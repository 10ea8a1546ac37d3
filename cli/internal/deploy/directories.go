package deploy

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"holdfast/cli/internal/site"
	"holdfast/internal/host/printable"
	"holdfast/internal/host/sitepath"
)

// openDirectories opens the directories of several sites. The error names every path that is no valid site.
func openDirectories(paths []string) (directories []*directory, err error) {
	var problems []error
	for _, path := range withoutSharedFiles(paths) {
		d, err := openNamedDirectory(path)
		if err != nil {
			problems = append(problems, err)
			continue
		}
		directories = append(directories, d)
	}
	return directories, errors.Join(problems...)
}

// withoutSharedFiles skips a file beside a site's directory, because a pattern such as sites/* also matches the files
// that the sites share.
func withoutSharedFiles(paths []string) (rest []string) {
	for _, path := range paths {
		path = filepath.Clean(path)
		isNeighbour := func(other string) bool {
			return filepath.Dir(filepath.Clean(other)) == filepath.Dir(path) && !sitepath.IsFile(other)
		}
		if !sitepath.IsFile(path) || !slices.ContainsFunc(paths, isNeighbour) {
			rest = append(rest, path)
		}
	}
	return rest
}

var errNoSite = errors.New("is not the directory of a site; leave it out")

// openNamedDirectory is openDirectory with errors that name the directory.
func openNamedDirectory(path string) (*directory, error) {
	noSite := fmt.Errorf("%s %w", path, errNoSite)
	if info, err := os.Stat(path); err == nil && !info.IsDir() {
		return nil, noSite
	}
	d, err := openDirectory(path)
	switch {
	case errors.Is(err, site.ErrNoSite):
		return nil, noSite
	case err != nil && !strings.Contains(err.Error(), path+string(filepath.Separator)):
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	return d, err
}

// checkDistinct returns an error for each directory that has one of its marks in common with an earlier directory.
func checkDistinct(directories []*directory, marksOf func(*directory) []string) (problems []error) {
	owners := map[string]*directory{}
	for _, d := range directories {
		for _, mark := range marksOf(d) {
			if other := owners[mark]; other != nil {
				problems = append(problems, fmt.Errorf("%s and %s are the same site: both have %s; name only one of them", other.site.Dir, d.site.Dir, mark))
				break
			}
			owners[mark] = d
		}
	}
	return problems
}

func namesAtHub(d *directory) []string {
	if d.reportsAs == "" {
		return nil
	}
	return []string{"the name " + d.reportsAs + " at the hub"}
}

func sshAddresses(d *directory) (marks []string) {
	for _, member := range d.members {
		marks = append(marks, "the machine "+member.Destination)
	}
	return marks
}

// oneLine joins the lines of an error.
func oneLine(text string) string {
	text = strings.NewReplacer(":\n", ": ", "\n", "; ").Replace(strings.TrimSpace(text))
	return printable.Text(strings.Join(strings.Fields(text), " "))
}
