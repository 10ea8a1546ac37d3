package mesh

import (
	"fmt"
	"slices"
	"strings"
)

// alarm is a problem that only an operator can fix. It stays raised while its cause is seen at least
// every patience × RetryTicks.
type alarm struct {
	key    string // KIND/SUBJECT
	text   string // what happened
	remedy string // which command on which node, and what it gives up
	seen   uint64 // tick at which its cause was seen last
}

// alarm raises an alarm, or renews it.
func (r *reporter) alarm(key, text, remedy string) {
	i, found := slices.BinarySearchFunc(r.alarms, key, func(a alarm, key string) int { return strings.Compare(a.key, key) })
	if found {
		r.alarms[i].text, r.alarms[i].remedy, r.alarms[i].seen = text, remedy, r.now
		return
	}
	r.alarms = slices.Insert(r.alarms, i, alarm{key: key, text: text, remedy: remedy, seen: r.now})
	r.event(Alarm, sentence(text, remedy), "alarm", key, "store", r.local.Store, "lineage", r.local.Lineage, "epoch", r.local.Epoch)
}

// alarmOfHalt raises the alarm of a halted store whose log has entries that the successor lacks.
func (r *reporter) alarmOfHalt(h *halt) {
	r.alarm("revived/"+h.holder,
		fmt.Sprintf("this node has stopped serving: lineage %s on %s has replaced its lineage %s and has other members; its log from index %d on may hold acknowledged writes that the later lineage lacks",
			h.lineage, h.holder, r.local.Lineage, h.base.Index+1),
		fmt.Sprintf("to continue with the later lineage, %s; to make it a member there, also add it to that member list and run %s; to continue with the old lineage instead, stop the nodes of the later one, move their store directories away, and start them with the old member list",
			exportAdvice(r.options.Self), discardCommand(r.local.Voter())))
}

// watchStrangers raises an alarm on a follower that is connected to a node of another working cluster.
// The leader raises its own alarm, but it may not have that node in its list.
func (r *reporter) watchStrangers() {
	for _, p := range r.members.peers {
		if p.member || p.role.Leader == "" || p.status.Lineage == r.local.Lineage || r.local.Leader || r.leader() == "" {
			continue
		}
		r.alarm("stranger/"+p.name, fmt.Sprintf("%s is in the member list of this node, but belongs to another cluster: lineage %s, which %s leads", p.name, p.status.Lineage, p.role.Leader),
			fmt.Sprintf("a new member needs an empty store: %s, then move its store directory away and start it", exportAdvice(p.name)))
	}
}

// sweepAlarms clears the alarms whose cause is gone.
func (r *reporter) sweepAlarms() {
	r.alarms = slices.DeleteFunc(r.alarms, func(a alarm) bool {
		over := r.now > a.seen+r.retry(patience)
		if over {
			r.event(Info, "alarm cleared", "alarm", a.key, "store", r.local.Store, "lineage", r.local.Lineage)
		}
		return over
	})
}

// ownAlarm returns an alarm that calls for `holdfast discard` of this store, or nil.
func (r *reporter) ownAlarm() *alarm {
	for i := range r.alarms {
		if kind, _, _ := strings.Cut(r.alarms[i].key, "/"); kind == "stay" || kind == "leave" || kind == "rival" || kind == "revived" {
			return &r.alarms[i]
		}
	}
	return nil
}
