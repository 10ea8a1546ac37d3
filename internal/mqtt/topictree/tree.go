// Package topictree matches MQTT topics with filters. Both are in their NATS form: tokens between dots, with * for one
// token and > for the rest. Two rules come from MQTT:
//
//   - A last token > also matches its parent (MQTT-4.7.1-2).
//   - A pattern that begins with a wildcard matches no subject that begins with $ (MQTT-4.7.2-1).
//
// A tree holds either patterns, and is searched with Match, or subjects, and is searched with Covered.
package topictree

import (
	"math"
	"strings"

	"holdfast/internal/sorted"
)

const (
	anyToken = "*"
	anyTail  = ">"
)

// Tree has a value for each of its keys. The zero Tree is empty.
type Tree[T any] struct {
	root        node[T]
	keys, nodes int
	orders      map[*node[T]]*sorted.Set // the tokens of the children of wide nodes; nil unless the tree is Browsable
}

// node keeps a single child without a map, because most nodes have at most one.
type node[T any] struct {
	token    string
	only     *node[T]
	children map[string]*node[T]
	value    T
	hasValue bool
	keys     uint32 // its own, and those below it
}

func (n *node[T]) child(token string) *node[T] {
	if n.only != nil && n.only.token == token {
		return n.only
	}
	return n.children[token]
}

func (n *node[T]) addChild(token string) *node[T] {
	child := &node[T]{token: strings.Clone(token)}
	switch {
	case n.children != nil:
		n.children[child.token] = child
	case n.only == nil:
		n.only = child
	default:
		n.children = map[string]*node[T]{n.only.token: n.only, child.token: child}
		n.only = nil
	}
	return child
}

func (n *node[T]) removeChild(token string) {
	n.only = nil
	delete(n.children, token)
	if len(n.children) == 0 {
		n.children = nil
	}
}

// Len returns the number of keys.
func (t *Tree[T]) Len() int { return t.keys }

// Nodes returns the number of tokens in all keys. Those of a common beginning count once.
func (t *Tree[T]) Nodes() int { return t.nodes }

// Get returns the value of a key, or nil. The pointer is valid until the key is deleted.
func (t *Tree[T]) Get(key string) *T {
	n := &t.root
	for token := range strings.SplitSeq(key, ".") {
		n = n.child(token)
		if n == nil {
			return nil
		}
	}
	if !n.hasValue {
		return nil
	}
	return &n.value
}

// Put is like Get, but adds a missing key with the zero value.
func (t *Tree[T]) Put(key string) (value *T, added bool) {
	if value := t.Get(key); value != nil {
		return value, false
	}
	n := &t.root
	for token := range strings.SplitSeq(key, ".") {
		child := n.child(token)
		if child == nil {
			child = n.addChild(token)
			t.addToOrder(n, child.token)
			t.nodes++
		}
		n = child
		n.keys++
	}
	n.hasValue = true
	t.keys++
	return &n.value, true
}

// Delete removes a key, if the tree has it.
func (t *Tree[T]) Delete(key string) {
	if t.deleteBelow(&t.root, key) {
		t.keys--
	}
}

func (t *Tree[T]) deleteBelow(n *node[T], key string) (found bool) {
	token, rest, more := strings.Cut(key, ".")
	child := n.child(token)
	if child == nil {
		return false
	}
	if more {
		found = t.deleteBelow(child, rest)
	} else {
		var zero T
		found = child.hasValue
		child.value = zero
		child.hasValue = false
	}
	if found {
		child.keys--
	}
	if child.keys == 0 {
		n.removeChild(token)
		t.removeFromOrder(n, token)
		t.nodes--
	}
	return found
}

// Match appends the values of the patterns that match a subject. Their order depends only on the patterns.
func (t *Tree[T]) Match(dst []*T, subject string) []*T {
	if t.keys == 0 {
		return dst
	}
	return t.root.match(dst, subject, !strings.HasPrefix(subject, "$"))
}

func (n *node[T]) match(dst []*T, subject string, wildcards bool) []*T {
	token, rest, more := strings.Cut(subject, ".")
	var children [2]*node[T]
	if token != anyToken && token != anyTail { // a NATS client can publish to such a subject
		children[0] = n.child(token)
	}
	if wildcards {
		dst = n.child(anyTail).appendValue(dst)
		children[1] = n.child(anyToken)
	}
	for _, child := range children {
		switch {
		case child == nil:
		case more:
			dst = child.match(dst, rest, true)
		default:
			dst = child.appendValue(dst)
			dst = child.child(anyTail).appendValue(dst)
		}
	}
	return dst
}

func (n *node[T]) appendValue(dst []*T) []*T {
	if n == nil || !n.hasValue {
		return dst
	}
	return append(dst, &n.value)
}

// Covered calls visit with the value of each subject that a pattern matches, in no particular order.
func (t *Tree[T]) Covered(pattern string, visit func(*T)) {
	t.CoveredWithin(pattern, math.MaxInt, visit)
}

// CoveredWithin is Covered, but gives up after a number of nodes. Its results depend only on the keys. The values that an
// incomplete search visits do not.
func (t *Tree[T]) CoveredWithin(pattern string, maxNodes int, visit func(*T)) (nodes int, isComplete bool) {
	left := maxNodes
	t.root.covered(pattern, true, &left, visit)
	return maxNodes - max(left, 0), left >= 0
}

func (n *node[T]) covered(pattern string, isRoot bool, left *int, visit func(*T)) {
	token, rest, more := strings.Cut(pattern, ".")
	if token == anyTail {
		rest = anyTail
		more = true
		if n.hasValue {
			visit(&n.value)
		}
	}
	descend := func(child *node[T]) {
		*left--
		switch {
		case more:
			child.covered(rest, false, left, visit)
		case child.hasValue:
			visit(&child.value)
		}
	}
	if token != anyToken && token != anyTail {
		if child := n.child(token); child != nil {
			descend(child)
		}
		return
	}
	n.whileChildren(func(child *node[T]) bool {
		if !isRoot || !strings.HasPrefix(child.token, "$") {
			descend(child)
		}
		return *left >= 0
	})
}

// Matches reports whether Covered would find a subject.
func Matches(pattern, subject string) bool {
	for isRoot := true; ; isRoot = false {
		wanted, patternRest, patternGoesOn := strings.Cut(pattern, ".")
		token, subjectRest, subjectGoesOn := strings.Cut(subject, ".")
		isWild := wanted == anyToken || wanted == anyTail
		switch {
		case isWild && isRoot && strings.HasPrefix(token, "$"), !isWild && wanted != token:
			return false
		case wanted == anyTail:
			return true
		case !patternGoesOn || !subjectGoesOn:
			return patternGoesOn == subjectGoesOn || patternRest == anyTail
		}
		pattern, subject = patternRest, subjectRest
	}
}
