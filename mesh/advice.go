package mesh

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"holdfast/protocol"
)

// What a person is told to do. Every piece of advice names the command, the node
// on which it is accepted, and what it gives up; a test of the texts follows the
// advice and sees that it helps.

// discardCommand gives up a store; only the node that has it takes the command.
func discardCommand(v protocol.Voter) string {
	return fmt.Sprintf("`holdfast discard %s` on %s", v.Store, v.Name)
}

// foundCommand founds a new lineage without the named, if any; only the best
// survivor among the others takes the command.
func foundCommand(without []string, on string) string {
	if len(without) == 0 {
		return fmt.Sprintf("`holdfast found` on %s", on)
	}
	return fmt.Sprintf("`holdfast found --without %s` on %s", strings.Join(without, ","), on)
}

// kept says what becomes of a store that is given up.
const kept = "the file is kept in quarantine/ on that node and can be read"

// eitherStore is the advice where a founder's log lacks what another member's
// store holds, so that one of the two has to be given up.
func (c *Core) eitherStore(founder, holder protocol.Voter) string {
	if old, later, ok := c.laterOf(c.members.lineageOf(founder.Name), c.members.lineageOf(holder.Name)); ok && later == founder.Name {
		return fmt.Sprintf("lineage %s was replaced by the lineage of %s while this store was offline; run %s (acknowledged writes that only this store holds are lost to the cluster; %s)",
			old, founder.Name, discardCommand(holder), kept)
	}
	others := c.prospect([]string{founder.Name})
	return fmt.Sprintf("decide which of the two stores to keep; to continue without the data that only %s holds, run %s (its acknowledged writes are lost to the cluster; %s); to keep that data and continue without the data that only %s holds, run %s and, once %s raises an alarm, %s",
		holder.Name, discardCommand(holder), kept, founder.Name, foundCommand([]string{founder.Name}, others.best.Member), founder.Name, discardCommand(founder))
}

// eitherLineage is the advice where two lineages live; the same on either side.
func (c *Core) eitherLineage(a, b protocol.Lineage) string {
	if old, holder, ok := c.laterOf(a, b); ok {
		return c.afterRevival(old, holder)
	}
	if cmp.Or(cmp.Compare(a.Epoch, b.Epoch), cmp.Compare(a.ID, b.ID)) > 0 {
		a, b = b, a
	}
	return fmt.Sprintf("`found --without` named members that were still running, an old store came back, or a member ran alone before it was added to the member list; decide which lineage to keep, and discard the other: to discard %s run %s, to discard %s run %s (acknowledged writes that only these stores hold are lost to the cluster; %s)",
		c.describeLineage(a), c.discardsOf(a), c.describeLineage(b), c.discardsOf(b), kept)
}

// describeLineage names a lineage and what there is of it, as far as it is known.
func (c *Core) describeLineage(l protocol.Lineage) string {
	var newest *Status
	for _, s := range c.members.knownStores() {
		if s.Lineage == l && (newest == nil || s.compareLogs(newest) > 0) {
			newest = s
		}
	}
	if newest == nil {
		return l.String()
	}
	text := fmt.Sprintf("%s (its log ends at index %d", l, newest.LastIndex)
	if voters := len(newest.Configuration.Voters); voters < c.majority() {
		text += fmt.Sprintf("; closed to writes, %d of %d members are voters", voters, c.MemberCount())
	}
	return text + ")"
}

// discardsOf lists the commands that give up the stores of a lineage, as far as
// they are known.
func (c *Core) discardsOf(l protocol.Lineage) string {
	var commands []string
	for _, s := range c.members.knownStores() {
		if s.Lineage == l {
			commands = append(commands, discardCommand(s.Voter()))
		}
	}
	return list(commands)
}

// instead says what helps where a founding is refused, or "".
func (c *Core) instead(p *prospect, without []string) string {
	switch {
	case len(p.missing) > 0:
		more := slices.Sorted(slices.Values(slices.Concat(without, p.missing)))
		if slices.ContainsFunc(more, c.barred) {
			return c.bringBack(p.missing)
		}
		survivors := c.prospect(more)
		return fmt.Sprintf("%s; or, only if the state of %s is permanently lost, run %s",
			c.bringBack(p.missing), list(p.missing), foundCommand(more, survivors.best.Member))
	case p.winner != nil:
		return "no founding is needed"
	case p.differs:
		return "use the same names in the member list of every node, and reload the nodes"
	}
	return "run " + foundCommand(without, p.best.Member)
}

// bringBack says how these voters return: a member needs to be started or, if it runs, to
// be accepted; any other to be a member again.
func (c *Core) bringBack(names []string) string {
	var refused, away, former, steps []string
	for _, name := range names {
		switch {
		case !c.members.lists(name):
			former = append(former, name)
		case c.barred(name):
			refused = append(refused, name)
		default:
			away = append(away, name)
		}
	}
	if len(refused) > 0 {
		steps = append(steps, fmt.Sprintf("fix the error that keeps %s from connecting: `holdfast status` and the log show it", list(refused)))
	}
	if len(away) > 0 {
		steps = append(steps, fmt.Sprintf("start %s and check that the mesh addresses are reachable", list(away)))
	}
	if len(former) > 0 {
		steps = append(steps, fmt.Sprintf("add %s to the member list of every node again, and reload the nodes", list(former)))
	}
	return strings.Join(steps, "; ")
}

// startMissing says how the members that are missing, and voters that are not in the
// member list any more, return. When all of them have been missing
// for a while it adds what an operator can do if they will not: not
// before, as members that start together miss each other for a moment.
func (c *Core) startMissing() string {
	names := c.members.former(c.members.knownStores(), nil)
	patient := len(names) > 0 && c.now < uint64(c.options.AdviseTicks)
	for _, p := range c.members.peers {
		if !p.connected && c.members.lists(p.name) {
			names = append(names, p.name)
			patient = patient || c.now-p.lostAt < uint64(c.options.AdviseTicks)
		}
	}
	if len(names) == 0 {
		return ""
	}
	slices.Sort(names)
	patient = patient || slices.ContainsFunc(names, c.barred)
	advice := c.bringBack(names)
	survivors := c.prospect(names)
	if patient || survivors.winner != nil || len(survivors.view) == 0 {
		return advice
	}
	return advice + fmt.Sprintf("; or, only if the state of %s is permanently lost, run %s %s", list(names), foundCommand(names, survivors.best.Member), outcome(survivors.best))
}

// outcome says what a founding by the best survivor leads to.
func outcome(best *Status) string {
	if best.Blank() {
		return "to start a NEW, EMPTY cluster"
	}
	return fmt.Sprintf("to continue with the data of %s", best.Member)
}

// sentence joins what is wrong with what helps.
func sentence(reason, remedy string) string {
	if remedy == "" {
		return reason
	}
	return reason + "; " + remedy
}
