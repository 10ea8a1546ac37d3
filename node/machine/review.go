package machine

import (
	"encoding/binary"

	"holdfast/node/machine/internal/command"
	"holdfast/node/machine/internal/msgstore"
	"holdfast/protocol"
)

// review is the state of a stream's cleanup that goes message by message. It finds the messages that
// exceed the limit per subject, that no consumer needs, or that a rollup has replaced.
type review struct {
	pass // the current pass
	// again is the next pass, for requests that came during the current one. If each request
	// restarted the current pass, it might never end.
	again pass
	// previous has the last inspected sequence of each subject, from which the pass builds the
	// chains of the message index. It is not part of the replicated state.
	previous []uint64
}

// pass inspects each message in a range of sequences once. The zero value means no pass.
type pass struct {
	// The pass has yet to inspect the sequences from next up to, but not including, end. All messages
	// of a subject above its limit lie in this range: a publish raises end if its subject stays above.
	next, end uint64
	unneeded  bool // the pass also removes messages that no consumer needs
}

// request schedules a pass over the sequences from from up to end.
func (r *review) request(from, end uint64, unneeded bool) {
	asked, to := pass{next: min(max(from, 1), end), end: end, unneeded: unneeded}, &r.pass
	if to.end > 0 { // the current pass may be past some of them
		to = &r.again
	}
	if to.end > 0 {
		asked = pass{next: min(asked.next, to.next), end: max(end, to.end), unneeded: unneeded || to.unneeded}
	}
	*to = asked
}

// relink links an inspected message to the previously inspected message of its subject.
func (r *review) relink(messages *msgstore.Store, seq uint64, id uint32) {
	if need := messages.Subjects().IDs(); len(r.previous) < need {
		r.previous = append(r.previous, make([]uint64, need-len(r.previous))...)
	}
	if previous := r.previous[id]; previous != 0 {
		messages.Relink(previous, seq, id)
	}
	r.previous[id] = seq
}

func (p *pass) append(dst []byte) []byte {
	dst = binary.AppendUvarint(binary.AppendUvarint(dst, p.next), p.end)
	return command.AppendFlag(dst, p.unneeded)
}

func readPass(r *protocol.Reader) pass {
	return pass{next: r.Uvarint(), end: r.Uvarint(), unneeded: r.Byte() == 1}
}
