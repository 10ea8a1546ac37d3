package broker

import (
	"cmp"
	"strings"

	"holdfast/node/mqtt/broker/device"
	"holdfast/node/serving/frontend"
)

// filterKey names a subscription: a pattern, and the group if it is shared.
type filterKey struct{ pattern, group string }

func compareFilters(a, b filterKey) int {
	return cmp.Or(cmp.Compare(a.pattern, b.pattern), cmp.Compare(a.group, b.group))
}

const (
	// interestBytes is the interest in a filter, with its last level.
	interestBytes = 1728
	// plainInterestBytes takes its place for a filter that has no group, and does not end in #.
	plainInterestBytes = 1344
	// levelBytes is each further level that no other filter begins with, in the trees of the NATS server and of the broker.
	levelBytes = 768
)

// memory estimates the RAM that the NATS server takes for the interest in a filter, in bytes.
func (k filterKey) memory() int64 {
	bytes := 8 * len(k.pattern)
	switch {
	case k.group != "": // depthMemory does not know this filter
		bytes += interestBytes + strings.Count(k.pattern, ".")*levelBytes
	case strings.HasSuffix(k.pattern, ">"):
		bytes += interestBytes
	default:
		bytes += plainInterestBytes
	}
	return int64(bytes)
}

// depthMemory estimates the RAM of the further levels of all filters.
func (m *matcher) depthMemory() int64 {
	return int64(m.filters.Nodes()-m.filters.Len()) * levelBytes
}

// interest tells the Router of each filter once, however many connections have it.
//
// The end of an interest takes the NATS server some microseconds, and one connection may leave 20,000 behind. So release ends
// them in slices. Until then the host hears messages that match no subscription, which harms nobody. The interest of a group
// ends at once, because it would take messages from the other members.
type interest struct {
	router    device.Router
	admission frontend.Admission
	users     map[filterKey]int
	unused    map[string]bool // the patterns without a user to which the router still listens
	ending    []string        // has each of those, and some that are in use again
}

func (in *interest) add(key filterKey) {
	if in.users == nil {
		in.users = map[filterKey]int{}
	}
	in.users[key]++
	if in.users[key] > 1 {
		return
	}
	in.admission.ChargeReaders(key.memory())
	if key.group == "" && in.unused[key.pattern] {
		delete(in.unused, key.pattern)
	} else {
		in.router.Listen(key.pattern, key.group, true)
	}
}

func (in *interest) remove(key filterKey) {
	in.users[key]--
	if in.users[key] > 0 {
		return
	}
	delete(in.users, key)
	in.admission.ChargeReaders(-key.memory())
	if key.group != "" {
		in.router.Listen(key.pattern, key.group, false)
		return
	}
	if in.unused == nil {
		in.unused = map[string]bool{}
	}
	in.unused[key.pattern] = true
	in.ending = append(in.ending, key.pattern)
}

// release ends at most so many unused interests. It takes the newest first, so that the end of a large connection delays no later UNSUBSCRIBE.
func (in *interest) release(most int) {
	rest := max(len(in.ending)-most, 0)
	for _, pattern := range in.ending[rest:] {
		if in.unused[pattern] {
			delete(in.unused, pattern)
			in.router.Listen(pattern, "", false)
		}
	}
	in.ending = in.ending[:rest]
	if rest == 0 {
		in.ending, in.unused = nil, nil
	}
}
