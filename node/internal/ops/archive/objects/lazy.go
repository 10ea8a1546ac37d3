package objects

import (
	"context"
	"io"
	"sync"
)

// Lazy is a Store that is opened at its first use, and again after each failure to open it. So a node runs although
// a file with keys is missing, and its archive goes on once the file is there.
type Lazy struct {
	Open func() (Store, error)

	mu    sync.Mutex
	store Store
}

// openError hides its cause from errors.Is. A file that cannot be read is neither a refusal nor a missing object.
type openError string

func (e openError) Error() string { return string(e) }

func (l *Lazy) opened() (Store, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.store == nil {
		store, err := l.Open()
		if err != nil {
			return nil, openError(err.Error())
		}
		l.store = store
	}
	return l.store, nil
}

// Put implements Store.
func (l *Lazy) Put(ctx context.Context, name string, content io.Reader, size int64) error {
	store, err := l.opened()
	if err != nil {
		return err
	}
	return store.Put(ctx, name, content, size)
}

// Get implements Store.
func (l *Lazy) Get(ctx context.Context, name string) (io.ReadCloser, error) {
	store, err := l.opened()
	if err != nil {
		return nil, err
	}
	return store.Get(ctx, name)
}

// List implements Store.
func (l *Lazy) List(ctx context.Context, prefix string) ([]Object, error) {
	store, err := l.opened()
	if err != nil {
		return nil, err
	}
	return store.List(ctx, prefix)
}

// Delete implements Store.
func (l *Lazy) Delete(ctx context.Context, name string) error {
	store, err := l.opened()
	if err != nil {
		return err
	}
	return store.Delete(ctx, name)
}
