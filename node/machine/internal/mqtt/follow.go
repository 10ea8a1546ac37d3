package mqtt

import (
	"slices"
	"strings"

	"holdfast/internal/mqtt/mqttlog"
	"holdfast/internal/mqtt/topictree"
)

// This file decides which subscriptions share a list. If several filters of a session match a message, only the one that
// precedes the others queues it. So the spans of a session have no message in common, and their sizes add up.

// fewLists is how many lists of one pattern are searched one by one.
const fewLists = 16

// listKey is what decides the messages of a list, besides its pattern.
type listKey struct {
	rights mqttlog.Rights
	except string // the overlapping patterns that precede it in its sessions, each between two spaces
}

// takes reports whether a list gets the message that has the Registry's matches.
func (r *Registry) takes(key listKey, subject string) bool {
	isExcepted := func(of *subscribers) bool { return strings.Contains(key.except, " "+of.pattern+" ") }
	return key.rights.Permit(subject) && (key.except == "" || !slices.ContainsFunc(r.matches, isExcepted))
}

// fillsQueue reports whether a subscription puts messages into the queue of its own session.
func (sub *Subscription) fillsQueue() bool { return sub.QoS > 0 && sub.Group == "" }

func (sub *Subscription) shadows(other *Subscription) bool {
	return sub.fillsQueue() && topictree.Precedes(sub.Pattern, other.Pattern) && topictree.Overlap(sub.Pattern, other.Pattern)
}

// listKey looks only at the patterns that continue some first tokens of this one with a wildcard, because no other precedes it.
func (sub *Subscription) listKey() listKey {
	var except []string
	all, tokens := sub.session.Subscriptions, sub.Pattern+"."
	for end := 0; end <= len(tokens) && len(all) > 1; end++ {
		if end > 0 && tokens[end-1] != '.' {
			continue
		}
		for _, prefix := range [...]string{tokens[:end] + ">", tokens[:end] + "*"} {
			if strings.HasPrefix(tokens, prefix+".") { // those patterns differ at a later token
				continue
			}
			at, _ := findFilter(all, &mqttlog.Subscription{Pattern: prefix})
			for ; at < len(all) && strings.HasPrefix(all[at].Pattern, prefix); at++ {
				if all[at].shadows(sub) {
					except = append(except, " "+all[at].Pattern+" ")
				}
			}
		}
	}
	return listKey{rights: sub.Rights, except: strings.Join(except, "")}
}

// follow gives an idle subscription a span, which begins with the message being published.
func (r *Registry) follow(sub *Subscription) *list {
	key := sub.listKey()
	sp := &span{next: r.nextOrder, end: openEnd, options: sub.Subscription}
	if l := r.filters.Get(sub.Pattern).findList(key); l != nil {
		sp.list = l
	} else {
		sp.list = &list{registry: r, id: r.takeID(), pattern: sub.Pattern, key: key}
	}
	sub.startFollowing(sp)
	sub.session.addSpan(sp)
	return sp.list
}

// startFollowing comes before addSpan.
func (sub *Subscription) startFollowing(sp *span) {
	of := sub.session.registry.filters.Get(sub.Pattern)
	of.removeIdle(sub)
	if len(sp.list.followers) == 0 {
		of.addList(sp.list)
	}
	sub.span = sp
	sp.sub = sub
}

// stopFollowing ends the closing of a span.
func (sub *Subscription) stopFollowing() {
	of := sub.session.registry.filters.Get(sub.Pattern)
	of.addIdle(sub)
	if l := sub.span.list; len(l.followers) == 0 {
		of.removeList(l)
	}
	sub.span.sub = nil
	sub.span = nil
}

// findList returns the list of the open spans with a key, or nil.
func (of *subscribers) findList(key listKey) *list {
	if of.byKey != nil {
		return of.byKey[key]
	}
	if at := slices.IndexFunc(of.lists, func(l *list) bool { return l.key == key }); at >= 0 {
		return of.lists[at]
	}
	return nil
}

func (of *subscribers) addList(l *list) {
	of.lists = append(of.lists, l)
	switch {
	case of.byKey != nil:
		of.byKey[l.key] = l
	case len(of.lists) > fewLists:
		of.byKey = map[listKey]*list{}
		for _, one := range of.lists {
			of.byKey[one.key] = one
		}
	}
}

func (of *subscribers) removeList(l *list) {
	of.lists = without(of.lists, l)
	delete(of.byKey, l.key)
	if len(of.lists) < fewLists/2 {
		of.byKey = nil
	}
}

func (of *subscribers) addIdle(sub *Subscription) {
	of.idle = slices.Insert(of.idle, findSession(of.idle, sub.session), sub)
}

func (of *subscribers) removeIdle(sub *Subscription) {
	at := findSession(of.idle, sub.session)
	if at == 0 && len(of.idle) > 1 { // a fleet begins to follow in this order, and moving the rest each time would be quadratic
		of.idle[0] = nil
		of.idle = of.idle[1:]
		return
	}
	of.idle = slices.Delete(of.idle, at, at+1)
}

// closeAffected closes the spans whose keys depend on a subscription that begins or ends.
func (sub *Subscription) closeAffected() {
	if sub.span != nil {
		sub.span.close()
	}
	if !sub.hasWildcard() {
		return
	}
	for _, sp := range sub.session.spans {
		if sp.sub != nil && sub.shadows(sp.sub) {
			sp.close()
		}
	}
}

// openList returns the list of a group, which has at most one span. It shares the list with nobody.
func (g *Group) openList() *list {
	if r := g.registry; len(g.spans) == 0 {
		l := &list{registry: r, id: r.takeID(), pattern: g.Pattern}
		g.addSpan(&span{list: l, next: r.nextOrder, end: openEnd, options: mqttlog.Subscription{Pattern: g.Pattern}})
	}
	return g.spans[0].list
}
