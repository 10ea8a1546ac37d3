package access

import (
	"slices"
	"strings"

	"holdfast/internal/mosquitto/conf"
	"holdfast/internal/mqtt/natsmap"
)

// Action is a set of the uses of a topic.
type Action uint8

// The actions.
const (
	Read Action = 1 << iota
	Write
)

var actions = map[string]Action{"read": Read, "write": Write, "readwrite": Read | Write, "deny": 0}

// rule denies every action if it grants none.
type rule struct {
	filter string
	grants Action
}

func (r rule) concerns(action Action) bool { return r.grants == 0 || r.grants&action != 0 }

// acl is an ACL file. The denials come first in each list.
type acl struct {
	byUser   map[string][]rule // "" stands for the anonymous clients
	patterns []rule
}

func (ld *loader) parseACL(file string, content []byte) *acl {
	a, user := &acl{byUser: map[string][]rule{}}, ""
	for number, text := range conf.Lines(content) {
		switch key, value := conf.CutWord(text); {
		case key == "user" && value != "":
			user = value
		case key == "topic":
			a.byUser[user] = append(a.byUser[user], ld.parseRule(conf.Line{File: file, Number: number, Value: value}))
		case key == "pattern":
			a.patterns = append(a.patterns, ld.parseRule(conf.Line{File: file, Number: number, Value: value}))
		default:
			ld.refuse(conf.Problem{File: file, Line: number, Text: "the line must be `user NAME`, `topic ACCESS TOPIC` or `pattern ACCESS TOPIC`"})
		}
	}
	denialsFirst := func(a, b rule) int { return int(a.grants) - int(b.grants) }
	for _, rules := range a.byUser {
		slices.SortStableFunc(rules, denialsFirst)
	}
	slices.SortStableFunc(a.patterns, denialsFirst)
	return a
}

func (ld *loader) parseRule(line conf.Line) rule {
	word, filter := conf.CutWord(line.Value)
	if filter == "" {
		word, filter = "readwrite", word
	}
	grants, isKnown := actions[word]
	if !isKnown {
		ld.refuse(line.Problemf("the access must be read, write, readwrite or deny"))
	}
	// Here $share is an ordinary level, although no topic has it.
	if _, err := natsmap.ParseFilter(strings.Replace(filter, "$share/", "share/", 1)); err != nil {
		ld.refuse(line.Problemf("%v", err))
	}
	return rule{filter, grants}
}

// Grants are the rights of one client. The first rule that concerns an action and a topic decides. The zero value permits nothing.
type Grants struct {
	isUnlimited bool
	lists       [2][]rule // of the user, and from the patterns
}

// Grants returns the rights of a client that has logged in.
func (l *Listener) Grants(user, clientID string) Grants {
	if l.acl == nil {
		return Grants{isUnlimited: true}
	}
	var filled []rule
	names := strings.NewReplacer("%u", user, "%c", clientID)
	hasWildcard := strings.ContainsAny(user+clientID, "+#") // it would widen a pattern
	for _, pattern := range l.acl.patterns {
		if !hasWildcard && (user != "" || !strings.Contains(pattern.filter, "%u")) {
			filled = append(filled, rule{names.Replace(pattern.filter), pattern.grants})
		}
	}
	return Grants{lists: [2][]rule{l.acl.byUser[user], filled}}
}

// Permit takes the subject of a topic. It judges the topic, because several subjects of NATS clients can stand for one.
func (g *Grants) Permit(action Action, subject string) bool {
	if g.isUnlimited {
		return true
	}
	var space [128]byte
	topic, hasTopic := natsmap.AppendTopic(space[:0], subject)
	if !hasTopic {
		return false
	}
	text := string(topic)
	for _, list := range g.lists {
		for _, r := range list {
			if r.concerns(action) && covers(r.filter, text) {
				return r.grants != 0
			}
		}
	}
	return false
}

// areApart applies MQTT-4.7.2-1: no wildcard matches a first level that begins with $.
func areApart(a, b string) bool { return strings.HasPrefix(a, "$") != strings.HasPrefix(b, "$") }

// covers reports whether a filter matches a topic, or all topics of another filter.
func covers(filter, topic string) bool {
	if areApart(filter, topic) {
		return false
	}
	for filter != "#" {
		wanted, filterRest, filterGoesOn := strings.Cut(filter, "/")
		level, topicRest, topicGoesOn := strings.Cut(topic, "/")
		if wanted != level && (wanted != "+" || level == "#") {
			return false
		}
		if !filterGoesOn || !topicGoesOn {
			return filterGoesOn == topicGoesOn || filterRest == "#"
		}
		filter, topic = filterRest, topicRest
	}
	return true
}
