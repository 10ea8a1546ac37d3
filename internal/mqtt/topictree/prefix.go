package topictree

import "strings"

// MayMatch reports whether a tree of patterns may match a subject that another pattern covers. It compares only the tokens
// before the first wildcard of that pattern, so that it never visits all keys. Its result depends only on the keys.
func MayMatch[T any](t *Tree[T], pattern string) bool { return t.root.mayMatch(pattern) }

func (n *node[T]) mayMatch(pattern string) bool {
	token, rest, more := strings.Cut(pattern, ".")
	if token == anyToken || token == anyTail || n.child(anyTail) != nil {
		return n.only != nil || n.children != nil
	}
	for _, child := range [...]*node[T]{n.child(token), n.child(anyToken)} {
		if child != nil && (!more || child.mayMatch(rest)) {
			return true
		}
	}
	return false
}
