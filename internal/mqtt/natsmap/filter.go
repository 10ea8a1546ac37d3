package natsmap

import (
	"strings"

	"holdfast/internal/mqtt/packet"
)

// Filter is a topic filter in the terms of NATS.
type Filter struct {
	// Pattern has "*" for "+", and ">" for "#". Unlike in NATS, a last ">" also matches its parent (MQTT-4.7.1-1).
	// Whoever matches must also keep a first wildcard from matching a subject that begins with "$" (MQTT-4.7.2-1).
	Pattern string
	// Group is the name of a shared subscription, or empty.
	Group string
}

// ParseFilter checks and translates a topic filter. An error is a [*packet.Error] with the reason TopicFilterInvalid.
func ParseFilter(filter string) (Filter, error) {
	var group string
	if shared, isShared := strings.CutPrefix(filter, packet.SharePrefix); isShared {
		group, filter, _ = strings.Cut(shared, "/")
		if group == "" || filter == "" || strings.ContainsAny(group, "+#") {
			return Filter{}, invalidFilter("a shared subscription must be $share/NAME/FILTER, without a wildcard in NAME (MQTT-4.8.2-2)")
		}
	}
	if filter == "" {
		return Filter{}, invalidFilter("the topic filter is empty (MQTT-4.7.3-1)")
	}
	if strings.Contains(filter[:len(filter)-1], "#") {
		return Filter{}, invalidFilter("the wildcard # must be the last level of a topic filter (MQTT-4.7.1-1)")
	}
	for level := range strings.SplitSeq(filter, "/") {
		if len(level) > 1 && strings.ContainsAny(level, "+#") {
			return Filter{}, invalidFilter("a wildcard must be a whole level of a topic filter (MQTT-4.7.1-1, MQTT-4.7.1-2)")
		}
	}
	pattern, err := translate(filter, "topic filter", packet.TopicFilterInvalid)
	if err != nil {
		return Filter{}, err
	}
	return Filter{Pattern: pattern, Group: group}, nil
}

func invalidFilter(text string) error {
	return &packet.Error{Reason: packet.TopicFilterInvalid, Text: text}
}

// String returns the topic filter as the client wrote it.
func (f Filter) String() string {
	var filter []byte
	if f.Group != "" {
		filter = append(filter, packet.SharePrefix+f.Group+"/"...)
	}
	for token := range strings.SplitSeq(f.Pattern, ".") {
		switch token {
		case "*":
			filter = append(filter, '+')
		case ">":
			filter = append(filter, '#')
		default:
			filter = appendLevel(filter, token)
		}
		filter = append(filter, '/')
	}
	return string(filter[:len(filter)-1])
}
