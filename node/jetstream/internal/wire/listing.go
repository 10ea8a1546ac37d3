package wire

import (
	"encoding/base64"
	"encoding/binary"
	"fmt"
	"strings"

	"holdfast/node/machine"
	"holdfast/protocol"
)

// A mirror that follows deletes asks for the info of its origin, with the headers ListingHeader, LastCopied and the
// identity. An origin in Holdfast adds a header with the sequences that it has. Other servers ignore these headers.

const (
	// ListingHeader has a ListingRequest in a request, and a Listing in its response.
	ListingHeader = "Holdfast-Listing"
	// ListingRefused takes the place of ListingHeader in a response. Its value is one of the next two constants.
	ListingRefused = "Holdfast-Listing-Refused"
	// RefusedHistory says that the mirror has copied another history of the stream.
	RefusedHistory = "history"
	// RefusedLosses says that the origin's cluster has lost messages, of which the mirror may have the only copy.
	RefusedLosses = "losses"

	// maxListedRuns bounds one Listing. With about 4 bytes for each run, it crosses any leaf connection.
	maxListedRuns = 2048
	// maxListingFilters bounds the work of counting Listing.Pending.
	maxListingFilters = 64
)

// ListingRequest asks which messages a stream has.
type ListingRequest struct {
	From     uint64   // the first sequence of interest; 0 asks for no runs
	Position uint64   // the last sequence of the mirror
	Filters  []string // of the mirror
}

// Listing is one page of the sequences that a stream has. It is true by itself, whatever other pages say.
type Listing struct {
	Runs [][2]uint64 // ascending, each with its first and its last sequence
	End  uint64      // from ListingRequest.From up to here, the stream has no other messages
	// Pending counts the messages that the mirror has yet to copy.
	Pending uint64
}

func (r ListingRequest) String() string {
	return strings.TrimSpace(fmt.Sprint(r.From, " ", r.Position, " ", strings.Join(r.Filters, " ")))
}

// ParseListingRequest decodes the result of ListingRequest.String.
func ParseListingRequest(value []byte) (r ListingRequest, ok bool) {
	fields := strings.Fields(string(value))
	if len(fields) < 2 {
		return r, false
	}
	r.From, r.Position, ok = ParsePair([]byte(fields[0] + " " + fields[1]))
	if len(fields)-2 <= maxListingFilters { // otherwise every subject counts, which only makes the mirror wait
		r.Filters = fields[2:]
	}
	return r, ok
}

// Answer returns the listing of a stream.
func (r ListingRequest) Answer(s *machine.Stream) *Listing {
	if r.From == 0 {
		return &Listing{}
	}
	runs, end := s.Runs(r.From, maxListedRuns)
	return &Listing{Runs: runs, End: end, Pending: s.Pending(min(r.Position, s.LastSeq())+1, r.Filters...)}
}

func (l *Listing) String() string {
	encoded := binary.AppendUvarint(binary.AppendUvarint(nil, l.End), l.Pending)
	encoded = binary.AppendUvarint(encoded, uint64(len(l.Runs)))
	previous := uint64(0)
	for _, run := range l.Runs {
		encoded = binary.AppendUvarint(binary.AppendUvarint(encoded, run[0]-previous), run[1]-run[0])
		previous = run[1]
	}
	return base64.RawStdEncoding.EncodeToString(encoded)
}

// ParseListing decodes the result of Listing.String. It returns nil for anything else, also for a part of it.
func ParseListing(value []byte) *Listing {
	encoded, err := base64.RawStdEncoding.AppendDecode(nil, value)
	if err != nil {
		return nil
	}
	r := protocol.Reader{Rest: encoded}
	l := &Listing{End: r.Uvarint(), Pending: r.Uvarint()}
	previous := uint64(0)
	for count := r.Uvarint(); count > 0 && !r.Failed(); count-- {
		first := previous + r.Uvarint()
		last := first + r.Uvarint()
		if first <= previous || last < first || last > l.End {
			return nil
		}
		l.Runs = append(l.Runs, [2]uint64{first, last})
		previous = last
	}
	if r.Done("listing") != nil {
		return nil
	}
	return l
}
