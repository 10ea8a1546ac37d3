package tunnel

import (
	"errors"
	"io"
	"sync"
	"time"

	"holdfast/internal/sites/tunnel/pipe"
)

const readBytes = 64 << 10

// Stream is the local connection of one end. The owner closes it when the tunnel has ended, which ends a Read or a
// Write that still waits.
type Stream interface {
	io.ReadWriter
	// CloseWrite tells the reader that nothing follows.
	CloseWrite() error
}

// session connects one end of a pipe to a Stream and to the clock. Only run blocks.
type session struct {
	began time.Time
	wake  chan struct{}

	mu  sync.Mutex
	end *pipe.End
}

func newSession(bytesPerSecond int64) *session {
	return &session{began: time.Now(), wake: make(chan struct{}, 1), end: pipe.New(0, bytesPerSecond)}
}

func (s *session) now() int64 { return int64(time.Since(s.began)) }

// change calls a function under the lock, and has run look at the result.
func (s *session) change(do func()) {
	s.mu.Lock()
	do()
	s.mu.Unlock()
	select {
	case s.wake <- struct{}{}:
	default:
	}
}

func (s *session) receive(message []byte) { s.change(func() { s.end.Receive(message, s.now()) }) }

func (s *session) abort(reason error) { s.change(func() { s.end.Abort(reason) }) }

func (s *session) bytes() (sent, received uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.end.Bytes()
}

// run returns when the pipe has ended, with nil if both streams have crossed completely.
func (s *session) run(local Stream, send func(frame []byte) error) error {
	buffer, reading := make([]byte, readBytes), false
	timer := time.NewTimer(0)
	defer timer.Stop()
	for {
		s.mu.Lock()
		var frames [][]byte
		for frame := s.end.Next(s.now()); frame != nil; frame = s.end.Next(s.now()) {
			frames = append(frames, frame)
		}
		ended, result := s.end.Result()
		if !ended && !reading && s.end.Writable() {
			reading = true
			go s.read(local, buffer, &reading)
		}
		data, last := s.end.Read()
		if len(data) > 0 || last {
			go s.write(local, data, last)
		}
		timer.Reset(time.Duration(s.end.WakeAt() - s.now()))
		s.mu.Unlock()

		for _, frame := range frames { // without the lock, because the sender may wait for a caller of receive
			if err := send(frame); err != nil {
				s.abort(err)
			}
		}
		if ended {
			return result
		}
		select {
		case <-s.wake:
		case <-timer.C:
		}
	}
}

// read passes one Read to the pipe, and then clears the flag under the lock.
func (s *session) read(local Stream, buffer []byte, reading *bool) {
	n, err := io.ReadAtLeast(local, buffer, 1) // it returns either bytes or an error
	s.change(func() {
		*reading = false
		switch {
		case err == nil:
			s.end.Write(buffer[:n])
		case errors.Is(err, io.EOF):
			s.end.CloseWrite()
		default:
			s.end.Abort(err)
		}
	})
}

func (s *session) write(local Stream, data []byte, last bool) {
	var err error
	if len(data) > 0 {
		_, err = local.Write(data)
	}
	if err != nil {
		s.abort(err)
		return
	}
	if last {
		_ = local.CloseWrite() // it fails only if the reader has gone, and so knows
	}
	s.change(s.end.Consume)
}
