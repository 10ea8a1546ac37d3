package deploy

import (
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"holdfast/cli/internal/deploy/plan"
	"holdfast/cli/internal/site"
	"holdfast/internal/host/sitepath"
)

// The records of release 0.5 do not say which files the members share, so a fetch compares the machines.

// personalFiles are a member's own, even if only one machine takes part.
var personalFiles = []string{site.ConfigFile, site.CertFile, site.KeyFile}

// seemsShared reports whether a machine got the same version of a file as most machines.
func (f *fetcher) seemsShared(o *origin, name string) bool {
	switch {
	case name == site.SharedFile || name == site.AuthorityFile: // a site needs exactly one of each
		return true
	case slices.Contains(personalFiles, name) || !site.MayHave(name, true):
		return false
	}
	path, alike := plan.ConfigDirectory+name, 0
	for _, other := range f.origins {
		if slices.Equal(other.Record.Files[path], o.Record.Files[path]) {
			alike++
		}
	}
	return 2*alike > len(f.origins) || slices.Contains(o.Record.Files[path], hashOf(filepath.Join(f.dir, name)))
}

// completeGuesses reports the files that hide a shared file. It also links the shared files that no setting names, as
// release 0.5 did, because the next deployment would otherwise remove them from the machine.
func (f *fetcher) completeGuesses() error {
	opened, err := site.Open(f.dir)
	if err != nil || !f.secure {
		return nil // the fetch reports the error at its end
	}
	for _, place := range slices.Sorted(maps.Keys(f.offers)) {
		for _, o := range f.offers[place] {
			name := strings.TrimPrefix(o.path, plan.ConfigDirectory)
			_, local := o.sources[name]
			if local || !o.wanted || o.Record.ID() != "" {
				continue
			}
			own, shared := filepath.Join(o.dir, name), filepath.Join(f.dir, name)
			if !o.shared && sitepath.IsFile(shared) && site.MayHave(name, true) {
				fmt.Fprintf(f.out, "%s differs from %s, and hides it; delete it unless %s needs its own version\n", own, shared, o.member.Name)
			}
			sources, err := opened.Files(site.Member{Name: o.member.Name, Dir: o.dir})
			_, gets := sources[name]
			if err != nil || gets || !o.shared || !sitepath.IsFile(shared) { // a deployment reports the error
				continue
			}
			if err := os.MkdirAll(filepath.Dir(own), 0o700); err != nil {
				return err
			}
			if err := os.Symlink(sitepath.LinkToShared(name), own); err != nil {
				return err
			}
		}
	}
	return nil
}
