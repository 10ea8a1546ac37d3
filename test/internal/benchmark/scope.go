package benchmark

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"sync"
	"time"

	"holdfast/test/internal/benchmark/must"
	"holdfast/test/servers"
)

// Scope is to a measurement what testing.T is to a test. A failure in any of its goroutines ends it.
type Scope struct {
	Ctx context.Context // ends with the scope

	cancel   context.CancelCauseFunc
	mu       sync.Mutex
	cleanups []func()
}

// Run calls body in a new scope, and then its cleanups. It returns the first failure, because that often causes the others.
func Run(ctx context.Context, body func(*Scope)) (err error) {
	s := &Scope{}
	s.Ctx, s.cancel = context.WithCancelCause(ctx)
	defer func() { err = errors.Join(err, s.end()) }() // also after the panic of a bug, because a store may fill a RAM disk
	s.catch(func() { body(s) })
	return context.Cause(s.Ctx)
}

// end cancels Ctx and runs the cleanups.
func (s *Scope) end() (err error) {
	s.cancel(nil)
	s.mu.Lock()
	cleanups := s.cleanups
	s.mu.Unlock()
	for _, cleanup := range slices.Backward(cleanups) {
		err = errors.Join(err, must.Catch(cleanup))
	}
	return err
}

func (s *Scope) catch(job func()) {
	if err := must.Catch(job); err != nil {
		s.cancel(err)
	}
}

// Cleanup adds a function that runs after Ctx has ended. The last one runs first.
func (s *Scope) Cleanup(cleanup func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.cleanups = append(s.cleanups, cleanup)
}

// TempDir creates a directory that ends with the scope. The parent "" is the temporary directory.
func (s *Scope) TempDir(parent string) string {
	dir := must.Get(os.MkdirTemp(parent, "holdfast-bench-"))
	s.Cleanup(func() { must.Do(os.RemoveAll(dir)) })
	return dir
}

// Limit lets the scope fail if it has not ended after some time.
func (s *Scope) Limit(timeout time.Duration) {
	timer := time.AfterFunc(timeout, func() { s.cancel(fmt.Errorf("the measurement has not ended within %v", timeout)) })
	s.Cleanup(func() { timer.Stop() })
}

// Sleep lets some time pass. It fails if the scope ends meanwhile.
func (s *Scope) Sleep(length time.Duration) {
	servers.Wait(s.Ctx, length)
	must.Do(s.Ctx.Err())
}

// Await is [servers.Await] until the scope ends.
func (s *Scope) Await(limit, pause time.Duration, probe func() error) {
	must.Do(servers.Await(s.Ctx, limit, pause, probe))
}

// Parallel calls job for each number below count, on so many goroutines. It fails if the scope has ended afterwards.
func (s *Scope) Parallel(count, goroutines int, job func(i int)) {
	var running sync.WaitGroup
	for first := range min(goroutines, count) {
		running.Go(func() {
			for i := first; i < count && s.Ctx.Err() == nil; i += goroutines {
				s.catch(func() { job(i) })
			}
		})
	}
	running.Wait()
	must.Do(s.Ctx.Err())
}

// Background runs a job on another goroutine. The result ends the job's context, and waits until the job has returned.
// The end of the scope does so too, but then a failure of the job is not reported.
func (s *Scope) Background(job func(context.Context)) (stop func()) {
	ctx, cancel := context.WithCancel(s.Ctx)
	var running sync.WaitGroup
	running.Go(func() { s.catch(func() { job(ctx) }) })
	stop = func() {
		cancel()
		running.Wait()
	}
	s.Cleanup(stop)
	return stop
}
