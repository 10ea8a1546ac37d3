package mqtt

import "holdfast/internal/mqtt/mqttlog"

// This file is feature.RepeatedLists. Sessions with different rights or overlapping filters each have an entry for the same
// broadcast. Together they can fill the memory, although each backlog is shorter than that of an innocent session. So the
// lists of one pattern are judged together. The longest counts as the original, and the others as its repetitions.

// repeats are the lists of one pattern.
type repeats struct {
	spans                    []*span
	entries, longest, second uint64 // of the lists
}

func (g *repeats) memory() uint64 { return (g.entries - g.longest) * entryMemory }

// mostRepeated returns the pattern whose repetitions take most memory, or nil if none takes more than a number of bytes.
// It leaves out the queues that have at most an equal share, because their lists may not have the same messages at all.
func mostRepeated(queues []*queue, shareBytes, aboveBytes uint64) (most *repeats) {
	var groups []*repeats // in an order that depends only on the state
	byPattern, lengths := map[string]*repeats{}, map[*list]uint64{}
	for _, q := range queues {
		if q.backlog().memory <= shareBytes {
			continue
		}
		for _, sp := range q.spansByAge() {
			g := byPattern[sp.list.pattern]
			if g == nil {
				g = &repeats{}
				byPattern[sp.list.pattern] = g
				groups = append(groups, g)
			}
			g.spans = append(g.spans, sp)
			lengths[sp.list] = max(lengths[sp.list], sp.size().messages)
		}
	}
	for l, length := range lengths {
		g := byPattern[l.pattern]
		g.entries += length
		g.second = max(g.second, min(g.longest, length))
		g.longest = max(g.longest, length)
	}
	for _, g := range groups {
		if g.memory() > aboveBytes {
			most, aboveBytes = g, g.memory()
		}
	}
	return most
}

// shorten takes the oldest messages from the longest repetitions. Their sessions keep the messages of other filters.
// The original is spared, because its rights may give it other topics than all the rest.
func (g *repeats) shorten() {
	kept := reduced(g.second)
	for _, sp := range g.spans {
		if length := sp.size().messages; kept < length && length <= g.second {
			sp.lose(length - kept)
		}
	}
}

// lose drops the oldest messages of a span, which has at least so many.
func (sp *span) lose(messages uint64) {
	// The span has too few messages below the order low, and enough below high.
	low, high := sp.next, min(sp.end, sp.queue.registry.nextOrder)
	for high-low > 1 {
		if middle := low + (high-low)/2; sp.list.count(sp.next, middle) < messages {
			low = middle
		} else {
			high = middle
		}
	}
	sp.advance(high)
	sp.queue.countLosses(mqttlog.FullQueue, messages)
}
