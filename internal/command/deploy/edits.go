package deploy

import (
	"fmt"
	"io"
	"maps"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/aymanbagabas/go-udiff"

	"holdfast/internal/atomicfile"
	"holdfast/internal/command/deploy/plan"
	"holdfast/internal/command/site"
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
		if e.Found.Content == nil || !slices.Contains(shownKinds, path.Ext(e.Path)) {
			continue
		}
		difference := udiff.Unified("the site's", "on "+e.Member.Name, string(e.Wanted.Content), string(e.Found.Content))
		difference = secretValue.ReplaceAllString(difference, "$1(hidden)")
		b.WriteString(urlUser.ReplaceAllString(difference, "://(hidden)@"))
	}
	return b.String()
}

// fetch copies edited files into the site's directory. It follows links, so a shared file stays shared.
func (d *directory) fetch(out io.Writer, edits []plan.Edit) error {
	targets := make([]string, len(edits))
	for i, e := range edits {
		if !e.Fetchable() {
			return fmt.Errorf("%s: %s cannot be fetched, and nothing was changed; move changes of a unit into `systemctl edit holdfast`, and pass --overwrite", e.Member, e.Path)
		}
		target, err := filepath.EvalSymlinks(d.localPath(e.Member, e.Path))
		if err != nil {
			return err
		}
		if j := slices.Index(targets, target); j >= 0 && edits[j].Found.Hash != e.Found.Hash {
			return fmt.Errorf("%s and %s have different edits of %s, and nothing was changed; merge them here by hand, and pass --overwrite",
				edits[j].Member.Name, e.Member.Name, target)
		}
		targets[i] = target
	}
	for i, e := range edits {
		target := targets[i]
		if slices.Index(targets, target) < i {
			continue
		}
		info, err := os.Stat(target)
		if err != nil {
			return err
		}
		// The site's version may have changes that no machine has yet.
		if err := atomicfile.Write(target+site.BackupSuffix, e.Wanted.Content, info.Mode().Perm()); err != nil {
			return err
		}
		if err := atomicfile.Write(target, e.Found.Content, info.Mode().Perm()); err != nil {
			return err
		}
		fmt.Fprintf(out, "fetched %s from %s; the previous version is %s\n", target, e.Member.Name, target+site.BackupSuffix)
	}
	for _, e := range edits {
		last := e.Member.Last
		last.Files = map[string][]string{}
		maps.Copy(last.Files, e.Member.Last.Files)
		last.Files[e.Path] = []string{e.Found.Hash}
		if err := d.remember(e.Member, last); err != nil {
			return err
		}
		e.Member.Last = last
	}
	if len(edits) == 0 {
		fmt.Fprintln(out, "no file was edited on a reachable machine")
	}
	return nil
}
