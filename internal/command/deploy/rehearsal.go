package deploy

import (
	"os"
	"path/filepath"
	"slices"
	"time"

	"holdfast/internal/command/site"
)

// rehearse shows a site as it will be after its steps, and does not change it. It performs the steps in a temporary
// directory that has a link to each of the site's files. A step replaces such a link, and never writes through it.
func rehearse(s *site.Site, look func(*site.Site) error) error {
	source, err := filepath.Abs(s.Dir)
	if err != nil {
		return err
	}
	stage, err := os.MkdirTemp("", "holdfast-deploy-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(stage)
	isMember := func(name string) bool {
		return slices.ContainsFunc(s.Members, func(m site.Member) bool { return m.Name == name })
	}
	if err := mirror(source, stage, isMember); err != nil {
		return err
	}
	copied, err := site.Open(stage)
	if err != nil {
		return err
	}
	steps, err := copied.Plan(time.Now())
	if err != nil {
		return err
	}
	// The clients' directory is one link here, so their steps would write through it.
	forClients := func(step site.Step) bool { return step.Member == "" && !step.Shared }
	if err := site.Perform(slices.DeleteFunc(steps, forClients)); err != nil {
		return err
	}
	return look(copied)
}

// mirror links each entry of a directory into another, and mirrors the selected subdirectories in turn. A member's
// link to a shared file stays as it is, because the site tells shared files by such links.
func mirror(from, to string, selected func(name string) bool) error {
	entries, err := os.ReadDir(from)
	if err != nil {
		return err
	}
	for _, entry := range entries {
		original, copied := filepath.Join(from, entry.Name()), filepath.Join(to, entry.Name())
		target, _ := os.Readlink(original)
		switch {
		case selected != nil && selected(entry.Name()):
			err = os.Mkdir(copied, 0o700)
			if err == nil {
				err = mirror(original, copied, nil)
			}
		case selected == nil && target == filepath.Join("..", entry.Name()):
			err = os.Symlink(target, copied)
		default:
			err = os.Symlink(original, copied)
		}
		if err != nil {
			return err
		}
	}
	return nil
}
