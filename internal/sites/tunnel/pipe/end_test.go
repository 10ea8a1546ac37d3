package pipe

import (
	"bytes"
	"errors"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"
)

// party is an end with its writer, its reader, and the frames that are in flight to it.
type party struct {
	*End
	text         []byte // all that it will write
	written      int
	got          []byte
	reading, eof bool
	inFlight     [][]byte
	ended        bool
	err          error
}

// faults are the chances of each frame, in thousandths.
type faults struct{ loss, duplication, overtaking, cut int }

func (f faults) harmless() bool { return f.loss+f.overtaking+f.cut == 0 }

type pair struct {
	random  *rand.Rand
	faults  faults
	now     int64
	isCut   bool
	parties [2]*party
}

func (p *pair) chance(thousandths int) bool { return p.random.IntN(1000) < thousandths }

func (p *pair) send(to *party, frame []byte) {
	p.isCut = p.isCut || p.chance(p.faults.cut)
	switch {
	case p.isCut, p.chance(p.faults.loss):
	case p.chance(p.faults.overtaking):
		to.inFlight = slices.Insert(to.inFlight, p.random.IntN(len(to.inFlight)+1), frame)
	case p.chance(p.faults.duplication):
		to.inFlight = append(to.inFlight, frame, frame)
	default:
		to.inFlight = append(to.inFlight, frame)
	}
}

func (p *pair) act(own, other *party) {
	switch p.random.IntN(5) {
	case 0:
		if own.Writable() && own.written == len(own.text) {
			own.CloseWrite()
		} else if own.Writable() {
			size := min(1+p.random.IntN(1<<p.random.IntN(19)), len(own.text)-own.written)
			own.Write(own.text[own.written:][:size])
			own.written += size
		}
	case 1:
		data, last := own.Read()
		own.got, own.eof, own.reading = append(own.got, data...), own.eof || last, own.reading || len(data) > 0 || last
	case 2:
		if own.reading && p.chance(300) {
			own.reading = false
			own.Consume()
		}
	default:
		for range p.random.IntN(len(own.inFlight) + 1) {
			own.Receive(own.inFlight[0], p.now)
			own.inFlight = own.inFlight[1:]
		}
	}
	for frame := own.Next(p.now); frame != nil; frame = own.Next(p.now) {
		p.send(other, frame)
	}
	own.ended, own.err = own.Result()
}

func TestEachEndReadsAPrefixAndACleanEndMeansAll(t *testing.T) {
	noise := make([]byte, 2*Window+1)
	_, _ = rand.NewChaCha8([32]byte{}).Read(noise) // it never fails
	failures := 0
	for seed := range uint64(300) {
		p := &pair{random: rand.New(rand.NewPCG(seed, 0))}
		p.faults = []faults{{}, {duplication: 200}, {loss: 20}, {overtaking: 30}, {cut: 20}, {10, 50, 10, 5}}[seed%6]
		for i := range p.parties {
			p.parties[i] = &party{End: New(0, 0), text: noise[i:][:p.random.IntN(1<<p.random.IntN(21))]}
		}
		for !p.parties[0].ended || !p.parties[1].ended {
			p.now += p.random.Int64N(second / 10)
			if p.now > int64(IdleTimeout)/2 {
				t.Fatalf("seed %d: the pipe does not end", seed)
			}
			i := p.random.IntN(2)
			if own := p.parties[i]; !own.ended {
				p.act(own, p.parties[1-i])
			}
			if held := len(p.parties[i].unread); held > Window {
				t.Fatalf("seed %d: an end holds %d bytes", seed, held)
			}
		}
		for i, own := range p.parties {
			other := p.parties[1-i]
			hasAll := func(reader, writer *party) bool { return reader.eof && len(reader.got) == len(writer.text) }
			switch {
			case !bytes.HasPrefix(other.text, own.got):
				t.Errorf("seed %d: end %d has read what was not written", seed, i)
			case own.eof && !hasAll(own, other):
				t.Errorf("seed %d: end %d has read the finish after %d of %d bytes", seed, i, len(own.got), len(other.text))
			case own.err == nil && !(hasAll(own, other) && hasAll(other, own)):
				t.Errorf("seed %d: end %d has no error, although data is missing", seed, i)
			case own.err != nil && p.faults.harmless():
				t.Errorf("seed %d: end %d has failed without a loss: %v", seed, i, own.err)
			case own.err != nil:
				failures++
			}
		}
	}
	if failures < 50 {
		t.Errorf("only %d ends have failed, so the faults hardly apply", failures)
	}
}

func TestTheLossOfTheLastChunkShowsWithTheNextBeat(t *testing.T) {
	sender, receiver := New(0, 0), New(0, 0)
	sender.Write([]byte("lost"))
	sender.Next(0)
	now := sender.WakeAt()
	receiver.Receive(sender.Next(now), now)
	sender.Receive(receiver.Next(now), now)
	if ended, err := sender.Result(); !ended || err.Error() != errLost.Error() || now > int64(beatInterval) {
		t.Errorf("after %v the sender has %t, %v", time.Duration(now), ended, err)
	}
}

func TestASilentOrIdlePipeEnds(t *testing.T) {
	for want, timeout := range map[error]time.Duration{errSilent: SilenceTimeout, errIdle: IdleTimeout} {
		e, now := New(0, 0), int64(0)
		for ended := false; !ended && now < 2*int64(timeout); ended, _ = e.Result() {
			now = e.WakeAt()
			if want == errIdle {
				e.Receive(frame{kind: kindData}.encode(), now)
			}
			e.Next(now)
		}
		if _, err := e.Result(); !errors.Is(err, want) || now != int64(timeout) {
			t.Errorf("after %v the error is %v, want %v", time.Duration(now), err, want)
		}
	}
}

func TestAnEndRefusesFramesThatBreakTheProtocol(t *testing.T) {
	for name, frames := range map[string][]frame{
		"beyond the window":          {{kind: kindData, data: make([]byte, Window)}, {kind: kindData, position: Window, data: []byte("x")}},
		"after the finish":           {{kind: kindFinish}, {kind: kindData, position: 1, data: []byte("x")}},
		"confirms what was not sent": {{kind: kindData, arrived: 1}},
		"consumes what has not come": {{kind: kindData, consumed: 1}},
	} {
		e := New(0, 0)
		for _, f := range frames {
			e.Receive(f.encode(), 0)
		}
		if _, err := e.Result(); err != errProtocol || !IsAbort(e.Next(0)) {
			t.Errorf("%s: the error is %v", name, err)
		}
	}
}

func TestTheReasonOfTheOtherEndStaysOneShortLine(t *testing.T) {
	e := New(0, 0)
	e.Receive(AbortFrame("a\nb\x1b"+strings.Repeat("c", 5000)), 0)
	if _, err := e.Result(); err.Error() != "a�b�"+strings.Repeat("c", MaxTextBytes-8)+"…" {
		t.Errorf("the error is %q", err)
	}
}
