package natsmap

import (
	"slices"
	"strings"

	"holdfast/internal/feature"
)

// traits say how the subjects with some prefix differ from ordinary topics. Each has a predicate below.
type traits uint8

const (
	inbox traits = 1 << iota
	hidden
	internal
	reserved
)

// prefixes has the subjects that NATS programs use among themselves. A subject has the traits of all rows that it begins with.
// Each row begins with "$" or "_". The state machine asks for hidden subjects, so a further such row needs a new level.
var prefixes = [...]struct {
	text       string
	traits     traits
	hiddenFrom int // the cluster level, for IsHiddenAt
}{
	{text: "_INBOX", traits: inbox | hidden | internal},
	{text: "_R_.", traits: inbox | hidden | internal},  // of service imports
	{text: "_GR_.", traits: inbox | hidden | internal}, // of gateways
	{text: "_REPLY.", traits: inbox | hidden | internal, hiddenFrom: feature.PrivateInboxes},
	{text: "_SITE.", traits: inbox | hidden | internal, hiddenFrom: feature.PrivateInboxes},
	{text: "_STAN.", traits: hidden | internal | reserved},

	{text: "$", traits: hidden}, // MQTT-4.7.2-1
	{text: "$JS.", traits: internal | reserved},
	{text: "$JSC.", traits: internal | reserved},
	{text: "$NRG.", traits: internal | reserved},
	{text: "$MQTT.", traits: internal | reserved},
	{text: "$HOLDFAST.", traits: internal | reserved},
	{text: "$KV.", traits: internal},
	{text: "$O.", traits: internal},
	{text: "$OBJ.", traits: internal},
	{text: "$GR.", traits: internal},
	{text: "$SRV.", traits: internal},
	{text: "$SYS", traits: internal},
	{text: "$SYS.", traits: reserved},
	{text: "$share", traits: internal},
	{text: "$share.", traits: reserved},
}

// findPrefix returns the first row that gives a subject a trait, or -1.
func findPrefix(subject string, trait traits) int {
	if subject == "" || (subject[0] != '$' && subject[0] != '_') {
		return -1
	}
	for i := range prefixes {
		if prefixes[i].traits&trait != 0 && strings.HasPrefix(subject, prefixes[i].text) {
			return i
		}
	}
	return -1
}

// IsInbox reports whether a subject is one on which NATS clients, imports or gateways await responses.
func IsInbox(subject string) bool { return findPrefix(subject, inbox) >= 0 }

// IsReserved reports whether NATS or Holdfast take requests on a subject, or publish there in their own name.
func IsReserved(subject string) bool { return findPrefix(subject, reserved) >= 0 }

// IsInternal reports whether a subject belongs to an inbox, an API, a bucket, an object store, a site link or NATS Streaming,
// or begins with one of the configured prefixes. Only the rights of a NATS user can grant such a subject.
func IsInternal(subject string, configured []string) bool {
	begins := func(prefix string) bool { return strings.HasPrefix(subject, prefix) }
	return findPrefix(subject, internal) >= 0 || slices.ContainsFunc(configured, begins)
}

// IsHidden reports whether a subject is beyond the reach of the patterns that begin with a wildcard. The result may differ between
// releases, so the state machine must use IsHiddenAt.
func IsHidden(subject string) bool { return findPrefix(subject, hidden) >= 0 }

// IsHiddenAt is IsHidden as all members of a cluster with that level judge it.
func IsHiddenAt(subject string, level int) bool {
	row := findPrefix(subject, hidden)
	return row >= 0 && level >= prefixes[row].hiddenFrom
}
