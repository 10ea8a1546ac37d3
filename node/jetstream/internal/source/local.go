package source

import (
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/node/machine"
	"holdfast/node/serving/frontend"
)

// advanceLocal proposes the next messages of an origin that the fetcher reads directly.
func (f *fetcher) advanceLocal(now int64) {
	origin := f.set.Account.Stream(f.source.Name)
	if f.watch != nil && f.watch.Stream() != origin && f.name != "" {
		f.reportAbandoned()
	}
	f.watchOrigin(origin)
	if origin == nil {
		f.err = server.NewJSStreamNotFoundError()
		return
	}
	if !f.mayPropose(now) {
		f.reportWhileWaiting()
		return
	}
	if f.broken {
		if f.inFlight > 0 {
			return // wait until the proposals in flight are refused or applied
		}
		if f.beginLocal(origin); f.stopped != nil {
			return
		}
		f.began = f.next
	}
	f.err, f.heard = nil, now
	f.reportLocalGap(origin)
	f.set.consumers.NoteHandedOut(origin, origin.LastSeq()) // the fetcher may continue through a consumer later
	for steps := f.steps; steps > 0 && f.mayPropose(now); {
		stored, found, next := origin.Seek(f.next, f.wants, steps)
		steps -= int(min(next-f.next, maxScanSteps))
		f.next = next
		if !found {
			break
		}
		m, ok := f.set.Reader.Read(stored.Location)
		if !ok {
			f.next, f.retryAt = stored.Seq, now+frontend.RepairPoll
			return
		}
		from := machine.Origin{Seq: stored.Seq, Stamp: stored.Stamp, Pending: origin.State().LastSeq - stored.Seq}
		if !f.proposeFrom(&from, string(m.Subject), f.set.publisher.VouchedHeader(origin, stored.Seq, m.Header), m.Payload) {
			return
		}
	}
	if f.next <= origin.State().LastSeq && f.mayPropose(now) {
		f.schedule() // more messages wait, but other work gets a turn first
	}
}

// beginLocal finds the position to continue from, in the state of the stream.
func (f *fetcher) beginLocal(origin *machine.Stream) {
	f.broken = false
	state := f.stream.State()
	if f.name == "" {
		if !f.identifyLocalMirror(origin) {
			return
		}
		f.previous = state.LastSeq
		f.next = state.LastSeq + 1
		if state.LastSeq == 0 && state.Msgs == 0 {
			f.next = f.firstWanted(origin)
		}
		f.reportLocalGap(origin)
		f.next = max(f.next, origin.State().FirstSeq)
		f.skipTo(f.next - 1)
		return
	}
	before := f.identity
	f.identity = origin.Identity()
	taken, identity := f.stream.Taken(f.name)
	if shared, former := origin.FormerIdentity(identity); former {
		f.previous, f.next = 0, min(taken, shared)+1
		return
	}
	if identity != "" && identity != f.identity {
		if f.identity != before { // otherwise this was logged already, and the stream has taken nothing since
			f.warnOfRestart()
		}
		taken = 0
	}
	if f.previous, f.next = taken, taken+1; taken == 0 {
		f.next = f.firstWanted(origin)
		if f.startsLate() {
			f.noteLocalStart(origin)
		}
		f.noteContact(max(f.next, origin.State().FirstSeq))
	}
}

// firstWanted returns the sequence at which the fetcher begins if the stream has taken nothing.
func (f *fetcher) firstWanted(origin *machine.Stream) uint64 {
	switch at := f.startTime(); {
	case f.source.OptStartSeq > 0:
		return f.source.OptStartSeq
	case at != nil:
		return max(origin.SequenceAt(at.UnixNano()), 1)
	}
	return 1
}

// startTime returns the time at which the fetcher begins if the stream has taken nothing, or nil for
// the origin's first message.
func (f *fetcher) startTime() *time.Time {
	at, earliest := f.source.OptStartTime, f.stream.NotBefore(f.name)
	if earliest.IsZero() || (at != nil && at.After(earliest)) {
		return at
	}
	return &earliest
}

// behind counts the messages that the stream has not taken yet.
func (f *fetcher) behind(origin *machine.Stream) uint64 {
	from := f.next
	if f.broken {
		from = f.stream.State().LastSeq + 1
		if f.name != "" {
			taken, _ := f.stream.Taken(f.name)
			from = taken + 1
		}
	}
	return origin.Pending(from, f.filters...)
}
