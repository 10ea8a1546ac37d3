package explore

import (
	"fmt"
	"math/rand/v2"
	"slices"

	"holdfast/protocol"
)

// meetingRounds is enough for elections, refused hellos and the statuses that follow them.
const meetingRounds = 150

// Split is the check for two groups that serve. All nodes run and can reach each other, the files stay
// as they are, and no operator acts. If two lineages then acknowledge writes, and a node of one dials a
// node of the other, both must raise an alarm. An old lineage whose leader dials its successor must
// not acknowledge at all. Split returns what is wrong, or "".
func (w *World) Split(seed uint64) string {
	c := w.healed(false)
	random := rand.New(rand.NewPCG(seed, 2))
	var serving []*node
	for range 2 { // a lineage that was formed late in the first pass gets the time to be noticed
		c.meet(random, meetingRounds)
		if serving = c.serving(random); c.splitAmong(serving) == "" {
			return ""
		}
	}
	return c.splitAmong(serving)
}

// meet runs a fair schedule in which refused nodes keep dialling.
func (w *World) meet(random *rand.Rand, rounds int) {
	for round := range rounds {
		if round%retryTicks == 0 {
			w.linkAll()
		}
		w.live(random)
	}
}

// serving lets a client write at every leader, and returns the leaders that acknowledge.
func (w *World) serving(random *rand.Rand) (leaders []*node) {
	before := len(w.judge.acked)
	for i, n := range w.nodes {
		if n.leads() {
			w.Propose(i)
		}
	}
	w.meet(random, 4*electionTicks)
	for _, n := range w.nodes {
		if n.leads() && slices.ContainsFunc(w.judge.acked[before:], func(a ack) bool { return a.entry.Lineage == n.store.identity.Lineage }) {
			leaders = append(leaders, n)
		}
	}
	return leaders
}

func (w *World) splitAmong(leaders []*node) string {
	for _, leader := range leaders {
		for _, other := range leaders {
			a, b := leader.store.identity.Lineage, other.store.identity.Lineage
			switch {
			case a == b || !slices.ContainsFunc(w.nodes, func(n *node) bool { return n.store.identity.Lineage == a && w.dials(n, b) }):
			case w.judge.succeeds(b, leader.store) && w.dials(leader, b):
				return fmt.Sprintf("%s acknowledges in %s, although it reaches the successor %s", leader.name, a, b)
			case !w.alarmIn(a) || !w.alarmIn(b):
				return fmt.Sprintf("%s acknowledges in %s (alarm: %v), and %s in %s (alarm: %v)", leader.name, a, w.alarmIn(a), other.name, b, w.alarmIn(b))
			}
		}
	}
	return ""
}

// dials reports whether a node wants a connection with a store of that lineage.
func (w *World) dials(n *node, lineage protocol.Lineage) bool {
	return slices.ContainsFunc(n.replica.Contacts(), func(name string) bool { return w.nodes[w.index(name)].store.identity.Lineage == lineage })
}

func (w *World) alarmIn(lineage protocol.Lineage) bool {
	return slices.ContainsFunc(w.nodes, func(n *node) bool { return n.store.identity.Lineage == lineage && len(n.replica.View().Alarms) > 0 })
}
