package topictree

import (
	"iter"
	"strings"
)

// The tree may change between two steps of these iterators. They may then leave out what was added or removed meanwhile.

// find returns the node of a key, or nil. The key "" stands for the root.
func (t *Tree[T]) find(key string) *node[T] {
	n := &t.root
	for more := key != ""; more && n != nil; {
		var token string
		token, key, more = strings.Cut(key, ".")
		n = n.child(token)
	}
	return n
}

// Children yields the tokens that follow a prefix in any key, in no particular order. The prefix "" stands for the root.
func (t *Tree[T]) Children(prefix string) iter.Seq[string] {
	return func(yield func(string) bool) {
		if n := t.find(prefix); n != nil {
			n.whileChildren(func(child *node[T]) bool { return yield(child.token) })
		}
	}
}

// Below yields the keys that continue a prefix other than "", in no particular order. Each is valid until the next step.
func (t *Tree[T]) Below(prefix string) iter.Seq[[]byte] {
	return func(yield func([]byte) bool) {
		const usualBytes = 256
		if n := t.find(prefix); n != nil {
			n.below(append(make([]byte, 0, usualBytes), prefix...), yield)
		}
	}
}

func (n *node[T]) below(prefix []byte, yield func([]byte) bool) bool {
	return n.whileChildren(func(child *node[T]) bool {
		key := append(append(prefix, '.'), child.token...)
		return (!child.hasValue || yield(key)) && child.below(key, yield)
	})
}

// whileChildren visits the children until visit returns false, and reports whether it has visited all.
func (n *node[T]) whileChildren(visit func(*node[T]) bool) bool {
	if n.only != nil {
		return visit(n.only)
	}
	for _, child := range n.children {
		if !visit(child) {
			return false
		}
	}
	return true
}
