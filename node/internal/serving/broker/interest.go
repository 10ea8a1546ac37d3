package broker

import "holdfast/node/internal/serving/broker/device"

// filterKey names a subscription: a pattern, and the group if it is shared.
type filterKey struct{ pattern, group string }

// interest tells the Router of each filter once, however many connections have it.
type interest struct {
	router device.Router
	users  map[filterKey]int
}

func (in *interest) add(key filterKey) {
	if in.users == nil {
		in.users = map[filterKey]int{}
	}
	in.users[key]++
	if in.users[key] == 1 {
		in.router.Listen(key.pattern, key.group, true)
	}
}

func (in *interest) remove(key filterKey) {
	in.users[key]--
	if in.users[key] == 0 {
		delete(in.users, key)
		in.router.Listen(key.pattern, key.group, false)
	}
}
