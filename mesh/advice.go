package mesh

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"holdfast/protocol"
)

// Every piece of advice names the command, the node that accepts it, and the data that it gives up.
// The tests follow the advice and check that it helps.

// discardCommand formats the command that discards a store. Only the store's own node accepts it.
func discardCommand(v protocol.Voter) string {
	return fmt.Sprintf("`holdfast discard %s` on %s", v.Store, v.Name)
}

// foundCommand formats the command that founds a lineage without the named members. Only the best
// survivor accepts it.
func foundCommand(without []string, on string) string {
	if len(without) == 0 {
		return fmt.Sprintf("`holdfast found` on %s", on)
	}
	return fmt.Sprintf("`holdfast found --without %s` on %s", strings.Join(without, ","), on)
}

// exportAdvice says how to save the messages of a node that cannot join.
func exportAdvice(name string) string {
	return fmt.Sprintf("stop %s; to keep its messages, run `holdfast inspect --store DIR --export FILE` there and then `holdfast import --add --file FILE`", name)
}

// kept says what happens to a discarded store.
const kept = "the file is kept in quarantine/ on that node and can be read"

// eitherStore is the advice if a founder's log lacks entries of another member's store. One of the two
// stores must then be discarded.
func (r *reporter) eitherStore(founder, holder protocol.Voter) string {
	if old, later, ok := r.laterOf(r.members.lineageOf(founder.Name), r.members.lineageOf(holder.Name)); ok && later == founder.Name {
		return fmt.Sprintf("lineage %s was replaced by the lineage of %s while this store was offline; run %s (acknowledged writes that only this store holds are lost to the cluster; %s)",
			old, founder.Name, discardCommand(holder), kept)
	}
	others := r.core.founder.prospect([]string{founder.Name})
	return fmt.Sprintf("decide which of the two stores to keep; to continue without the data that only %s holds, run %s (its acknowledged writes are lost to the cluster; %s); to keep that data and continue without the data that only %s holds, run %s and, once %s raises an alarm, %s",
		holder.Name, discardCommand(holder), kept, founder.Name, foundCommand([]string{founder.Name}, others.best.Member), founder.Name, discardCommand(founder))
}

// eitherLineage is the advice if two lineages are live. Both sides give the same text.
func (r *reporter) eitherLineage(a, b protocol.Lineage) string {
	if old, holder, ok := r.laterOf(a, b); ok {
		return r.afterRevival(old, holder)
	}
	if cmp.Or(cmp.Compare(a.Epoch, b.Epoch), cmp.Compare(a.ID, b.ID)) > 0 {
		a, b = b, a
	}
	first := ""
	if _, differ := r.members.describeLists(); differ {
		first = "use the same names in the member list of every node and reload them, "
	}
	return fmt.Sprintf("`found --without` named members that were still running, an old store came back, or a member ran alone before it was added to the member list; %sdecide which lineage to keep, and discard the other: to discard %s run %s, to discard %s run %s (acknowledged writes that only these stores hold are lost to the cluster; %s)",
		first, r.describeLineage(a), r.discardsOf(a), r.describeLineage(b), r.discardsOf(b), kept)
}

// describeLineage names a lineage and the end of its newest known log.
func (r *reporter) describeLineage(l protocol.Lineage) string {
	var newest *Status
	for _, s := range r.members.knownStores() {
		if s.Lineage == l && (newest == nil || s.compareLogs(newest) > 0) {
			newest = s
		}
	}
	if newest == nil {
		return l.String()
	}
	text := fmt.Sprintf("%s (its log ends at index %d", l, newest.LastIndex)
	if voters := len(newest.Configuration.Voters); voters < r.core.majority() {
		text += fmt.Sprintf("; closed to writes, %d of %d members are voters", voters, r.core.MemberCount())
	}
	return text + ")"
}

// discardsOf lists the commands that discard the known stores of a lineage.
func (r *reporter) discardsOf(l protocol.Lineage) string {
	var commands []string
	for _, s := range r.members.knownStores() {
		if s.Lineage == l {
			commands = append(commands, discardCommand(s.Voter()))
		}
	}
	return list(commands)
}

// instead is the advice after a `found` command was refused.
func (r *reporter) instead(p *prospect, without []string) string {
	switch {
	case len(p.missing) > 0:
		more := slices.Sorted(slices.Values(slices.Concat(without, p.missing)))
		if slices.ContainsFunc(more, r.ranLately) {
			return r.bringBack(p.missing)
		}
		survivors := r.core.founder.prospect(more)
		return fmt.Sprintf("%s; or, only if the state of %s is permanently lost, run %s",
			r.bringBack(p.missing), list(p.missing), foundCommand(more, survivors.best.Member))
	case p.winner != nil:
		return "no founding is needed"
	case p.differs:
		return "use the same names in the member list of every node, and reload the nodes"
	}
	return "run " + foundCommand(without, p.best.Member)
}

// bringBack says how the named voters can return. A member must be started, or its connection must be
// accepted or repaired. A former member must be listed again.
func (r *reporter) bringBack(names []string) string {
	var refused, away, gone, leaving, former, steps []string
	for _, name := range names {
		switch {
		case slices.Contains(r.local.Leaving, name) && !r.members.unheardLeaver(name):
			leaving = append(leaving, name)
		case !r.members.lists(name) && !r.members.unheardLeaver(name):
			former = append(former, name)
		case r.refusedLately(name):
			refused = append(refused, name)
		case r.signOfLife(name) != "":
			steps = append(steps, r.repairLink(name))
		case r.declaredGone(name):
			gone = append(gone, name)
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
	if len(gone) > 0 {
		steps = append(steps, r.replaceOrDelist(r.declaredGone))
	}
	if len(leaving) > 0 {
		steps = append(steps, fmt.Sprintf("remove `leaving = true` from the entry of %s on every node, and reload the nodes", list(leaving)))
	}
	if len(former) > 0 {
		steps = append(steps, fmt.Sprintf("add %s to the member list of every node again, and reload the nodes", list(former)))
	}
	return strings.Join(steps, "; ")
}

// startMissing says how missing members and former voters can return. Once all of them have been
// missing for AdviseTicks, it adds how to continue without them. It does not say so earlier, because
// members that start together miss each other for a moment.
func (r *reporter) startMissing() string {
	names := r.members.former(r.members.knownStores(), nil)
	patient := len(names) > 0 && r.now < uint64(r.options.AdviseTicks)
	for _, p := range r.members.peers {
		if !p.connected && r.members.lists(p.name) {
			names = append(names, p.name)
			patient = patient || r.now-p.lostAt < uint64(r.options.AdviseTicks)
		}
	}
	if len(names) == 0 {
		return ""
	}
	slices.Sort(names)
	patient = patient || slices.ContainsFunc(names, r.ranLately)
	advice := r.bringBack(names)
	survivors := r.core.founder.prospect(names)
	if patient || survivors.winner != nil || len(survivors.view) == 0 {
		return advice
	}
	return advice + fmt.Sprintf("; or, only if the state of %s is permanently lost, run %s %s", list(names), foundCommand(names, survivors.best.Member), outcome(survivors.best))
}

// outcome describes the result of a founding by the best survivor.
func outcome(best *Status) string {
	if best.Blank() {
		return "to start a NEW, EMPTY cluster"
	}
	return fmt.Sprintf("to continue with the data of %s", best.Member)
}

// sentence joins a reason and its remedy.
func sentence(reason, remedy string) string {
	if remedy == "" {
		return reason
	}
	return reason + "; " + remedy
}

// refusedLately reports whether a connection with that node was refused within the last AdviseTicks.
func (r *reporter) refusedLately(name string) bool {
	p := r.members.peer(name)
	at, told := r.refusedAt[name]
	return told && (p == nil || !p.connected) && r.now-at < uint64(r.options.AdviseTicks)
}

// running says which of the named members are connected or known to run, and whether one of them
// leads. It returns "" if none is.
func (r *reporter) running(names []string) string {
	var heard []string
	leads := ""
	for _, name := range names {
		p := r.members.peer(name)
		if r.refusedLately(name) || r.signOfLife(name) != "" || p != nil && p.connected {
			heard = append(heard, name)
		}
		if p != nil && p.role.Leading || name == r.unreachableLeader() {
			leads = fmt.Sprintf(" %s is the leader, so the cluster works without this command.", name)
		}
	}
	if len(heard) == 0 {
		return ""
	}
	return fmt.Sprintf("this node is connected to %s now.%s", list(heard), leads)
}

// revival describes an old lineage that serves beside the later lineage of holder.
func (r *reporter) revival(old, later protocol.Lineage, holder string) string {
	return fmt.Sprintf("old stores came back and revived lineage %s, which lineage %s had replaced; each has acknowledged writes that the other lacks, and those of the later one are on %s",
		old, later, holder)
}

// afterRevival is the advice after a revival. It never gives up the later lineage.
func (r *reporter) afterRevival(old protocol.Lineage, holder string) string {
	return fmt.Sprintf("to continue with the later lineage, run %s (acknowledged writes that only these stores hold are lost to the cluster; %s); "+
		"to merge it into the old one instead, stop %s, run `holdfast inspect --store DIR --export FILE` there and `holdfast import --add --file FILE`, then move its store directory away and start it",
		r.discardsOf(old), kept, holder)
}

// laterOf reports whether one of two lineages descends from the other. If so, it returns the older
// lineage and a member that holds the later one. One of the two must be this store's lineage.
func (r *reporter) laterOf(a, b protocol.Lineage) (old protocol.Lineage, holder string, ok bool) {
	other := a
	if a == r.local.Lineage {
		other = b
	}
	if r.core.successorOf(other, "") != nil {
		return other, r.options.Self, true
	}
	if p := r.members.succeeded(); p != nil && p.status.Lineage == other {
		return r.local.Lineage, p.name, true
	}
	return protocol.Lineage{}, "", false
}
