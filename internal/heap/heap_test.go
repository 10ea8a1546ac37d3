package heap

import (
	standard "container/heap"
	"math/rand/v2"
	"slices"
	"testing"
)

type item struct {
	key      int
	position Position
}

func (x *item) Before(other *item) bool { return x.key < other.key }
func (x *item) Position() *Position     { return &x.position }

// reference is the same heap on top of container/heap.
type reference []*item

func (r reference) Len() int           { return len(r) }
func (r reference) Less(i, j int) bool { return r[i].Before(r[j]) }
func (r reference) Swap(i, j int)      { r[i], r[j] = r[j], r[i] }
func (r *reference) Push(x any)        { *r = append(*r, x.(*item)) }
func (r *reference) Pop() any {
	x := (*r)[len(*r)-1]
	*r = (*r)[:len(*r)-1]
	return x
}

// TestLayoutEqualsContainerHeap uses few distinct keys, so that most comparisons are ties.
func TestLayoutEqualsContainerHeap(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	items := make([]item, 40)
	var got Heap[*item]
	var want reference
	for step := range 20_000 {
		x := &items[random.IntN(len(items))]
		at := slices.Index(want, x)
		switch operation := random.IntN(20); {
		case operation < 13:
			x.key = random.IntN(5)
			if got.Put(x); at < 0 {
				standard.Push(&want, x)
			} else {
				standard.Fix(&want, at)
			}
		case operation < 16:
			if got.Remove(x); at >= 0 {
				standard.Remove(&want, at)
			}
		case operation < 19:
			if len(want) > 0 && got.Pop() != standard.Pop(&want) {
				t.Fatalf("step %d: Pop returned another element", step)
			}
		default:
			slices.Reverse(got)
			slices.Reverse(want)
			got.Init()
			standard.Init(&want)
		}
		if !slices.Equal([]*item(got), want) {
			t.Fatalf("step %d: the layouts differ", step)
		}
		for i := range items {
			if at := slices.Index(want, &items[i]); items[i].position.indexPlusOne != at+1 {
				t.Fatalf("step %d: the element at index %d has position %+v", step, at, items[i].position)
			}
		}
	}
}

// number is an element without a position.
type number int

func (n number) Before(other number) bool { return n < other }
func (number) Position() *Position        { return nil }

func TestValuesAreSortedWithoutAllocation(t *testing.T) {
	h := make(Heap[number], 0, 1000)
	allocations := testing.AllocsPerRun(3, func() {
		for i := range number(1000) {
			h.Put(i * 7 % 1000)
		}
		for want := range number(1000) {
			if got := h.Pop(); got != want {
				t.Fatalf("got %d, want %d", got, want)
			}
		}
	})
	if allocations != 0 {
		t.Errorf("%v allocations", allocations)
	}
}

func TestRemovedElementIsNotRetained(t *testing.T) {
	var h Heap[*item]
	h.Put(&item{})
	if x := h.Pop(); x.position.InHeap() || h[:1][0] != nil {
		t.Error("the heap still refers to the element")
	}
}
