// Package heap is a generic binary min-heap. An operation allocates only when the slice grows.
//
// The heap owns the order of its slice and the Position of each element. A caller may read the
// slice. After it changes the key of an element, it must call Put; after it changes the slice, Init.
//
// Elements with equal keys leave the heap in the same order as with container/heap. The state
// machine and the simulation depend on that order, so it must not change.
package heap

// Element is the constraint for the elements of a Heap.
type Element[T any] interface {
	// Before reports whether the element must leave the heap before other. It is a strict order.
	Before(other T) bool
	// Position returns the field in which the heap records the element's index. An element that
	// is never moved by Put or removed by Remove may return nil.
	Position() *Position
}

// Position records where an element is in a heap. The zero value means that it is in none.
type Position struct {
	indexPlusOne int
}

// InHeap reports whether the element is in a heap.
func (p Position) InHeap() bool { return p.indexPlusOne > 0 }

// Heap is a binary heap with its first element at index 0. The children of index i are at
// 2i+1 and 2i+2. The zero value is an empty heap.
type Heap[T Element[T]] []T

// Put adds x. If the Position of x shows that x is in the heap already, Put moves x to the place
// for its current key.
func (h *Heap[T]) Put(x T) {
	if p := x.Position(); p != nil && p.InHeap() {
		h.fix(p.indexPlusOne - 1)
		return
	}
	*h = append(*h, x)
	h.up(len(*h) - 1)
}

// Pop removes and returns the first element. The heap must not be empty.
func (h *Heap[T]) Pop() T { return h.removeAt(0) }

// Remove removes x if it is in the heap. The Position of x must not be nil.
func (h *Heap[T]) Remove(x T) {
	if p := x.Position(); p.InHeap() {
		h.removeAt(p.indexPlusOne - 1)
	}
}

// Init establishes the heap order after the caller has filled or filtered the slice.
func (h Heap[T]) Init() {
	for i := len(h) - 1; i >= 0; i-- {
		h.down(i)
	}
}

func (h *Heap[T]) removeAt(i int) T {
	var zero T
	items, last := *h, len(*h)-1
	x := items[i]
	items[i] = items[last]
	items[last] = zero // for the garbage collector
	*h = items[:last]
	if i < last {
		h.fix(i)
	}
	if p := x.Position(); p != nil {
		*p = Position{}
	}
	return x
}

func (h Heap[T]) fix(i int) {
	if !h.down(i) {
		h.up(i)
	}
}

// up moves the element at i towards the root until its parent is not after it.
func (h Heap[T]) up(i int) {
	x := h[i]
	for i > 0 {
		parent := (i - 1) / 2
		if !x.Before(h[parent]) {
			break
		}
		h.set(i, h[parent])
		i = parent
	}
	h.set(i, x)
}

// down moves the element at start towards the leaves, and reports whether it moved.
func (h Heap[T]) down(start int) bool {
	i, x := start, h[start]
	for child := 2*i + 1; child < len(h); child = 2*i + 1 {
		if child+1 < len(h) && h[child+1].Before(h[child]) {
			child++
		}
		if !h[child].Before(x) {
			break
		}
		h.set(i, h[child])
		i = child
	}
	h.set(i, x)
	return i > start
}

func (h Heap[T]) set(i int, x T) {
	h[i] = x
	if p := x.Position(); p != nil {
		p.indexPlusOne = i + 1
	}
}
