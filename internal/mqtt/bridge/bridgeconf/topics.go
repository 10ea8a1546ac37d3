package bridgeconf

import (
	"cmp"
	"slices"
	"strings"

	"holdfast/internal/mosquitto/conf"
	"holdfast/internal/mqtt/bridge"
	"holdfast/internal/mqtt/mqttlog"
	"holdfast/internal/mqtt/natsmap"
	"holdfast/internal/mqtt/topictree"
)

// topicLine has what follows the filter in Mosquitto's `topic FILTER DIRECTION QOS LOCAL_PREFIX REMOTE_PREFIX`.
type topicLine struct {
	direction     string
	qos           byte
	local, remote string
}

// parseTopic takes the parts that a line leaves out from t.
func (b *Bridge) parseTopic(at Place, line string, t topicLine) {
	const form = "a topic is FILTER [in|out|both [QOS [LOCAL_PREFIX REMOTE_PREFIX]]], with \"\" for an empty part"
	words := splitWords(line)
	if len(words) > 1 {
		t.direction = strings.ToLower(words[1])
	}
	isValid := len(words) > 0 && len(words) <= 5 && slices.Contains([]string{"in", "out", "both"}, t.direction)
	if !isValid || (len(words) > 2 && !slices.Contains([]string{"0", "1", "2"}, words[2])) {
		b.remark(Error, at, form)
		return
	}
	if len(words) > 2 {
		t.qos = words[2][0] - '0'
	}
	if len(words) > 3 {
		t.local, t.remote = words[3], strings.Join(words[4:], "")
	}
	isKept := b.queuesQoS0 && t.direction == "out"
	switch {
	case strings.HasPrefix(t.local+words[0], "$SYS/"): // addTopic says that no QoS helps
	case t.qos == 0 && b.cleanLine.IsSet() && t.direction != "in": // the block asks for that loss
	case t.qos == 0 && b.queuesQoS0 && t.direction == "both":
		b.remark(Warning, at, "the topic %q has QoS 0, so the far side may keep nothing for it while the line is down; give it QoS 1", words[0])
	case t.qos == 0 && !isKept:
		b.remark(Warning, at, "the topic %q has QoS 0, so it keeps nothing while the line is down; give it QoS 1", words[0])
	case t.qos == 2:
		b.remark(Note, at, "the topic %q crosses with QoS 1, so a message may arrive twice", words[0])
	}
	b.addTopic(at, words[0], t)
}

// splitWords keeps the blanks within quotes. A # after the first word begins a comment.
func splitWords(line string) (words []string) {
	for line != "" && (len(words) == 0 || line[0] != '#') {
		word, rest := conf.CutWord(line)
		if line[0] == '"' {
			word, rest, _ = strings.Cut(line[1:], `"`)
		}
		words = append(words, word)
		line = strings.TrimSpace(rest)
	}
	return words
}

func (b *Bridge) addTopic(at Place, filter string, t topicLine) {
	local, localErr := natsmap.ParseFilter(t.local + filter)
	remote, remoteErr := natsmap.ParseFilter(t.remote + filter)
	switch err := cmp.Or(localErr, remoteErr); {
	case err != nil:
		b.remark(Error, at, "the topic %q here, which is %q at the far side: %v", t.local+filter, t.remote+filter, err)
		return
	case strings.ContainsAny(t.local+t.remote, "+#"):
		b.remark(Error, at, "a prefix must have no wildcard")
	case local.Group+remote.Group != "":
		b.remark(Error, at, "a bridge cannot join a shared subscription; remove $share and its name")
	case strings.HasPrefix(local.Pattern, "$SYS."):
		b.remark(Warning, at, "the topics below $SYS here belong to each node, and do not cross; let a client publish their values on another topic")
	}
	if mistake, isFound := natsmap.MistakeInFilter(filter); isFound {
		b.remark(Warning, at, "%v", mistake)
		b.Mistakes = append(b.Mistakes, mistake)
	}
	qos := min(t.qos, 1)
	if t.direction != "in" {
		b.Out = b.addRoute(at, b.Out, mqttlog.Route{Pattern: local.Pattern, From: t.local, To: t.remote, QoS: qos})
	}
	if t.direction != "out" {
		b.In = b.addRoute(at, b.In, mqttlog.Route{Pattern: remote.Pattern, From: t.remote, To: t.local, QoS: qos})
	}
}

func (b *Bridge) addRoute(at Place, routes []mqttlog.Route, route mqttlog.Route) []mqttlog.Route {
	i := mqttlog.FindRoute(routes, route.Pattern)
	if i < 0 {
		b.noteOverruled(at, routes, route)
		return append(routes, route)
	}
	if routes[i].From != route.From || routes[i].To != route.To {
		b.remark(Error, at, "%q is listed twice with different prefixes, but a message crosses once; remove one", bridge.Filter(route))
	}
	routes[i].QoS = max(routes[i].QoS, route.QoS)
	return routes
}

// noteOverruled names the earlier lines of a block for which bridge.MapByPrefix and bridge.Map differ because of a new route.
func (b *Bridge) noteOverruled(at Place, earlier []mqttlog.Route, route mqttlog.Route) {
	if !b.IsBlock || route.From == route.To {
		return
	}
	for _, plain := range earlier {
		if !bridge.HasPrefix(plain) && topictree.Overlap(plain.Pattern, route.Pattern) {
			b.HasOverruledTopic = true
			b.remark(Warning, at, "a message that matches both %q and the earlier topic %q gets the prefixes of this line, as in Mosquitto; "+
				"move this line up, or separate the topics",
				bridge.Filter(route), bridge.Filter(plain))
		}
	}
}
