package cli

import (
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"time"

	"holdfast/cli/internal/site"
	"holdfast/internal/host/sitepath"
	"holdfast/internal/host/unit"
	"holdfast/node"
	"holdfast/node/config"
)

// inSiteDirectory reports whether the working directory is that of a secure site. A member's directory has site.toml too.
func inSiteDirectory() bool {
	_, shared := os.Stat(site.SharedFile)
	_, own := os.Stat(site.ConfigFile)
	return shared == nil && own != nil
}

// awaitsItsMachine reports whether a configuration is in a site's directory, and is meant for the service of a machine.
// The store and the addresses of this machine then say nothing about it.
func awaitsItsMachine(file string) bool {
	if sitepath.Root(file).Site() == "" {
		return false
	}
	cfg, err := config.Peek(file)
	return err != nil || cfg.Store == unit.StateDirectory
}

// checkSite checks the members of the site in the working directory, except those whose files are not written yet.
func checkSite(out io.Writer) error {
	s, err := site.Open(".")
	if err != nil {
		return err
	}
	steps, err := s.Plan(time.Now())
	if err != nil {
		return err
	}
	for _, step := range steps {
		fmt.Fprintln(out, "note: `holdfast deploy` or `holdfast prepare` will", step.Text)
	}
	s.Warn(out)
	if err := checkMembers(out, s.Complete()); err != nil {
		return site.Explain(s.Dir, err)
	}
	fmt.Fprintln(out, "`holdfast deploy --dry-run` also checks the files on the machines, and against the cluster's streams")
	return nil
}

// checkMembers makes the checks that do not depend on the members' machines. It reports a problem of a shared file once.
func checkMembers(out io.Writer, members []site.Member) error {
	var seen []config.Problem
	unseen := func(m site.Member, problems []config.Problem) (fresh config.Errors) {
		for _, p := range problems {
			p = m.AtSource(p)
			if !slices.Contains(seen, p) {
				seen, fresh = append(seen, p), append(fresh, p)
			}
		}
		return fresh
	}
	var all config.Errors
	for _, m := range members {
		cfg, err := config.Load(m.ConfigFile(), config.Overrides{OtherMachine: true}, node.Check)
		if problems, ok := errors.AsType[config.Errors](err); ok {
			all = append(all, unseen(m, problems)...)
			continue
		}
		if err != nil {
			return err
		}
		printNotes(out, unseen(m, cfg.Notes()))
		fmt.Fprintln(out, m.ConfigFile(), "is valid, as far as that does not depend on its machine")
	}
	if len(all) > 0 {
		return all
	}
	return nil
}
