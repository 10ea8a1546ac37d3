package sources

import (
	"slices"
	"strings"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/node/machine/internal/command"
	"holdfast/node/machine/internal/ram"
)

// LearnAnyForm is Learn, but also reads the header of nats-server 2.9, which has only the stream and
// the sequence. It keeps that position for Resume, under a name that no source can have.
func (t *Table) LearnAnyForm(header string, at uint64) {
	if strings.Count(header, " ") == 1 {
		header += "  "
	}
	t.Learn(header, at)
}

// Resume prepares the table for the sources that a migrated stream is about to get. A source
// continues after the last message that the table has learned of, or after its element of reached
// if that is later.
func (t *Table) Resume(configured []*server.StreamSource, reached []uint64) {
	for i, source := range configured {
		if source == nil {
			continue
		}
		name := Name(source)
		stream, _, _ := strings.Cut(name, " ")
		var resumed position
		for _, known := range []*position{t.positions[name], t.positions[stream+"  "]} {
			if known != nil && known.at >= resumed.at {
				resumed = *known
			}
		}
		if i < len(reached) && reached[i] >= resumed.seq {
			resumed.seq, resumed.identity = reached[i], ""
		}
		if resumed.seq > 0 {
			resumed.listed, resumed.overlapped = true, false
			resumed.contact, resumed.ahead = command.Contact{}, slices.Clone(resumed.ahead)
			ram.SetIn(&t.positions, name, &resumed)
		}
	}
}
