package deploy

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"holdfast/cli/internal/deploy/plan"
	"holdfast/cli/internal/site"
	"holdfast/internal/host/shell"
)

// managedByHand follows the name of a machine that is in use, and that deploy has never changed.
const managedByHand = "is managed by hand; to take it over with its users, keys and settings, copy its /etc/holdfast into a subdirectory " +
	"of an empty directory, do the same for the other members, and run `holdfast deploy` there; " +
	"a single node first needs a secret and a member list, as docs/operate/deploy.md says"

// describeOutdated returns a line if a machine has a deployment that the directory does not list, or "". That may be the
// cause of any other objection.
func (d *directory) describeOutdated(machines []*plan.Machine) string {
	for i, m := range machines {
		if id := m.Record.ID(); id != "" && !slices.Contains(d.history.IDs(), id) {
			return fmt.Sprintf("%s has a deployment that this directory does not list; if it is this site's machine, first get the newer directory, "+
				"or run the command with --fetch\n", d.members[i])
		}
	}
	return ""
}

// checkLineage refuses a plan that would undo what the directory has not seen, and shows what that is.
func (d *directory) checkLineage(p *plan.Plan, options Options) error {
	marks := marksOfDirectory(d.site.Dir, d.history)
	var unknown, ours []*plan.Change
	var foreign *plan.Change
	for _, c := range p.Changes {
		known := d.history.Knows(c.Member, c.Machine)
		// A machine without a record may have been set up by hand, for another site.
		proven := known && len(c.Machine.Record.Files) > 0
		if !proven && marks.Foreign(marksOfMachine(c.Machine)) {
			known, foreign = false, cmp.Or(foreign, c)
		}
		if known {
			ours = append(ours, c)
		} else {
			unknown = append(unknown, c)
		}
	}
	fmt.Fprint(options.Out, describeUnknown(unknown))
	switch {
	case options.TakeOver: // it covers the unknown deployments, but no keys or edits on the other machines
	case foreign != nil && foreign.Machine.ManagedByHand():
		return fmt.Errorf("%s %s\nnothing was changed; --take-over replaces its users, keys and settings with those of this directory", foreign.Member, managedByHand)
	case foreign != nil:
		return fmt.Errorf("%s belongs to a site that was set up from another directory, and nothing was changed\n"+
			"if that directory is lost, rebuild it: holdfast deploy --dir NEW --fetch --from %s\n"+
			"--take-over replaces that site's users, keys and settings with those of this directory", foreign.Member, shell.Quote(foreign.Member.Destination))
	case len(unknown) > 0:
		return errors.New("this directory is outdated, and nothing was changed; get the newer one, or --fetch brings this one up to date; --take-over undoes the later deployments")
	default:
		if err := d.checkWitnesses(p); err != nil {
			return fmt.Errorf("%w, so this directory may be outdated, and nothing was changed; if it is the latest, pass --take-over", err)
		}
	}
	if err := d.checkSecrets(ours, options.Overwrite); err != nil {
		return err
	}
	fmt.Fprint(options.Out, describeEdits(p.Edits))
	edited := slices.ContainsFunc(p.Edits, func(e plan.Edit) bool { return slices.Contains(names(ours), e.Member.Name) })
	if edited && !options.Overwrite {
		return errors.New("files were edited on the machines, and nothing was changed; --fetch copies them into this directory, and --overwrite replaces them")
	}
	return nil
}

func describeUnknown(changes []*plan.Change) string {
	var b strings.Builder
	for _, c := range changes {
		if c.Machine.ManagedByHand() {
			fmt.Fprintf(&b, "%s has a configuration that deploy has not written\n", c.Member)
			continue
		}
		fmt.Fprintf(&b, "%s has a deployment that this directory does not know: %s\n", c.Member, cmp.Or(c.Machine.Record.ID(), "one without an ID"))
	}
	if lines := (&plan.Plan{Changes: changes}).Differences(); len(lines) > 0 {
		fmt.Fprintf(&b, "In its place, this directory would:\n  %s\n", strings.Join(lines, "\n  "))
	}
	return b.String()
}

// checkWitnesses looks for signs that all reachable machines have missed a deployment.
func (d *directory) checkWitnesses(p *plan.Plan) error {
	if !p.Vouched(d.history) {
		return errors.New("a machine is empty, and too many of the others are unreachable")
	}
	for _, c := range p.Changes {
		if c.Machine.Status == nil || c.Machine.Config == nil {
			continue
		}
		for _, seen := range c.Machine.Status.Members {
			_, configured := c.Machine.Config.Hosts[seen.Name]
			_, listed := c.Member.Config.Hosts[seen.Name]
			_, noFormerMember := os.Stat(filepath.Join(d.site.Dir, seen.Name))
			if seen.Connected && seen.Votes && !configured && !listed && noFormerMember != nil {
				return fmt.Errorf("%s has a peer %s that no file here names (--fetch --from its host asks it)", c.Member, seen.Name)
			}
		}
	}
	return nil
}

// checkSecrets guards the files that git leaves out. They may be missing or old although the history is up to date.
func (d *directory) checkSecrets(changes []*plan.Change, overwrite bool) error {
	for _, c := range changes {
		for _, path := range slices.Sorted(maps.Keys(c.Machine.Record.Files)) {
			name, found := strings.TrimPrefix(path, plan.ConfigDirectory), c.Machine.Files[path]
			_, has := c.Member.Files[path]
			replacesSecret := has && d.secrets[name]
			removesSecret := slices.Contains(c.Remove, path) && site.LeftOut(d.site.Dir, filepath.Join(d.site.Dir, c.Member.Name, name))
			switch {
			case found.Hash == "":
			case slices.Contains(c.Member.Missing, path):
				return fmt.Errorf("%s needs %s, which this directory lacks, and nothing was changed; --fetch copies it from the machines", c.Member, name)
			case (replacesSecret || removesSecret) && !overwrite && !c.Machine.Edited(path) && c.Member.Unseen(path, found):
				return fmt.Errorf("%s has a %s that this copy of the directory has not seen, and nothing was changed; --fetch copies it into the directory, and --overwrite discards it", c.Member, name)
			}
		}
	}
	return nil
}

// begin gives a plan its ID. The directory has the ID before any machine, so it knows them wherever the run ends.
func (d *directory) begin(ctx context.Context, p *plan.Plan, machines machines) error {
	if !p.NeedsID(d.history) {
		return nil
	}
	err := concurrently(p.Changes, func(_ int, c *plan.Change) error { // the question may have taken long
		now, err := machines[c.Member.Name].Facts(ctx)
		if err == nil && now.Record.ID() != c.Machine.Record.ID() {
			err = errors.New("its deployment has changed since the plan was made; run the command again")
		}
		return on(c.Member, err)
	})
	if err != nil {
		return fmt.Errorf("no machine was changed:\n%w", err)
	}
	next := plan.Deployment{ID: newID(), Members: names(p.Changes)}
	d.history = append(d.history, next)
	for _, c := range p.Changes {
		c.Lineage = d.history.Lineage()
	}
	return appendHistory(d.site.Dir, next)
}
