package transport

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"net"
	"sync/atomic"
	"testing"

	"holdfast/test/wait"
)

// The receiver stands still until the socket is full, so one flush is written only in part.
func TestFlushNeitherWaitsNorLosesFrames(t *testing.T) {
	for name, security := range map[string]func(*Options){"TLS": func(*Options) {}, "plain": plain} {
		t.Run(name, func(t *testing.T) {
			w, release := newTown(t, "n1", "n2"), make(chan struct{})
			n1 := w.start("n1", 1, security, func(o *Options) { o.MaxQueued = 2 * maxFlushBytes })
			n2 := w.start("n2", 1, security, func(o *Options) { o.Handler = blocking{o.Handler, release} })
			n1.awaitUp("n2", 1)
			n2.awaitUp("n1", 1)
			var sent uint64
			send := func() bool {
				queued := n1.Buffer("n2", 1, binary.LittleEndian.AppendUint64(nil, sent), make([]byte, 9001))
				if n1.Flush(); queued {
					sent++
				}
				return queued
			}
			for send() {
			}
			close(release)
			arrived := func() bool { return uint64(len(n2.frames["n1"])) == sent }
			n2.await("the frames that waited", arrived)
			// The writer frees the queue when its write has returned, which may be after the frames have arrived.
			wait.Until(t, deadline, "the queue takes a frame", send)
			n2.await("a later frame", arrived)
			for i, f := range n2.frames["n1"] {
				if number := binary.LittleEndian.Uint64(f.body); number != uint64(i) || len(f.body) != 8+9001 {
					t.Fatalf("frame %d has the number %d and %d bytes", i, number, len(f.body))
				}
			}
		})
	}
}

// An owner that looks at its frames only in Drained misses none.
func TestDrainedFollowsTheLastFrame(t *testing.T) {
	w := newTown(t, "n1", "n2")
	var receiver atomic.Pointer[node]
	seen := 0
	n1 := w.start("n1", 1)
	n2 := w.start("n2", 1, func(o *Options) {
		o.Drained = func() {
			n := receiver.Load()
			n.change(func() { seen = len(n.frames["n1"]) })
		}
	})
	receiver.Store(n2)
	n1.awaitUp("n2", 1)
	sent := 0
	for _, size := range []int{0, 100, readBufferBytes / 3, 2 * readBufferBytes} {
		for range 20 {
			if n1.Buffer("n2", 1, make([]byte, size)) {
				sent++
			}
		}
		n1.peers["n2"].live.Load().sendUrgent(kindBeat, nil)
		n1.Flush()
		n2.await("a call of Drained", func() bool { return seen == sent })
	}
	if sent != 80 {
		t.Errorf("%d of 80 frames were taken", sent)
	}
}

// A heartbeat writes to the socket itself. It must not precede the welcome, and is needless after a frame.
func TestHeartbeatsWaitForTheOpeningAndYieldToFrames(t *testing.T) {
	w := newTown(t, "n1", "n2")
	listener, err := net.Listen("tcp", w.address("n2"))
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()
	near, err := net.Dial("tcp", w.address("n2"))
	if err != nil {
		t.Fatal(err)
	}
	far, err := listener.Accept()
	if err != nil {
		t.Fatal(err)
	}
	defer far.Close()
	l := newLink(near, near, nil, DefaultMaxFrame, hello{})
	l.beat()
	if _, err := near.Write(appendFrame(nil, frame{kind: kindWelcome})); err != nil {
		t.Fatal(err)
	}
	l.wrote(0) // as writeFrames does first
	l.send(frame{kind: 1}, 100, 100)
	l.flush()
	l.beat()
	l.beat()
	l.fail(errClosed)
	var kinds []byte
	frames := frameReader{stream: bufio.NewReader(far)}
	for f, err := frames.next(); err == nil; f, err = frames.next() {
		kinds = append(kinds, f.kind)
	}
	if want := []byte{kindWelcome, 1, kindBeat}; !bytes.Equal(kinds, want) {
		t.Errorf("frames of the kinds %x, want %x", kinds, want)
	}
}
