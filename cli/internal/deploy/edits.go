package deploy

import (
	"fmt"
	"path"
	"regexp"
	"slices"
	"strings"

	"github.com/aymanbagabas/go-udiff"

	"holdfast/cli/internal/deploy/plan"
)

// shownKinds are the extensions of the files whose differences are shown. Other files may be keys.
var shownKinds = []string{".toml", ".conf", ".service", ".timer"}

// The places in a configuration that may hold a password.
var (
	secretValue = regexp.MustCompile(`(?i)(\b\w*(?:password|hash|pass|token|key|secret)"?(?:[ \t]*[:=][ \t]*|[ \t]+"))(?:"(?:[^"\\\n]|\\.)*"|'[^'\n]*'|[^,}\n]+)`)
	urlUser     = regexp.MustCompile(`://[^/@\s]+@`)
)

// describeEdits shows how each edited file differs from the site's.
func describeEdits(edits []plan.Edit) string {
	var b strings.Builder
	for _, e := range edits {
		fmt.Fprintf(&b, "%s: %s was edited on the machine\n", e.Member, e.Path)
		if strings.HasPrefix(e.Path, plan.UnitDirectory) {
			b.WriteString("a unit cannot be fetched; move its changes into `systemctl edit holdfast`, and pass --overwrite\n")
		}
		if e.Found.Content == nil || !slices.Contains(shownKinds, path.Ext(e.Path)) {
			continue
		}
		difference := udiff.Unified("the site's", "on "+e.Member.Name, string(e.Wanted.Content), string(e.Found.Content))
		difference = secretValue.ReplaceAllString(difference, "$1(hidden)")
		b.WriteString(urlUser.ReplaceAllString(difference, "://(hidden)@"))
	}
	return b.String()
}
