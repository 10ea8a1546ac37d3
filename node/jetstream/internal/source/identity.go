package source

import (
	"cmp"
	"errors"
	"fmt"

	"github.com/nats-io/nats-server/v2/server"

	natsheader "holdfast/internal/header"
	"holdfast/node/jetstream/internal/wire"
	"holdfast/node/machine"
	"holdfast/node/serving/frontend"
)

// An origin gets a new identity when it is recreated, and when its cluster is restored or founded again. A
// source then continues where both identities part, or starts again if the origin cannot tell where. A mirror
// keeps the origin's sequences, so it continues only if the origin shares all of them. Otherwise it stops
// and keeps its messages, which may exist nowhere else. The mirror of an invited site shifts instead (shift.go).

var (
	errRecreated = errors.New("the origin was recreated; back up this mirror, then delete it and create it again")
	errWentBack  = errors.New("the origin has lost messages; back up this mirror, then delete it and create it again")
	// A second restore of one backup looks like an empty hub to a site that has joined after the first.
	errUnknownHistory = errors.New("the hub has a history that this mirror does not know; to take the hub's contents, delete the mirror and run `holdfast reload`")
)

// mirrored returns the identity under which a mirror has copied, or "" if it can follow any origin.
func (f *fetcher) mirrored() string {
	if f.stream.LastSeq() == 0 && !f.mayShift() { // a mirror that shifts must remember even an empty history
		return ""
	}
	identity, _, _ := f.stream.Mirrored()
	return cmp.Or(f.adopted, identity)
}

// adopt proposes the identity of the origin that a mirror follows.
func (f *fetcher) adopt() {
	if f.name != "" || f.identity == f.adopted || f.identity == "" {
		return
	}
	if stored, _, _ := f.stream.Mirrored(); cmp.Or(f.adopted, stored) != f.identity {
		f.set.Batcher.MakeRoom(frontend.CommandOverhead + len(f.identity))
		f.set.Batcher.Builder().AdoptOrigin(f.stream.Incarnation(), f.identity)
	}
	f.adopted = f.identity
}

// followOrigin lets a mirror copy from the origin with that identity.
func (f *fetcher) followOrigin(identity string) {
	f.identity, f.stopped = identity, nil
	f.adopt()
}

// stopMirror records why a mirror cannot continue. The fetcher keeps asking, because the right origin may return.
func (f *fetcher) stopMirror(cause error) {
	if f.stopped != cause {
		f.set.Logger.Error("mirror stopped, and keeps its messages", "stream", f.stream.Name(), "source", f.source.Name, "error", cause)
	}
	f.stopped, f.err, f.broken = cause, f.setupFailed(cause), true
}

// identifyLocalMirror reports whether a mirror can continue from an origin that it reads directly.
func (f *fetcher) identifyLocalMirror(origin *machine.Stream) bool {
	known, identity := f.mirrored(), origin.Identity()
	_, former := origin.FormerIdentity(known) // a founding takes both streams back to the same entry
	_, seq, stamp := f.stream.Mirrored()
	last, has := origin.Message(seq)
	if known == "" || known == identity || former || has && last.Stamp == stamp && origin.LastSeq() >= f.stream.LastSeq() {
		f.followOrigin(identity)
		return true
	}
	f.stopMirror(errRecreated)
	return false
}

// identifyRemote takes the header of the response that grants a consumer, and reports whether the fetcher
// can use that consumer.
func (f *fetcher) identifyRemote(header []byte, now int64) bool {
	identity := wire.IdentityIn(header)
	shared, former := wire.ParseNumber(natsheader.Value(header, wire.SharedSequence))
	changed := identity != "" && f.identity != "" && identity != f.identity
	switch {
	case f.name != "":
		if changed {
			f.logNewIdentity(shared, former)
			f.previous, f.remote.streamSeq = 0, 0
		}
		if identity != "" {
			f.identity = identity
		}
	case changed && !former:
		f.compareOrigin(now)
		return false
	case changed && shared < f.previous:
		f.stopMirror(errWentBack)
		f.retryRemote()
		return false
	default:
		f.followOrigin(identity)
	}
	return true
}

// logNewIdentity logs what the new identity of its origin means for a source.
func (f *fetcher) logNewIdentity(shared uint64, former bool) {
	if !former {
		f.warnOfRestart()
		f.reportAbandoned()
	} else if shared < f.previous {
		f.set.Logger.Warn("the origin stream has lost messages that were sourced; continuing with its new messages",
			"stream", f.stream.Name(), "source", f.source.Name, "sourced_up_to", f.previous, "kept_up_to", shared)
	}
}

func (f *fetcher) warnOfRestart() {
	f.set.Logger.Warn("the origin stream was recreated; sourcing it from the start, which repeats messages if it was restored",
		"stream", f.stream.Name(), "source", f.source.Name)
}

// copiesBucketAgain reports whether a shift has taken the mirror of a bucket back to the start. Only the payload of its reset
// then names the position, because an origin of release 1.1 would report the replaced values as a gap.
func (f *fetcher) copiesBucketAgain() bool {
	return f.previous == 0 && f.stream.Course().Kept > 0 && f.isBucket()
}

// requestHeader returns the header of the request for a consumer.
func (f *fetcher) requestHeader() []byte {
	level, mirrors, resets := f.remote.level, f.name == "", f.source.Consumer != nil
	if level == 0 {
		return nil
	}
	header := []byte(wire.HeaderLine)
	if !mirrors || !resets {
		header = wire.AppendNumberLine(header, server.JSRequiredApiLevel, uint64(level))
	}
	if level >= 5 || mirrors && (resets || f.identity != "") {
		header = wire.AppendLine(header, server.JSStreamIdentity, f.identity)
	}
	if (resets || f.again) && !f.copiesBucketAgain() {
		header = wire.AppendNumberLine(header, wire.NextSequence, f.next)
	}
	if resets || f.again || f.identity != "" {
		seq, date := f.stream.LastCopied(f.name)
		if f.again {
			seq, date = 0, 0
		}
		header = wire.AppendPairLine(header, wire.LastCopied, seq, uint64(date))
	}
	if contact := f.stream.FirstContact(f.name); contact.Next > 0 && !f.copiesBucketAgain() {
		header = wire.AppendLine(header, wire.FirstContact, fmt.Sprint(contact.Next, " ", contact.Identity))
	}
	// A stream whose last message is older than itself was restored. Its source may have copied the older messages before the backup.
	isRestored := f.stream.NotBefore(f.name).Before(f.stream.Created())
	if f.startsLate() && f.source.OptStartTime == nil && !isRestored {
		header = wire.AppendLine(header, wire.ImpliedStart, "true")
	}
	if ahead := f.stream.CopiedAhead(f.name); ahead > 0 {
		header = wire.AppendNumberLine(header, wire.CopiedAhead, ahead)
	}
	return append(header, wire.CRLF...)
}
