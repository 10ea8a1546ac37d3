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
	isStrict bool // Options.StrictPatterns
}

func (ld *loader) parseACL(file string, content []byte) *acl {
	a, user := &acl{byUser: map[string][]rule{}, isStrict: ld.options.StrictPatterns}, ""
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
	if !a.isStrict {
		ld.noteSlashes(file, a.patterns)
	}
	return a
}

// noteSlashes names the risk of a pattern such as own/%c/#. It gives the client pump/admin a part of the topics of the client pump.
func (ld *loader) noteSlashes(file string, patterns []rule) {
	grantsByName := func(r rule) bool {
		return r.grants != 0 && (strings.Contains(r.filter, "%c") || strings.Contains(r.filter, "%u"))
	}
	if slices.ContainsFunc(patterns, grantsByName) {
		ld.differ(conf.Line{File: file}.Problemf("a client ID or user name with a slash, such as pump/admin, can reach topics of pump " +
			"through a pattern, as in Mosquitto 2.0; unless your devices have such names, set strict_patterns = true in [mqtt]"))
	}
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
	parsed, err := natsmap.ParseFilter(strings.Replace(filter, "$share/", "share/", 1))
	switch {
	case err != nil:
		ld.refuse(line.Problemf("%v", err))
	case grants != 0 && ld.options.IsReserved != nil && ld.options.IsReserved(parsed.Pattern):
		ld.differ(line.Problemf("NATS reserves the topics %.100q, so a device can at most respond to a request there; use other topics", filter))
	}
	if mistake, isFound := natsmap.MistakeInFilter(filter); isFound {
		ld.warn(line.Problemf("%v", mistake))
	}
	return rule{filter, grants}
}

// Grants are the rights of one client. The first rule that concerns an action and a topic decides. The zero value permits nothing.
type Grants struct {
	isUnlimited bool
	lists       [2][]rule // of the user, and from the patterns
}

// IsUnlimited reports whether the listener has no ACL.
func (g Grants) IsUnlimited() bool { return g.isUnlimited }

// OwnBytes estimates the RAM of the rules that the patterns have made for this client. All clients of a user share the others.
func (g Grants) OwnBytes() (bytes int) {
	const ruleBytes = 64 // with the spare capacity of its list
	for _, r := range g.lists[1] {
		bytes += ruleBytes + len(r.filter)
	}
	return bytes
}

// Grants returns the rights of a client that has logged in.
func (l *Listener) Grants(user, clientID string) Grants {
	if l.acl == nil {
		return Grants{isUnlimited: true}
	}
	return Grants{lists: [2][]rule{l.acl.byUser[user], l.acl.fillPatterns(user, clientID)}}
}

// maxPrefixes bounds the denials that one pattern makes for a client, because the client chooses its ID.
const maxPrefixes = 64

// fillPatterns returns the rules that the patterns make for a client. A slash in a name puts the client's topics among those of
// a shorter name, as pump/admin lies within pump. So a denial also applies for each such prefix.
func (a *acl) fillPatterns(user, clientID string) (filled []rule) {
	if strings.ContainsAny(user+clientID, "+#") { // it would widen a pattern
		return nil
	}
	names := strings.NewReplacer("%u", user, "%c", clientID)
	for _, pattern := range a.patterns {
		if user == "" && strings.Contains(pattern.filter, "%u") {
			continue
		}
		filter := names.Replace(pattern.filter)
		addsLevels := strings.Count(filter, "/") > strings.Count(pattern.filter, "/")
		switch {
		case addsLevels && pattern.grants == 0:
			users, clientIDs := prefixesFor(pattern, "%u", user), prefixesFor(pattern, "%c", clientID)
			if len(users)*len(clientIDs) > maxPrefixes {
				return nil // no grant may outlast its denials
			}
			filled = appendDenials(filled, pattern, users, clientIDs)
		case !addsLevels || !a.isStrict:
			filled = append(filled, rule{filter, pattern.grants})
		}
	}
	return filled
}

// prefixesFor returns a name and, if the pattern has its placeholder, the parts before each of its slashes.
func prefixesFor(pattern rule, placeholder, name string) []string {
	prefixes := []string{name}
	if !strings.Contains(pattern.filter, placeholder) {
		return prefixes
	}
	for end := 1; end < len(name); end++ { // nobody has the empty name
		if name[end] == '/' {
			prefixes = append(prefixes, name[:end])
		}
	}
	return prefixes
}

func appendDenials(rules []rule, pattern rule, users, clientIDs []string) []rule {
	for _, user := range users {
		for _, clientID := range clientIDs {
			rules = append(rules, rule{filter: strings.NewReplacer("%u", user, "%c", clientID).Replace(pattern.filter)})
		}
	}
	return rules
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
