package fleet

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
)

// Comparison says how a site stands to its directory on the operator's workstation. It does not affect the site's health.
type Comparison struct {
	Path string `json:"path"`
	// Behind is true if the directory or this program has something that the site lacks.
	Behind      bool         `json:"behind"`
	Differences []Difference `json:"differences"`
}

// Difference is one finding of a comparison.
type Difference struct {
	Kind DifferenceKind `json:"kind"`
	Text string         `json:"text"`
}

// DifferenceKind sorts the differences. The first three mean that the site is behind.
type DifferenceKind string

const (
	LaterDeployment   DifferenceKind = "later_deployment"   // the directory has one
	EditedFiles       DifferenceKind = "edited_files"       // in the directory, since its last deployment
	OlderRelease      DifferenceKind = "older_release"      // than this program
	UnknownDeployment DifferenceKind = "unknown_deployment" // the directory is outdated
	CannotTell        DifferenceKind = "cannot_tell"
)

// Add adds a difference.
func (c *Comparison) Add(kind DifferenceKind, format string, args ...any) {
	c.Differences = append(c.Differences, Difference{kind, fmt.Sprintf(format, args...)})
	c.Behind = c.Behind || kind.isBehind()
}

func (k DifferenceKind) isBehind() bool {
	return k == LaterDeployment || k == EditedFiles || k == OlderRelease
}

// summarizeComparisons returns "" unless the view was compared with directories.
func (v *View) summarizeComparisons() string {
	compared, behind := 0, 0
	for i := range v.Sites {
		if c := v.Sites[i].Directory; c != nil {
			compared++
			if c.Behind {
				behind++
			}
		}
	}
	if compared+len(v.UnlistedDirectories)+len(v.UnreadableDirectories) == 0 {
		return ""
	}
	text := fmt.Sprintf("behind their directories: %d of %d\n", behind, compared)
	for _, problem := range v.UnreadableDirectories {
		text += "unreadable directory: " + problem + "\n"
	}
	if len(v.UnlistedDirectories) > 0 {
		text += "directories whose sites do not report here: " + strings.Join(v.UnlistedDirectories, ", ") + "\n"
	}
	return text
}

func (s *Site) deploymentIDs() []string {
	return slices.Compact(slices.Sorted(maps.Values(s.Deployments)))
}

func (s *Site) deploymentCell() string {
	ids := s.deploymentIDs()
	if len(ids) > 1 {
		return "several"
	}
	return cmp.Or(strings.Join(ids, ""), "-")
}

// describeDeployments returns the lines below a site's row.
func (s *Site) describeDeployments() string {
	var b strings.Builder
	if len(s.deploymentIDs()) > 1 {
		for _, member := range slices.Sorted(maps.Keys(s.Deployments)) {
			fmt.Fprintf(&b, "  deployment of %s: %s\n", member, s.Deployments[member])
		}
	}
	if s.Directory == nil {
		return b.String()
	}
	for _, d := range s.Directory.Differences {
		label := "directory"
		if d.Kind.isBehind() {
			label = "behind"
		}
		fmt.Fprintf(&b, "  %s: %s\n", label, d.Text)
	}
	return b.String()
}
