package mesh

import (
	"fmt"
	"slices"
	"strings"
)

// State is where a member stands.
type State uint8

const (
	StateUnknown  State = 0 // never heard of
	StateGone     State = 1 // not connected
	StateWaiting  State = 2 // cannot proceed by itself; Reason says for what it waits
	StateJoining  State = 3 // stages a copy
	StateFounding State = 4 // asks the others for a new lineage
	StateLearner  State = 5 // holds the lineage, is not a voter yet
	StateVoter    State = 6 // takes part in the lineage's decisions
	StateAlarmed  State = 7 // needs an operator; Remedy says what to do
)

var stateNames = [...]string{"unknown", "gone", "waiting", "joining", "founding", "learner", "voter", "alarmed"}

// String prints the state's name.
func (s State) String() string {
	if int(s) < len(stateNames) {
		return stateNames[s]
	}
	return "unknown"
}

// View is the cluster as this node sees it.
type View struct {
	// Waiting says in one sentence what this node waits for and what would let
	// it go on; "" while it takes part and nothing is missing.
	Waiting string
	// Alarms are sentences that say what happened and what to do.
	Alarms []string
	// ListChange says how the members' files differ from each other or from the members in the
	// log, and what the change waits for; "" when they all agree.
	ListChange string
	// Members in the order of their names: this node, the members, and those that its file lists.
	Members []MemberView
}

// MemberView is one member as this node sees it.
type MemberView struct {
	Name      string
	State     State
	Connected bool // true for this node itself
	// Status is the last that was heard of it. Of a member that was not heard of
	// it has only the store that votes for it, zero when none does.
	Status Status
	Reason string
	Remedy string // what would let it go on; "" when nothing is needed
	// Copied and Total count the bytes of the copy that a joining member stages.
	Copied, Total uint64
	// FileDiffers: it is connected, and Status.Listed is not the list of this node.
	FileDiffers bool
}

// View is the cluster as this node sees it, for people.
func (c *Core) View() View {
	v := View{Alarms: c.alarms.sentences()}
	role := c.reporter.role()
	v.Waiting = sentence(role.Reason, role.Remedy)
	own := MemberView{Name: c.options.Self, State: role.State, Connected: true, Status: c.local.Status, Reason: role.Reason,
		Remedy: role.Remedy, Copied: role.Copied, Total: role.Total}
	v.Members = append(v.Members, own)
	for _, p := range c.members.peers {
		if p.member || c.members.lists(p.name) {
			v.Members = append(v.Members, c.reporter.viewOf(p))
		}
	}
	if !c.Removed() { // its log ends before the change does
		v.ListChange = c.members.listChange()
	}
	slices.SortFunc(v.Members, func(a, b MemberView) int { return strings.Compare(a.Name, b.Name) })
	return v
}

// silentSeconds is the age at which a member's last status is no longer shown as current.
const silentSeconds = 5

// viewOf describes another member. While the member is connected, its own report counts.
func (r *reporter) viewOf(p *peer) MemberView {
	m := MemberView{Name: p.name, Connected: p.connected, Status: p.status, FileDiffers: p.connected && !slices.Equal(r.members.listOf(p), r.members.list())}
	if !p.seen { // only the log knows this member
		m.Status.Member = p.name
		m.Status.Store, _ = r.local.Configuration.Store(p.name)
	}
	switch {
	case !p.seen:
		m.Reason, m.Remedy = r.adviser.describeOutage(p)
	case !p.connected:
		m.State = StateGone
		m.Reason, m.Remedy = r.adviser.describeOutage(p)
	default:
		m.State, m.Reason, m.Remedy, m.Copied, m.Total = p.role.State, p.role.Reason, p.role.Remedy, p.role.Copied, p.role.Total
		votes := r.local.Configuration.Contains(p.status.Voter()) && r.members.holds(p)
		switch {
		case votes && (m.State == StateUnknown || m.State == StateLearner): // it has not heard yet
			m.State, m.Reason = StateVoter, ""
		case m.State == StateUnknown:
			m.State, m.Reason = StateWaiting, "connected; no status received yet"
		}
		if silent := r.now - p.toldAt; silent > uint64(silentSeconds*r.options.SecondTicks) { // a status waits for earlier writes
			if votes {
				m.State = StateVoter
			}
			m.Reason = fmt.Sprintf("connected, but no status received for %s: its disk is full or not responding", r.seconds(silent))
			m.Remedy = fmt.Sprintf("run `holdfast status` on %s for the cause", p.name)
		}
	}
	return m
}
