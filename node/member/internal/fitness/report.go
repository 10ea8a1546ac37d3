package fitness

import (
	"encoding/binary"

	"holdfast/protocol"
)

// report is what a member says about itself in a frame.Fitness.
type report struct {
	stalled       bool // its disk finishes no write
	stalledLately bool // that is so, or was a moment ago
	lowOnSpace    bool
	avoids        bool     // its operator has set cluster.avoid_leading, or its disk has needed many repairs
	behind        bool     // it does not apply the leader's commits in time
	unrouted      int      // the number of linked members to which its NATS server has no route
	linked        []string // sorted
}

// maxUnrouted bounds report.unrouted.
const maxUnrouted = 255

// flags lists the bits of the first byte, from the lowest up. A decoder ignores the other bits.
func (r *report) flags() [5]*bool {
	return [...]*bool{&r.stalled, &r.stalledLately, &r.lowOnSpace, &r.avoids, &r.behind}
}

// appendTo appends the body of a frame.Fitness: the flags, the number of missing routes and the names.
func (r *report) appendTo(dst []byte) []byte {
	var bits byte
	for i, flag := range r.flags() {
		if *flag {
			bits |= 1 << i
		}
	}
	return protocol.AppendNames(binary.AppendUvarint(append(dst, bits), uint64(r.unrouted)), r.linked)
}

func decodeReport(body []byte) (r report, err error) {
	reader := protocol.Reader{Rest: body}
	bits := reader.Byte()
	for i, flag := range r.flags() {
		*flag = bits&(1<<i) != 0
	}
	r.unrouted, r.linked = int(min(reader.Uvarint(), maxUnrouted)), reader.Names()
	return r, reader.Done("fitness report")
}
