package deploy

import (
	"errors"
	"slices"
	"strings"
	"sync"
	"time"

	"holdfast/cli/internal/deploy/plan"
	"holdfast/internal/host/printable"
	"holdfast/internal/host/sitepath"
	"holdfast/internal/sites/fleet"
)

// rereadInterval is how long a Comparer uses the directories as it has read them.
const rereadInterval = 10 * time.Second

// Comparer tells from the reports of sites which of them are behind their directories. It connects to no machine, and
// changes no file. It is safe for concurrent use.
type Comparer struct {
	version string
	paths   []string

	mu sync.Mutex
	// directories has the last good read of each path, or nil.
	directories []*directory
	unreadable  []error // of each directory, at the last read
	readAt      time.Time
}

// NewComparer reads the directories. A path that is missing or no site is an error. A site's directory that is
// unreadable shows in each view instead. Version is that of this program.
func NewComparer(paths []string, version string) (*Comparer, error) {
	paths = withoutSharedFiles(paths)
	c := &Comparer{version: version, paths: paths, directories: make([]*directory, len(paths)), unreadable: make([]error, len(paths))}
	c.reread()
	var readable []*directory
	var problems []error
	for i, err := range c.unreadable {
		switch {
		case err == nil:
			readable = append(readable, c.directories[i])
		case errors.Is(err, errNoSite) || !sitepath.Exists(paths[i]):
			problems = append(problems, err)
		}
	}
	if err := errors.Join(append(problems, checkDistinct(readable, namesAtHub)...)...); err != nil {
		return nil, err
	}
	return c, nil
}

// Compare adds the comparisons to a view.
func (c *Comparer) Compare(view *fleet.View) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if time.Since(c.readAt) >= rereadInterval {
		c.reread()
	}
	for i, d := range c.directories {
		if d == nil { // the name of its site is unknown
			view.UnreadableDirectories = append(view.UnreadableDirectories, oneLine(c.unreadable[i].Error()))
			continue
		}
		j := slices.IndexFunc(view.Sites, func(s fleet.Site) bool { return s.Name == d.reportsAs })
		if j < 0 {
			view.UnlistedDirectories = append(view.UnlistedDirectories, d.site.Dir)
			continue
		}
		site := &view.Sites[j]
		site.Directory = &fleet.Comparison{Path: d.site.Dir, Differences: []fleet.Difference{}}
		if err := c.unreadable[i]; err != nil {
			site.Directory.Add(fleet.CannotTell, "%s", oneLine(err.Error()))
		} else {
			d.compare(site)
		}
		if k := slices.IndexFunc(site.Versions, func(version string) bool { return plan.IsOlder(version, c.version) }); k >= 0 {
			site.Directory.Add(fleet.OlderRelease, "it runs holdfast %s, and this program is %s", site.Versions[k], c.version)
		}
	}
}

func (c *Comparer) reread() {
	for i, path := range c.paths {
		d, err := openNamedDirectory(path)
		c.unreadable[i] = err
		if err == nil {
			c.directories[i] = d
		}
	}
	c.readAt = time.Now()
}

// compare judges each member by itself, because a member that was unreachable may rightly stay at an earlier deployment.
func (d *directory) compare(site *fleet.Site) {
	var unknown, earlier, edited, unrecorded []string
	for _, member := range d.members {
		reported, latest := site.Deployments[member.Name], d.history.Latest(member.Name)
		// The directory's record has the hashes of one deployment. It does not travel with git.
		recorded := len(member.Last.Files) > 0 && (member.Last.ID() == reported || (reported == "" && member.Last.ID() == latest))
		edits := member.Edits()
		switch {
		case member.Leaving:
		case recorded && len(edits) == 0: // also if a later deployment was taken back, and its edits were undone
		case reported != "" && !recorded && !d.history.Has(reported, member.Name):
			unknown = append(unknown, reported)
		case reported != "" && reported != latest && latest != "":
			earlier = append(earlier, latest)
		case recorded:
			edited = append(edited, edits...)
		default:
			unrecorded = append(unrecorded, member.Name)
		}
	}
	add := func(kind fleet.DifferenceKind, format string, words []string) {
		if len(words) > 0 {
			site.Directory.Add(kind, format, printable.Text(strings.Join(slices.Compact(slices.Sorted(slices.Values(words))), ", ")))
		}
	}
	add(fleet.UnknownDeployment, "the site has the deployment %s, which this directory does not know; get the newer directory, or run `holdfast deploy --fetch`", unknown)
	add(fleet.LaterDeployment, "the directory has the later deployment %s", earlier)
	add(fleet.EditedFiles, "edited since the last deployment: %s", edited)
	add(fleet.CannotTell, "this copy has no record of the files on %s, so it cannot tell edits until you run `holdfast deploy`", unrecorded)
}
