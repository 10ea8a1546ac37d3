package mesh

import (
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
