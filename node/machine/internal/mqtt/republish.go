package mqtt

import "holdfast/internal/mqtt/topictree"

// MayQueue reports whether a queue may take a message on a subject that a pattern covers. r may be nil.
func MayQueue(r *Registry, pattern string) bool {
	return r.IsOpen() && topictree.MayMatch(&r.filters, pattern)
}
