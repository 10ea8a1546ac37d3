package plan

import (
	"fmt"
	"slices"
	"strings"
)

// Trial is the last change that a machine has tried. The machine takes a change back unless deploy confirms it.
type Trial struct {
	ID    string // the same on all machines of one run; "" if the machine has tried none
	State TrialState
	// Final is true if the change is confirmed before any node uses it; see [Plan.Final].
	Final bool
	// NeedsRestart is true in the state Back if the node has started with the files that were taken back.
	NeedsRestart bool
}

// TrialState says what has become of a trial.
type TrialState string

// The states of a trial.
const (
	Pending   TrialState = "pending"
	Confirmed TrialState = "confirmed"
	Back      TrialState = "back" // the old files are in place, but the node may not use them yet
	Undone    TrialState = "undone"
	Kept      TrialState = "kept" // the old files could no longer open the store
)

// Final reports whether the plan cannot be taken back once the nodes use it. A change of members is in the log, and an
// empty machine has nothing to go back to. Taking its files away could cost the cluster its majority.
func (p *Plan) Final() bool {
	return p.Restore != nil || slices.ContainsFunc(p.Changes, func(c *Change) bool {
		m, wanted := c.Machine, c.Member.Config
		found, configured := m.Files[ConfigFile]
		if !configured || found.Default || (m.Trial.State == Pending && m.Trial.Final) {
			return true
		}
		return m.Config != nil && !(sameSet(m.Config.Peers, wanted.Peers) && sameSet(m.Config.Leaving, wanted.Leaving))
	})
}

func sameSet(a, b []string) bool {
	return slices.Equal(slices.Sorted(slices.Values(a)), slices.Sorted(slices.Values(b)))
}

// NeedsTrial reports whether anything changes on the machine, be it only its record, or whether a trial is still open.
func (c *Change) NeedsTrial() bool {
	state := c.Machine.Trial.State
	return !c.Empty() || !c.Finished().Equal(c.Machine.Record) || state == Pending || state == Back
}

// MissedConfirmation reports whether another machine got the confirmation of this machine's last trial, and this one
// did not. That run had succeeded, so its change must not be taken back any more.
func (p *Plan) MissedConfirmation(c *Change) bool {
	own := c.Machine.Trial
	return own.State != Confirmed && slices.ContainsFunc(p.Changes, func(other *Change) bool {
		return other.Machine.Trial.State == Confirmed && other.Machine.Trial.ID == own.ID
	})
}

// describeTrial says what has become of the last deployment, and whether this one can be taken back.
func (p *Plan) describeTrial() string {
	var missed, pending, undone []string
	for _, c := range p.Changes {
		switch state := c.Machine.Trial.State; {
		case !c.NeedsTrial():
		case p.MissedConfirmation(c):
			missed = append(missed, c.Member.Name)
		case state == Pending:
			pending = append(pending, c.Member.Name)
		case state == Back || state == Undone:
			undone = append(undone, c.Member.Name)
		}
	}
	var b strings.Builder
	say := func(format string, names []string) {
		if len(names) > 0 {
			fmt.Fprintf(&b, format+"\n", strings.Join(names, ", "))
		}
	}
	say("The last deployment was cut off between its confirmations. This one finishes it on %s.", missed)
	say("The last deployment is not confirmed on %s. This one continues it.", pending)
	say("The last deployment was taken back on %s.", undone)
	hasMuchToLose := p.ThroughUplink || slices.ContainsFunc(p.Changes, func(c *Change) bool { return c.Machine.Running })
	if p.Final() && p.Restore == nil && hasMuchToLose {
		b.WriteString("This deployment changes the members or sets up a machine, so it is not taken back if it fails.\n")
	}
	return b.String()
}
