package mesh

import (
	"fmt"
	"slices"
	"strings"

	"holdfast/protocol"
)

// alarm is a problem that only an operator can fix. It stays raised while its cause is seen at least
// every patience × RetryTicks.
type alarm struct {
	key    string // KIND/SUBJECT
	text   string // what happened
	remedy string // which command on which node, and what it gives up
	seen   uint64 // tick at which its cause was seen last
}

// alarms are the raised alarms. Only one rule depends on them: a discard needs an alarm (rule P7).
type alarms struct {
	*env
	raised []alarm // sorted by key
}

// raise raises an alarm, or renews it.
func (as *alarms) raise(key, text, remedy string) {
	i, found := slices.BinarySearchFunc(as.raised, key, func(a alarm, key string) int { return strings.Compare(a.key, key) })
	if found {
		as.raised[i].text, as.raised[i].remedy, as.raised[i].seen = text, remedy, as.now
		return
	}
	as.raised = slices.Insert(as.raised, i, alarm{key: key, text: text, remedy: remedy, seen: as.now})
	as.event(Alarm, sentence(text, remedy), "alarm", key, "store", as.local.Store, "lineage", as.local.Lineage, "epoch", as.local.Epoch)
}

// watchStrangers raises an alarm if this node is connected to a node of another working cluster. For a
// listed node, only a follower does so. The leader has its alarm about a rival, but may not list that node.
func (as *alarms) watchStrangers() {
	for _, p := range as.members.peers {
		switch {
		case p.role.Leader == "" || p.status.Lineage == as.local.Lineage:
		case as.members.secededFrom(p.status.Lineage):
			as.raiseSecession(p.status.Lineage)
		case p.member || as.leader() == "":
		case as.members.departed(p.name):
			as.raise("stranger/"+p.name, fmt.Sprintf("%s is no longer a member, and runs another cluster: lineage %s, which %s leads; this cluster does not have the writes of that one", p.name, p.status.Lineage, p.role.Leader),
				exportAdvice(p.name)+"; then delete its entry from the member list of every node, and reload the nodes")
		case !as.local.Leader:
			as.raise("stranger/"+p.name, fmt.Sprintf("%s is in the member list of this node, but belongs to another cluster: lineage %s, which %s leads", p.name, p.status.Lineage, p.role.Leader),
				fmt.Sprintf("a new member needs an empty store: %s, then move its store directory away and start it", exportAdvice(p.name)))
		}
	}
}

// raiseSecession raises the alarm of a lineage that a removed member has founded beside its old cluster.
func (as *alarms) raiseSecession(old protocol.Lineage) {
	as.raise("seceded/"+old.String(), fmt.Sprintf("this node runs a second cluster: `found --without` was run on a member that the original cluster has removed, and that cluster still works in lineage %s", old),
		"to keep both clusters, give this one another secret; otherwise "+exportAdvice(as.options.Self))
}

// sweep clears the alarms whose cause is gone.
func (as *alarms) sweep() {
	as.raised = slices.DeleteFunc(as.raised, func(a alarm) bool {
		over := as.now > a.seen+as.retry(patience)
		if over {
			as.event(Info, "alarm cleared", "alarm", a.key, "store", as.local.Store, "lineage", as.local.Lineage)
		}
		return over
	})
}

// callingForDiscard returns an alarm that calls for `holdfast discard` of this store, or nil.
func (as *alarms) callingForDiscard() *alarm {
	for i := range as.raised {
		if kind, _, _ := strings.Cut(as.raised[i].key, "/"); kind == "stay" || kind == "leave" || kind == "rival" || kind == "revived" {
			return &as.raised[i]
		}
	}
	return nil
}

// sentences returns each alarm with its remedy.
func (as *alarms) sentences() (all []string) {
	for _, a := range as.raised {
		all = append(all, sentence(a.text, a.remedy))
	}
	return all
}
