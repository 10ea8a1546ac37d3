package httpapi

import (
	"context"
	"net/http"
	"sync"
	"time"

	"holdfast/node/internal/serving/httpapi/logins"
)

const (
	// maxBodyBytes bounds the bodies of all requests in flight. A single body may be larger, up to max_payload.
	maxBodyBytes = 32 << 20
	// A body of up to smallBodyBytes does not count, so slow uploads cannot stop small messages.
	smallBodyBytes = 16 << 10
	// maxReads bounds the reads in flight. Each holds a page or a value.
	maxReads = 32
	// maxListings bounds the lists of subjects in flight. Each holds 100,000 subjects.
	maxListings = 2
)

var errBusy = failf(http.StatusServiceUnavailable, "this node has too many HTTP requests in flight; try again")

// budget counts the bytes of the bodies in flight.
type budget struct {
	mu    sync.Mutex
	taken int64
}

func (b *budget) take(bytes int64) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.taken > 0 && b.taken+bytes > maxBodyBytes {
		return errBusy
	}
	b.taken += bytes
	return nil
}

func (b *budget) give(bytes int64) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.taken -= bytes
}

// turns lets as many requests run as its capacity, and lets the others wait for a while.
type turns chan struct{}

func (t turns) take(ctx context.Context) error {
	select {
	case t <- struct{}{}:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	case <-time.After(logins.RequestTimeout):
		return errBusy
	}
}

func (t turns) give() { <-t }
