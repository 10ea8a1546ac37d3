package mesh

import (
	"errors"
	"fmt"
	"slices"

	"holdfast/protocol"
)

// Errors of the operator's commands (rule P7).
var (
	// ErrNotMember: a named member is not configured, or is this node itself.
	ErrNotMember = errors.New("not one of the other members")
	// ErrCannotFound: by what this node knows it may not found a lineage.
	ErrCannotFound = errors.New("this node may not found a new lineage")
	// ErrNotThisStore: the store is not the current one of this node.
	ErrNotThisStore = errors.New("not the store of this node")
	// ErrNotAlarmed: the store is in use and nothing asks to give it up.
	ErrNotAlarmed = errors.New("the store is in use")
)

// Risk is what an operator is told before a command is confirmed.
type Risk struct {
	// Lines are for people, most important first.
	Lines []string
	// NextStep says what the operator must do after the command so that the cluster serves, or is "".
	NextStep string
}

func (r *Risk) add(format string, args ...any) {
	r.Lines = append(r.Lines, fmt.Sprintf(format, args...))
}

// PlanFound tells what Found would do and risk, and returns its errors.
func (c *Core) PlanFound(without []string) (Risk, error) {
	p, err := c.planFound(without)
	if err != nil {
		return Risk{}, err
	}
	without = named(without)
	var r Risk
	if running := c.adviser.running(without); running != "" {
		r.add("%s%s", StillRunning, running)
	}
	lost := c.reporter.lostVoters(p)
	switch b := p.best; {
	case p.fromArchive():
		r.add("%s will found a new lineage, epoch %d, from its archive, which has the writes up to %s. Any later writes are LOST to the cluster.",
			b.Member, c.founder.nextEpoch(), formatDate(p.archive.Date))
	case b.Blank() && p.lost:
		r.add("%s will found a NEW, EMPTY cluster, epoch %d. The quarantined stores on %s stay in quarantine/ there; none of their data will be in the cluster.",
			b.Member, c.founder.nextEpoch(), list(lost))
	case b.Blank():
		r.add("%s will found a NEW, EMPTY cluster, epoch %d.", b.Member, c.founder.nextEpoch())
	default:
		r.add("%s will found a new lineage, epoch %d, from its own log: lineage %s up to index %d.", b.Member, c.founder.nextEpoch(), b.Lineage, b.LastIndex)
		if mayLose(b.Configuration, p.holds) || len(p.outlived) > 0 {
			r.add("LOST to the cluster: acknowledged writes that only %s held.", list(lost))
		} else {
			r.add("No acknowledged write is lost.")
		}
	}
	if newer := p.newerArchive(); newer != "" {
		r.add("Note that %s.", newer)
	}
	if len(without) > 0 {
		r.add("%s will be treated as permanently gone. Any data in their stores that %s lacks will not be in the cluster. If one of them is still running, or comes back with its state, two lineages will be active and you must discard one manually; both raise an alarm, unless neither lists the other. First make sure that these members are stopped or blank.",
			list(without), p.best.Member)
	}
	if present := len(p.view); present <= len(c.members.list())/2 {
		r.add("Only %d of %d members take part: the new lineage accepts no writes until %d have joined it, or until the member list is shorter.",
			present, len(c.members.list()), len(c.members.list())/2+1)
		r.NextStep = "NEXT STEP: " + c.adviser.replaceOrDelist(func(name string) bool { return slices.Contains(without, name) }) + "."
	}
	return r, nil
}

// StillRunning begins the first line of a Risk if this node hears from members that are to
// count as gone. They may have come back since the operator saw the risk.
const StillRunning = "STILL RUNNING: "

// Found starts a founding that treats the named members as gone (rule P7). Without a name, it is the
// decision that when_majority_lost = "wait" requires. The other rules still hold: the remaining members
// are all connected, none of them could win an election, and this node is the best of them.
//
// A refused attempt is repeated for a while, or until a leader can be elected again. A restart forgets the
// command. The errors wrap ErrNotMember or ErrCannotFound.
func (c *Core) Found(without []string) error {
	if _, err := c.planFound(without); err != nil {
		return err
	}
	c.founder.order(named(without))
	c.act()
	return nil
}

func (c *Core) planFound(without []string) (*prospect, error) {
	former := append(c.members.former(c.members.knownStores(), nil), c.members.outsidersWithData(without)...)
	for _, name := range without {
		if name != "" && c.members.peer(name) == nil && !slices.Contains(former, name) {
			return nil, fmt.Errorf("found without %s: %w: the others are %s", name, ErrNotMember, list(c.members.others()))
		}
	}
	if c.finished {
		return nil, fmt.Errorf("found: %w: it is switching stores; try again", ErrCannotFound)
	}
	p := c.founder.prospect(named(without))
	if why := c.founder.objection(&p); why != "" {
		return nil, fmt.Errorf("found: %w: %s; %s", ErrCannotFound, why, c.adviser.instead(&p, named(without)))
	}
	return &p, nil
}

// PlanDiscard tells what Discard would give up, and returns its errors.
func (c *Core) PlanDiscard(store protocol.StoreID) (Risk, error) {
	if store != c.local.Store {
		for _, s := range c.members.knownStores() {
			if s.Store == store {
				return Risk{}, fmt.Errorf("discard %s: %w: it belongs to %s; run the command there", store, ErrNotThisStore, s.Member)
			}
		}
		return Risk{}, fmt.Errorf("discard %s: %w, which is %s; `holdfast status` lists the store of each member", store, ErrNotThisStore, c.local.Store)
	}
	a := c.alarms.callingForDiscard()
	if a == nil {
		return Risk{}, fmt.Errorf("discard %s: %w: no alarm on this node calls for discarding it", store, ErrNotAlarmed)
	}
	var r Risk
	r.add("Store %s of %s will be discarded: lineage %s up to index %d.", store, c.options.Self, c.local.Lineage, c.local.LastIndex)
	r.add("LOST to the cluster: acknowledged writes that only this store holds. The file is kept in quarantine/ and can be read.")
	r.add("%s then installs a snapshot of the other lineage, as soon as that lineage has a leader.", c.options.Self)
	r.add("Alarm that calls for this: %s.", a.text)
	return r, nil
}

// Discard lets this store leave its lineage although the leave rule forbids it
// (rule P7). The store stays as it is until a copy is whole. A restart forgets
// the command. The errors wrap ErrNotThisStore or ErrNotAlarmed.
func (c *Core) Discard(store protocol.StoreID) error {
	if _, err := c.PlanDiscard(store); err != nil {
		return err
	}
	c.promises.orderDiscard()
	c.event(Warning, "an operator requested to discard the store of this node", "store", store, "lineage", c.local.Lineage,
		"index", c.local.LastIndex, "epoch", c.local.Epoch)
	c.act()
	return nil
}

// named sorts names given on a command line; empty ones are none.
func named(names []string) []string {
	sorted := slices.Compact(slices.Sorted(slices.Values(names)))
	return slices.DeleteFunc(sorted, func(name string) bool { return name == "" })
}

func either(names []string, otherwise string) string {
	if len(names) == 0 {
		return otherwise
	}
	return list(names)
}
