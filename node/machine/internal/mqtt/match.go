package mqtt

import (
	"slices"

	"holdfast/internal/feature"
	"holdfast/internal/mqtt/natsmap"
)

func (r *Registry) hasDeviceRules() bool { return r.all.Level() >= feature.DeviceRules }

// match sets r.matches to the subscribers of a subject.
func (r *Registry) match(subject string) {
	r.matches = r.filters.Match(r.matches[:0], subject)
	if natsmap.IsHidden(subject) && r.hasDeviceRules() {
		r.matches = slices.DeleteFunc(r.matches, func(of *subscribers) bool { return natsmap.IsWild(of.pattern) })
	}
}
