package mqtt

import (
	"slices"
	"strings"

	"holdfast/internal/mqtt/mqttlog"
	"holdfast/internal/mqtt/topictree"
)

// This file moves an mqttlog.RetainedCursor in bounded steps. The tree of topics finds a few matches quickly, but has them in no
// order, so it must visit all for each page. The stream has the order, but must be read past all other topics. A cursor
// tries the tree first.

// Sessions keep their cursors in the state, so these numbers belong to the meaning of the log.
const (
	pageMessages = 64   // that one search finds
	scanMessages = 1024 // that one search of the stream inspects
	leastNodes   = 256  // that a search of the tree may visit; the deepest topic has fewer
)

// NextRetained returns the next message of a cursor, and leaves it there. It subtracts its steps from the budget. If it finds none,
// either the cursor has nothing left, or the budget is used up.
func (r *Registry) NextRetained(c *mqttlog.RetainedCursor, budget *int) (one mqttlog.Retained, found bool) {
	messages := r.all.streams.Messages(r.RetainedStream)
	if messages == nil || c.Stream != uint64(r.RetainedStream) {
		c.Next, c.Found = c.End, nil
		return one, false
	}
	for c.Left() > 0 {
		if len(c.Found) > 0 {
			if id, exists := messages.Index().SubjectOf(c.Found[0]); exists {
				return mqttlog.Retained{Seq: c.Found[0], QoS: messages.Subjects().Name(id)[0] - '0'}, true
			}
			c.Pop()
			continue
		}
		// One topic is cheap, so its subscriber need not wait for the wide filters of others.
		if *budget <= 0 && strings.ContainsAny(c.Pattern, "*>") {
			break
		}
		search := r.searchTree
		if c.Scans {
			search = r.scanStream
		}
		steps := search(c)
		*budget -= steps
		r.all.steps += steps
	}
	return one, false
}

func (r *Registry) searchTree(c *mqttlog.RetainedCursor) (steps int) {
	var matches []uint64
	steps, isComplete := r.retained.CoveredWithin(c.Pattern, leastNodes+r.retained.Len()/pageMessages, func(one *mqttlog.Retained) {
		if c.Next <= one.Seq && one.Seq < c.End && c.MinQoS <= one.QoS && one.QoS <= c.MaxQoS {
			matches = append(matches, one.Seq)
		}
	})
	if !isComplete {
		c.Scans = true
		return steps
	}
	slices.Sort(matches)
	for ; len(matches) > 0 && len(c.Found) < pageMessages; matches = matches[1:] {
		if r.isWanted(c, r.all.subjectAt(Place{r.RetainedStream, matches[0]})) {
			c.Found = append(c.Found, matches[0])
		}
	}
	if len(matches) == 0 {
		c.Next = c.End
		return steps
	}
	c.Next, c.End = matches[0], matches[len(matches)-1]+1
	pages := uint64(len(matches)/pageMessages + 1)
	c.Scans = c.End-c.Next < pages*uint64(steps)
	return steps
}

func (r *Registry) scanStream(c *mqttlog.RetainedCursor) (steps int) {
	messages := r.all.streams.Messages(r.RetainedStream)
	next, hasStopped := messages.Index().NextWhere(c.Next, func(seq uint64, id uint32) bool {
		if seq >= c.End || steps == scanMessages || len(c.Found) == pageMessages {
			return true
		}
		steps++
		if r.isWanted(c, messages.Subjects().Name(id)) {
			c.Found = append(c.Found, seq)
		}
		return false
	})
	c.Next = c.End
	if hasStopped {
		c.Next = min(next, c.End)
	}
	return steps
}

// isWanted takes the subject under which a message is stored.
func (r *Registry) isWanted(c *mqttlog.RetainedCursor, stored string) bool {
	if !mqttlog.IsRetainedSubject(stored) {
		return false
	}
	qos, subject := stored[0]-'0', stored[mqttlog.RetainedPrefix:]
	if qos < c.MinQoS || qos > c.MaxQoS || !topictree.Matches(c.Pattern, subject) {
		return false
	}
	return c.Rights.Permit(subject) && !(r.missesHidden(c.Pattern) && r.isHidden(subject))
}
