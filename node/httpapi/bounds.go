package httpapi

import (
	"context"
	"net/http"
	"net/netip"
	"slices"
	"sync"
	"time"

	"holdfast/internal/buffers"
	"holdfast/node/httpapi/logins"
)

const (
	// maxBodyBytes bounds the bodies of all requests in flight. A single body may be larger, up to max_payload.
	maxBodyBytes = buffers.HTTPBodies
	// A body of up to smallBodyBytes does not count, so slow uploads cannot stop small messages.
	smallBodyBytes = 16 << 10
	// maxResponseBytes and smallResponseBytes are the same for responses. The response to a write is always small.
	maxResponseBytes, smallResponseBytes = buffers.HTTPResponses, 64 << 10
	// maxReads bounds the reads that are building their response. Each holds a page or a value.
	maxReads = 32
	// maxListings bounds the lists of subjects in flight. Each holds up to 100,000 subjects.
	maxListings = 2
)

var errBusy = failf(http.StatusServiceUnavailable, "this node has too many HTTP requests in flight; try again")

// holder is a request that holds a part of a budget.
type holder struct {
	user    string
	address netip.Addr
	cut     func() // ends the request; it does not block
}

// budget bounds something that a request holds for as long as its caller likes, such as the bytes of a response.
//
// Anybody may use all of it while nobody else needs it. If it is full, a request displaces those of a user who holds
// more than its own user would. Within one user, the same goes for addresses.
type budget struct {
	limit int64

	mu     sync.Mutex
	claims []*claim // oldest first
}

type claim struct {
	holder
	size int64
}

// take returns errBusy if the size does not fit. An empty budget takes any size.
func (b *budget) take(h holder, size int64) (give func(), err error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	wanted := &claim{h, size}
	kept, displaced := slices.Clone(b.claims), []*claim(nil)
	for len(kept) > 0 && total(kept)+size > b.limit {
		victim := victimOf(kept, wanted)
		if victim == nil {
			return nil, errBusy
		}
		kept, displaced = without(kept, victim), append(displaced, victim)
	}
	for _, c := range displaced {
		c.cut()
	}
	b.claims = append(kept, wanted)
	return func() {
		b.mu.Lock()
		defer b.mu.Unlock()
		b.claims = without(b.claims, wanted)
	}, nil
}

// victimOf returns the claim that must yield to wanted, or nil. It chooses the newest claim of the largest holder, so that
// the older requests of that holder finish.
func victimOf(claims []*claim, wanted *claim) *claim {
	user := func(c *claim) string { return c.user }
	address := func(c *claim) netip.Addr { return c.address }
	largest, exceeds := largestGroup(claims, wanted, user)
	if exceeds {
		largest, _ = largestGroup(largest, wanted, address)
		return largest[len(largest)-1]
	}
	own := slices.DeleteFunc(slices.Clone(claims), func(c *claim) bool { return c.user != wanted.user })
	largest, exceeds = largestGroup(own, wanted, address)
	if exceeds {
		return largest[len(largest)-1]
	}
	return nil
}

// largestGroup groups claims by a key, and returns the group that holds most. It reports whether that group holds more
// than the group of wanted would.
func largestGroup[Key comparable](claims []*claim, wanted *claim, keyOf func(*claim) Key) (largest []*claim, exceeds bool) {
	sizes := map[Key]int64{}
	var top Key
	for _, c := range claims {
		key := keyOf(c)
		sizes[key] += c.size
		if sizes[key] > sizes[top] {
			top = key
		}
	}
	largest = slices.DeleteFunc(slices.Clone(claims), func(c *claim) bool { return keyOf(c) != top })
	return largest, sizes[top] > sizes[keyOf(wanted)]+wanted.size
}

func total(claims []*claim) (size int64) {
	for _, c := range claims {
		size += c.size
	}
	return size
}

func without(claims []*claim, gone *claim) []*claim {
	return slices.DeleteFunc(claims, func(c *claim) bool { return c == gone })
}

// turns bounds work that waits only for this node, and never for a caller. The other requests wait for a while. One
// user gets at most half of the turns.
type turns struct {
	all chan struct{}

	mu     sync.Mutex
	byUser map[string]*userTurns
}

type userTurns struct {
	taken    chan struct{}
	requests int // that have a turn or wait
}

func newTurns(count int) *turns {
	return &turns{all: make(chan struct{}, count), byUser: map[string]*userTurns{}}
}

// take waits for a turn. The caller may call give more than once.
func (t *turns) take(ctx context.Context, user string) (give func(), err error) {
	own := t.count(user, +1)
	var held []chan struct{}
	give = sync.OnceFunc(func() {
		for _, turn := range held {
			<-turn
		}
		t.count(user, -1)
	})
	late := time.After(logins.RequestTimeout)
	for _, turn := range []chan struct{}{own, t.all} {
		select {
		case turn <- struct{}{}:
			held = append(held, turn)
		case <-ctx.Done():
			give()
			return nil, ctx.Err()
		case <-late:
			give()
			return nil, errBusy
		}
	}
	return give, nil
}

// count changes the number of a user's requests, and returns that user's turns.
func (t *turns) count(user string, change int) chan struct{} {
	t.mu.Lock()
	defer t.mu.Unlock()
	own := t.byUser[user]
	if own == nil {
		own = &userTurns{taken: make(chan struct{}, cap(t.all)/2)}
		t.byUser[user] = own
	}
	own.requests += change
	if own.requests == 0 {
		delete(t.byUser, user)
	}
	return own.taken
}
