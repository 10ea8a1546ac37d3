package fitness

import "slices"

// handicap is one way in which a member would be a worse leader. An earlier handicap outweighs all
// later ones.
type handicap int

const (
	stalled       handicap = iota // nothing is acknowledged
	lowOnSpace                    // publishes will be refused
	stalledLately                 // causes no handoff, and keeps the later handicaps from undoing one
	unlinked                      // a member gets no entries, and serves no client
	unrouted                      // the clients of a member get no responses
	fewUplinks                    // a hub is out of reach
	avoids                        // the operator prefers other members, or the disk is failing
	handicaps
)

// causes are for the log of a leader that resigns.
var causes = [handicaps]string{
	lowOnSpace: "it is low on free space, and another member is not",
	unlinked:   "a missing mesh link cuts a member off from this leader, and another member has more links",
	unrouted:   "a missing route leaves the clients of a member without responses, and another member has more routes",
	fewUplinks: "another member has more leaf node connections to hubs, and JetStream reaches a hub only through the leader's",
}

// rank has the size of each handicap of a member. Less is better.
type rank [handicaps]int

func (r rank) compare(other rank) int { return slices.Compare(r[:], other[:]) }

// rankOf ranks the member name by its report.
func rankOf(name string, r *report, members []string, uplinks int) rank {
	missing := 0
	for _, member := range members {
		if member != name && !slices.Contains(r.linked, member) {
			missing++
		}
	}
	return rank{stalled: count(r.stalled), lowOnSpace: count(r.lowOnSpace), stalledLately: count(r.stalledLately),
		unlinked: missing, unrouted: r.unrouted, fewUplinks: -uplinks, avoids: count(r.avoids)}
}

func count(present bool) int {
	if present {
		return 1
	}
	return 0
}

// reasonToYield returns the first handicap in which other is better than r, and which counts now. It
// returns false if there is none, or if other is worse in an earlier handicap.
func (r rank) reasonToYield(other rank, counts func(handicap) bool) (handicap, bool) {
	for h := range handicaps {
		if other[h] > r[h] {
			break
		}
		if other[h] < r[h] && counts(h) {
			return h, true
		}
	}
	return 0, false
}
