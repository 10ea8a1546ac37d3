package plan

import (
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"

	"holdfast/internal/forecast"
)

// Outlook is what a plan does to the cluster's streams.
type Outlook struct {
	forecast.Report
	// Unknown is the reason why no node has reported, or "". It is also "" for a new site.
	Unknown string
	// Losses are the changes that hide or delete messages, or that may do so.
	Losses []forecast.Entry
	// CutOff are the changes after which clients or members cannot connect, or the site cannot reach its hub.
	CutOff []forecast.Entry
	// Staying are the higher limits that the cluster keeps, although both the installed and the new files have lower ones.
	Staying []forecast.Entry
}

// Witnesses returns the machines in the order in which to ask them for a forecast. The leader applies the
// definitions, and a stopped node may have an old state.
func (p *Plan) Witnesses() []*Change {
	rank := func(c *Change) int {
		switch {
		case c.Member.Leaving:
			return 3
		case !c.Machine.Serves():
			return 2
		case !c.Machine.Leads():
			return 1
		}
		return 0
	}
	return slices.SortedStableFunc(slices.Values(p.Changes), func(a, b *Change) int { return rank(a) - rank(b) })
}

// Foresee takes the forecast of a witness for the new files.
func (p *Plan) Foresee(witness *Change, report forecast.Report) {
	status := witness.Machine.Status
	losses := slices.Concat(p.newlyHidden(status, report.Hidden), report.Removing)
	p.Outlook = p.outlookOfHarms()
	p.Outlook.Report, p.Outlook.Losses = report, append(losses, p.Outlook.Losses...)
	// A reload brings back what a client has deleted, and repeats what the API has refused.
	activates := slices.ContainsFunc(p.Changes, func(c *Change) bool { return c.Start || c.Due != Due{} })
	if len(report.Pending) > 0 && !activates {
		witness.Due.Reload = true
	}
}

// Excuse takes the report for the installed files. A definition that the cluster refuses already blocks no deployment,
// because a change that was taken back may have left its object so. It counts like drift, unless the object only keeps
// more messages than the files ask for.
func (p *Plan) Excuse(installed forecast.Report) {
	o := &p.Outlook
	var refused []forecast.Entry
	for _, entry := range o.Refused {
		switch {
		case !hasEntry(installed.Refused, entry):
			refused = append(refused, entry)
		case entry.Cause == forecast.Lowering:
			o.Staying = append(o.Staying, entry)
		default:
			o.Differing = append(o.Differing, entry)
		}
	}
	o.Refused = refused
}

// WithoutStaying returns a later report without the refusals of Outlook.Staying.
func (p *Plan) WithoutStaying(report forecast.Report) forecast.Report {
	report.Refused = slices.DeleteFunc(slices.Clone(report.Refused), func(entry forecast.Entry) bool { return hasEntry(p.Outlook.Staying, entry) })
	return report
}

func hasEntry(entries []forecast.Entry, entry forecast.Entry) bool {
	return slices.ContainsFunc(entries, func(other forecast.Entry) bool { return other.Text == entry.Text })
}

// Guess takes the place of Foresee if no machine has a forecast. It assumes the worst of the changed files.
func (p *Plan) Guess(reason error) {
	p.Outlook = p.outlookOfHarms()
	// The program reads the store that a stopped node will have, so its failure means that this store is empty.
	// A kept program may be too old for that.
	mayHaveMessages := func(c *Change) bool { return c.configured() && (c.Machine.Running || c.Release == nil) }
	if !slices.ContainsFunc(p.Changes, mayHaveMessages) {
		return
	}
	p.Outlook.Unknown = reason.Error()
	risky := func(c *Change) bool {
		old, next := c.Machine.Config, c.Member.Config
		if !c.configured() || old == nil {
			return false
		}
		shrinks := next.AllowsShrink && next.Definitions != old.Definitions
		return shrinks || c.changesNATSFiles()
	}
	if slices.ContainsFunc(p.Changes, risky) {
		p.Outlook.Losses = append(p.Outlook.Losses, forecast.Entry{Text: "the new accounts or definitions may hide or delete messages, and no node can tell"})
	}
}

// changesNATSFiles reports whether the accounts or their limits may change.
func (c *Change) changesNATSFiles() bool {
	old, next := c.Machine.Config, c.Member.Config
	return old != nil && (old.NATSFile != next.NATSFile || slices.ContainsFunc(c.changedConfig(), c.inNATSSyntax))
}

func (c *Change) inNATSSyntax(file string) bool {
	return file == c.Member.Config.NATSFile || path.Ext(file) == ".conf"
}

// newlyHidden leaves out the accounts that are hidden already, and those without messages. Only a running node knows
// the former.
func (p *Plan) newlyHidden(status *Status, hidden []forecast.Entry) []forecast.Entry {
	editsFiles := slices.ContainsFunc(p.Changes, func(c *Change) bool { return len(c.changedConfig()) > 0 })
	if status == nil && !editsFiles {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(hidden), func(entry forecast.Entry) bool { return entry.Cause == forecast.Harmless })
}

// outlookOfHarms returns the part of an outlook that needs no forecast.
func (p *Plan) outlookOfHarms() Outlook {
	harms := p.Harms()
	return Outlook{Losses: forecast.OfKinds(harms, forecast.Loss), CutOff: forecast.OfKinds(harms, forecast.CutsOffClients, forecast.CutsOffHub)}
}

// Objection returns an error if the plan must not be carried out.
func (p *Plan) Objection(allowLoss bool) error {
	reasons := forecast.Texts(p.Outlook.Refused)
	reasons = append(reasons, forecast.Texts(forecast.OfKinds(p.Harms(), forecast.Unworkable))...)
	reasons = append(reasons, p.closedTunnels()...)
	if slices.ContainsFunc(p.Changes, (*Change).replacesAllVoters) {
		reasons = append(reasons, "a change of members must keep at least one of the present members; first add the new ones, and let the old ones leave in a second deployment")
	}
	staying := slices.DeleteFunc(slices.Clone(p.Changes), func(c *Change) bool { return c.Member.Leaving })
	if i := slices.IndexFunc(staying, func(c *Change) bool { return c.Member.Config.Definitions != staying[0].Member.Config.Definitions }); i >= 0 {
		reasons = append(reasons, fmt.Sprintf("%s and %s have different definitions of streams, buckets or consumers; put them into a file that all members include",
			staying[0].Member.Name, staying[i].Member.Name))
	}
	if len(p.Outlook.Losses) > 0 && !allowLoss {
		reasons = append(reasons, "the deployment may hide or delete messages, as the plan says; correct the files, or pass --allow-loss")
	}
	if len(p.Outlook.CutOff) > 0 && !allowLoss {
		reasons = append(reasons, "the deployment may cut connections off, as the plan says; correct the files, or pass --allow-loss")
	}
	if len(reasons) > 0 {
		return errors.New("nothing was changed:\n" + strings.Join(reasons, "\n"))
	}
	if obstacle := p.blockedRestart(); obstacle != nil {
		return fmt.Errorf("nothing was changed:\n%w; repair or replace the unreachable machine first", obstacle)
	}
	return nil
}

// Unapplied returns an error for the objects of a report that differ from their definitions, or nil.
func Unapplied(report forecast.Report) error {
	if len(report.Refused)+len(report.Differing) == 0 {
		return nil
	}
	text := "the cluster differs from the files:\n" + strings.Join(forecast.Texts(report.Refused, report.Differing), "\n")
	if slices.ContainsFunc(report.Differing, func(entry forecast.Entry) bool { return entry.Cause == forecast.Drift }) {
		text += "\na client has caused the drift; copy its values into the definition, or edit any key there to apply all of them again"
	}
	return errors.New(text)
}

// matches reports whether the cluster is known to be as the files say.
func (o *Outlook) matches() bool {
	return len(o.Pending)+len(o.Refused)+len(o.Differing)+len(o.Staying) == 0 && o.Unknown == ""
}
