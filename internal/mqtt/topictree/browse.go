package topictree

import (
	"iter"
	"maps"
	"slices"
	"strings"

	"holdfast/internal/sorted"
)

// wideChildren is the number of children from which a node of a Browsable tree keeps them in order.
const wideChildren = 128

// Browsable returns an empty Tree whose Children need not sort a wide level. It takes some memory for that.
func Browsable[T any]() Tree[T] { return Tree[T]{orders: map[*node[T]]*sorted.Set{}} }

// addToOrder follows the addition of a child.
func (t *Tree[T]) addToOrder(n *node[T], token string) {
	switch order := t.orders[n]; {
	case order != nil:
		order.Add(token)
	case t.orders != nil && len(n.children) >= wideChildren:
		order = &sorted.Set{}
		for _, token := range slices.Sorted(maps.Keys(n.children)) {
			order.Add(token)
		}
		t.orders[n] = order
	}
}

// removeFromOrder follows the removal of a child. A node keeps its order while it has any child, because an iterator may use it.
func (t *Tree[T]) removeFromOrder(n *node[T], token string) {
	if order := t.orders[n]; order != nil {
		order.Remove(token)
		if n.children == nil {
			delete(t.orders, n)
		}
	}
}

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

// Children yields the tokens that follow a prefix in any key, in order from first on. The prefix "" stands for the root.
func (t *Tree[T]) Children(prefix, first string) iter.Seq[string] {
	n := t.find(prefix)
	if order := t.orders[n]; order != nil {
		return order.From(first)
	}
	var tokens []string
	if n != nil {
		n.whileChildren(func(child *node[T]) bool {
			if child.token >= first {
				tokens = append(tokens, child.token)
			}
			return true
		})
	}
	slices.Sort(tokens)
	return slices.Values(tokens)
}

// CountBelow returns the number of keys that Below yields.
func (t *Tree[T]) CountBelow(prefix string) int {
	switch n := t.find(prefix); {
	case n == nil:
		return 0
	case n.hasValue:
		return int(n.keys) - 1
	default:
		return int(n.keys)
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
