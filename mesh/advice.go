package mesh

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"holdfast/protocol"
)

// adviser words the remedies that alarms, errors and reports give. Every piece of advice names the
// command, the node that accepts it, and the data that it gives up. The tests follow the advice and
// check that it helps.
type adviser struct {
	*env
	refusedAt map[string]uint64 // by name, the tick of the last refused connection
}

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
func (ad *adviser) eitherStore(founder, holder protocol.Voter) string {
	if old, later, ok := ad.laterOf(ad.members.lineageOf(founder.Name), ad.members.lineageOf(holder.Name)); ok && later == founder.Name {
		return fmt.Sprintf("lineage %s was replaced by the lineage of %s while this store was offline; run %s (acknowledged writes that only this store holds are lost to the cluster; %s)",
			old, founder.Name, discardCommand(holder), kept)
	}
	if ad.members.archiveOf(founder.Name).usable() {
		return fmt.Sprintf("to continue with the archive of %s, run %s (acknowledged writes that only this store holds are lost to the "+
			"cluster; %s); to continue with the store instead, stop the other members, move their archive.dir away, and start them",
			founder.Name, discardCommand(holder), kept)
	}
	others := ad.members.survivors([]string{founder.Name})
	return fmt.Sprintf("decide which of the two stores to keep; to continue without the data that only %s holds, run %s (its acknowledged writes are lost to the cluster; %s); to keep that data and continue without the data that only %s holds, run %s and, once %s raises an alarm, %s",
		holder.Name, discardCommand(holder), kept, founder.Name, foundCommand([]string{founder.Name}, others.best.Member), founder.Name, discardCommand(founder))
}

// eitherLineage is the advice if two lineages are live. Both sides give the same text.
func (ad *adviser) eitherLineage(a, b protocol.Lineage) string {
	if old, holder, ok := ad.laterOf(a, b); ok {
		return ad.afterRevival(old, holder)
	}
	if cmp.Or(cmp.Compare(a.Epoch, b.Epoch), cmp.Compare(a.ID, b.ID)) > 0 {
		a, b = b, a
	}
	first := ""
	if _, differ := ad.members.describeLists(); differ {
		first = "use the same names in the member list of every node and reload them, "
	}
	return fmt.Sprintf("`found --without` named members that were still running, an old store came back, or a member ran alone before it was added to the member list; %sdecide which lineage to keep, and discard the other: to discard %s run %s, to discard %s run %s (acknowledged writes that only these stores hold are lost to the cluster; %s)",
		first, ad.describeLineage(a), ad.discardsOf(a), ad.describeLineage(b), ad.discardsOf(b), kept)
}

// describeLineage names a lineage and the end of its newest known log.
func (ad *adviser) describeLineage(l protocol.Lineage) string {
	var newest *Status
	for _, s := range ad.members.knownStores() {
		if s.Lineage == l && (newest == nil || s.compareLogs(newest) > 0) {
			newest = s
		}
	}
	if newest == nil {
		return l.String()
	}
	text := fmt.Sprintf("%s (its log ends at index %d", l, newest.LastIndex)
	if voters := len(newest.Configuration.Voters); voters < ad.members.majority() {
		text += fmt.Sprintf("; closed to writes, %d of %d members are voters", voters, ad.members.count())
	}
	return text + ")"
}

// discardsOf lists the commands that discard the known stores of a lineage.
func (ad *adviser) discardsOf(l protocol.Lineage) string {
	var commands []string
	for _, s := range ad.members.knownStores() {
		if s.Lineage == l {
			commands = append(commands, discardCommand(s.Voter()))
		}
	}
	return list(commands)
}

// instead is the advice after a `found` command was refused.
func (ad *adviser) instead(p *prospect, without []string) string {
	switch {
	case len(p.missing) > 0:
		more := slices.Sorted(slices.Values(slices.Concat(without, p.missing)))
		if slices.ContainsFunc(more, ad.ranLately) {
			return ad.bringBack(p.missing)
		}
		survivors := ad.members.survivors(more)
		return fmt.Sprintf("%s; or, only if the state of %s is permanently lost, run %s",
			ad.bringBack(p.missing), list(p.missing), foundCommand(more, survivors.best.Member))
	case p.winner != nil:
		return "no founding is needed"
	case p.differs:
		return "use the same names in the member list of every node, and reload the nodes"
	}
	return "run " + foundCommand(without, p.best.Member)
}

// bringBack says how the named voters can return. A member must be started, or its connection must be
// accepted or repaired. A former member must be listed again.
func (ad *adviser) bringBack(names []string) string {
	var refused, away, gone, leaving, former, steps []string
	for _, name := range names {
		switch {
		case slices.Contains(ad.local.Leaving, name) && !ad.members.unheardLeaver(name):
			leaving = append(leaving, name)
		case !ad.members.lists(name) && !ad.members.unheardLeaver(name):
			former = append(former, name)
		case ad.refusedLately(name):
			refused = append(refused, name)
		case ad.signOfLife(name) != "":
			steps = append(steps, ad.repairLink(name))
		case ad.declaredGone(name):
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
		steps = append(steps, ad.replaceOrDelist(ad.declaredGone))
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
func (ad *adviser) startMissing() string {
	names := ad.members.former(ad.members.knownStores(), nil)
	patient := len(names) > 0 && ad.now < uint64(ad.options.AdviseTicks)
	for _, p := range ad.members.peers {
		if !p.connected && ad.members.lists(p.name) {
			names = append(names, p.name)
			patient = patient || ad.now-p.lostAt < uint64(ad.options.AdviseTicks)
		}
	}
	if len(names) == 0 {
		return ""
	}
	slices.Sort(names)
	patient = patient || slices.ContainsFunc(names, ad.ranLately)
	advice := ad.bringBack(names)
	survivors := ad.members.survivors(names)
	if patient || survivors.winner != nil || len(survivors.view) == 0 {
		return advice
	}
	return advice + fmt.Sprintf("; or, only if the state of %s is permanently lost, run %s %s", list(names), foundCommand(names, survivors.best.Member), outcome(&survivors))
}

// outcome describes the result of a founding by the best survivor.
func outcome(p *prospect) string {
	switch newer := p.newerArchive(); {
	case p.fromArchive():
		return fmt.Sprintf("to continue with the archive of %s, which has the writes up to %s", p.best.Member, formatDate(p.archive.Date))
	case p.best.Blank():
		return "to start a NEW, EMPTY cluster"
	case newer != "":
		return fmt.Sprintf("to continue with the data of %s (%s)", p.best.Member, newer)
	}
	return fmt.Sprintf("to continue with the data of %s", p.best.Member)
}

// sentence joins a reason and its remedy.
func sentence(reason, remedy string) string {
	if remedy == "" {
		return reason
	}
	return reason + "; " + remedy
}

// noteRefusal records that a member or former voter runs, and that its connection was refused.
func (ad *adviser) noteRefusal(name string) {
	if ad.members.peer(name) != nil || slices.Contains(ad.members.former(ad.members.knownStores(), nil), name) {
		ad.refusedAt[name] = ad.now
	}
}

// refusedLately reports whether a connection with that node was refused within the last AdviseTicks.
func (ad *adviser) refusedLately(name string) bool {
	p := ad.members.peer(name)
	at, told := ad.refusedAt[name]
	return told && (p == nil || !p.connected) && ad.now-at < uint64(ad.options.AdviseTicks)
}

// running says which of the named members are connected or known to run, and whether one of them
// leads. It returns "" if none is.
func (ad *adviser) running(names []string) string {
	var heard []string
	leads := ""
	for _, name := range names {
		p := ad.members.peer(name)
		if ad.refusedLately(name) || ad.signOfLife(name) != "" || p != nil && p.connected {
			heard = append(heard, name)
		}
		if p != nil && p.role.Leading || name == ad.unreachableLeader() {
			leads = fmt.Sprintf(" %s is the leader, so the cluster works without this command.", name)
		}
	}
	if len(heard) == 0 {
		return ""
	}
	return fmt.Sprintf("this node is connected to %s now.%s", list(heard), leads)
}

// revival describes an old lineage that serves beside the later lineage of holder.
func (ad *adviser) revival(old, later protocol.Lineage, holder string) string {
	return fmt.Sprintf("old stores came back and revived lineage %s, which lineage %s had replaced; each has acknowledged writes that the other lacks, and those of the later one are on %s",
		old, later, holder)
}

// afterRevival is the advice after a revival. It never gives up the later lineage.
func (ad *adviser) afterRevival(old protocol.Lineage, holder string) string {
	return fmt.Sprintf("to continue with the later lineage, run %s (acknowledged writes that only these stores hold are lost to the cluster; %s); "+
		"to merge it into the old one instead, stop %s, run `holdfast inspect --store DIR --export FILE` there and `holdfast import --add --file FILE`, then move its store directory away and start it",
		ad.discardsOf(old), kept, holder)
}

// laterOf reports whether one of two lineages descends from the other. If so, it returns the older
// lineage and a member that holds the later one. One of the two must be this store's lineage.
func (ad *adviser) laterOf(a, b protocol.Lineage) (old protocol.Lineage, holder string, ok bool) {
	other := a
	if a == ad.local.Lineage {
		other = b
	}
	if ad.members.successorOf(other, "") != nil {
		return other, ad.options.Self, true
	}
	if p := ad.members.succeeded(); p != nil && p.status.Lineage == other {
		return ad.local.Lineage, p.name, true
	}
	return protocol.Lineage{}, "", false
}
