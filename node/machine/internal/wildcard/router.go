package wildcard

import (
	"bytes"
	"strings"

	"holdfast/node/machine/internal/ram"
)

// Router maps patterns to streams, and finds the stream of a subject. The caller keeps the patterns
// from overlapping, so at most one matches. Match visits no more nodes than the shapes have tokens.
// The zero value is empty.
type Router[T any] struct {
	literals map[string]*T // the patterns without wildcards, as a shortcut
	root     routeNode[T]  // all patterns
	shapes   shapes        // of all patterns
}

// routeNode is a token position in the tree of patterns.
type routeNode[T any] struct {
	children map[string]*routeNode[T]
	any      *routeNode[T] // "*"
	tail     *T            // the stream of the pattern that ends in ">" here
	here     *T            // the stream of the pattern that ends with this node's token
}

// Match returns the stream whose pattern matches a literal subject, or nil. It does not allocate.
func (r *Router[T]) Match(subject []byte) *T {
	if s := r.literals[string(subject)]; s != nil {
		return s
	}
	return r.root.match(subject)
}

// Admits reports whether the router stays within MaxShapeTokens if the patterns are added.
func (r *Router[T]) Admits(patterns []string) bool { return r.shapes.admits(patterns) }

// Overlapping calls yield for the stream of each pattern that overlaps the given pattern, so it may
// yield a stream several times. It stops and returns false when yield returns false.
func (r *Router[T]) Overlapping(pattern string, yield func(*T) bool) bool {
	return r.root.overlapping(pattern, yield)
}

func (n *routeNode[T]) match(rest []byte) *T {
	if n.tail != nil {
		return n.tail
	}
	token, tail, more := bytes.Cut(rest, dot)
	for _, child := range [2]*routeNode[T]{n.children[string(token)], n.any} {
		if child == nil {
			continue
		}
		if more {
			if s := child.match(tail); s != nil {
				return s
			}
		} else if child.here != nil {
			return child.here
		}
	}
	return nil
}

var dot = []byte(".")

// Add routes a pattern to a stream.
func (r *Router[T]) Add(subject string, s *T) {
	if IsLiteral(subject) {
		ram.SetIn(&r.literals, subject, s)
	}
	r.root.add(subject, s)
	r.shapes.count(subject, 1)
}

func (n *routeNode[T]) add(subject string, s *T) {
	for token := range strings.SplitSeq(subject, ".") {
		switch {
		case token == AnyTail:
			n.tail = s
			return
		case token == AnyToken:
			if n.any == nil {
				n.any = &routeNode[T]{}
			}
			n = n.any
		default:
			if n.children[token] == nil {
				ram.SetIn(&n.children, token, &routeNode[T]{})
			}
			n = n.children[token]
		}
	}
	n.here = s
}

// Remove removes a pattern that was added.
func (r *Router[T]) Remove(subject string) {
	delete(r.literals, subject)
	r.root.remove(subject)
	r.shapes.count(subject, -1)
}

// remove removes a pattern below the node, and reports whether the node is now unused.
func (n *routeNode[T]) remove(subject string) bool {
	token, rest, more := strings.Cut(subject, ".")
	child := n.any
	switch {
	case token == AnyTail:
		n.tail = nil
		return n.unused()
	case token != AnyToken:
		child = n.children[token]
	}
	if child == nil {
		return n.unused()
	}
	useless := false
	if more {
		useless = child.remove(rest)
	} else {
		child.here = nil
		useless = child.unused()
	}
	if useless && token == AnyToken {
		n.any = nil
	} else if useless {
		delete(n.children, token)
	}
	return n.unused()
}

func (n *routeNode[T]) unused() bool {
	return len(n.children) == 0 && n.any == nil && n.tail == nil && n.here == nil
}

// overlapping is Router.Overlapping for the patterns below the node.
func (n *routeNode[T]) overlapping(subject string, yield func(*T) bool) bool {
	if n.tail != nil && !yield(n.tail) {
		return false
	}
	token, rest, more := strings.Cut(subject, ".")
	into := func(child *routeNode[T]) bool {
		switch {
		case child == nil:
			return true
		case more:
			return child.overlapping(rest, yield)
		case token == AnyTail && !child.overlapping(AnyTail, yield):
			return false
		}
		return child.here == nil || yield(child.here)
	}
	if !into(n.any) {
		return false
	}
	if !isWildcard(token) {
		return into(n.children[token])
	}
	for _, child := range n.children {
		if !into(child) {
			return false
		}
	}
	return true
}
