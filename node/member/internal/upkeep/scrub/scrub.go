// Package scrub reads the whole store from the device in the background: after a start, on request,
// and then at an interval. It thereby finds corruption in data that no client reads, while the other
// members still have that data. The store lists the holes for the repair, and any other corruption ends
// the session. The package also watches the files of the store's directory.
//
// A round begins at a bookmark, so a node that restarts often still covers its whole store. The scrub reads past the
// page cache, so it sees the medium and evicts nothing.
package scrub

import (
	"errors"
	"log/slog"
	"time"

	"holdfast/node/member/internal/tick"
	"holdfast/wal"
)

const (
	// stepBytes bounds the bytes that one step reads.
	stepBytes = 1 << 20
	// roundTicks is the shortest time from the beginning of a round to that of a requested one.
	roundTicks = uint64(10 * time.Second / tick.Interval)
	// restFactor makes the pause after a step at least so many times as long as the step. Many
	// small entries or a slow disk make a step long even if it has few bytes.
	restFactor = 19
)

// Host is the session that a Scrubber and a Checker work for.
type Host interface {
	Background(work, done func())
	Running() bool
	StoreFailed(err error)
}

// Config is what a Scrubber and a Checker need.
type Config struct {
	Host           Host
	Ticks          *tick.Counter
	Logger         *slog.Logger
	Dir            *wal.Dir
	Store          *wal.Store
	Elapsed        func() int64  // monotonic nanoseconds
	BytesPerSecond int           // zero turns the scrub off
	Interval       time.Duration // between the beginnings of two rounds
}

// Scrubber scrubs the store of one session.
type Scrubber struct {
	cfg Config

	round  *wal.Scrub // nil between rounds
	began  uint64     // tick at which the round began
	next   uint64     // tick at which the next round is due
	due    uint64     // tick of the next step
	busy   bool
	bytes  uint64
	rounds uint64
}

// New returns a Scrubber whose first round is due.
func New(cfg Config) *Scrubber { return &Scrubber{cfg: cfg} }

// Totals returns the bytes read and the rounds finished so far.
func (s *Scrubber) Totals() (bytes, rounds uint64) { return s.bytes, s.rounds }

// Request makes a round due. A round that has begun may have passed the corruption, so another follows it.
func (s *Scrubber) Request() { s.next = min(s.next, s.began+roundTicks) }

// Tick begins the next step if it is due.
func (s *Scrubber) Tick() {
	rate := s.cfg.BytesPerSecond
	if rate == 0 || s.busy || s.cfg.Ticks.Now() < s.due {
		return
	}
	if s.round == nil {
		now := s.cfg.Ticks.Now()
		if now < s.next {
			return
		}
		s.round, s.began, s.next = s.cfg.Store.ResumeScrub(), now, now+tick.Count(s.cfg.Interval)
	}
	round, since := s.round, s.cfg.Elapsed()
	var bytes int
	var done bool
	var err error
	s.busy = true
	s.cfg.Host.Background(
		func() { bytes, done, err = round.Next(min(stepBytes, rate/5)) },
		func() { s.finishStep(bytes, time.Duration(s.cfg.Elapsed()-since), done, err) },
	)
}

// finishStep takes the result of a step and schedules the next step.
func (s *Scrubber) finishStep(bytes int, took time.Duration, done bool, err error) {
	s.busy = false
	s.bytes += uint64(bytes)
	if hole := (*wal.HoleError)(nil); err != nil && !errors.As(err, &hole) {
		if s.cfg.Host.Running() {
			s.cfg.Logger.Error("the background scrub found corruption in the store", "error", err)
			s.cfg.Host.StoreFailed(err)
		}
		return
	}
	s.due = s.cfg.Ticks.Now() + max(uint64(bytes)*tick.PerSecond/uint64(s.cfg.BytesPerSecond), tick.Count(restFactor*min(took, time.Minute)))
	if done {
		s.round = nil
		s.rounds++
	}
}
