package regression

import (
	"fmt"
	"slices"
	"strings"
	"testing"
)

// outcome is what a trial has seen with one release. A message is named by its payload, which is unique in its trial.
type outcome struct {
	arrivals  []arrival
	forbidden []string // the arrivals that the receiver may not read

	// The requests, by the kind of response that has returned.
	responses, streamAcks, noResponders []string
}

type arrival struct {
	name string
	qos  byte // 0 for a NATS client
}

func (a arrival) String() string { return fmt.Sprintf("%s/%d", a.name, a.qos) }

func (o outcome) String() string {
	return fmt.Sprintf("arrivals %v, responses %v, stream acks %v, no responders %v", o.arrivals, o.responses, o.streamAcks, o.noResponders)
}

// change is a difference between two outcomes. A gain needs no entry in the list of differences.
type change struct {
	aspect, was, is string
	isGain          bool
}

func compareOutcomes(was, is outcome) (changes []change) {
	note := func(aspect string, was, is []string, isGain bool) {
		if !slices.Equal(was, is) {
			changes = append(changes, change{aspect, strings.Join(was, " "), strings.Join(is, " "), isGain})
		}
	}
	noteSet := func(aspect string, was, is []string) {
		note(aspect, sorted(was), sorted(is), onlyAdds(was, is))
	}
	noteSet("messages", names(was.arrivals), names(is.arrivals))
	noteSet("responses", was.responses, is.responses)
	noteSet("stream acks", was.streamAcks, is.streamAcks)
	noteSet("no responders", was.noResponders, is.noResponders)
	note("forbidden messages", was.forbidden, is.forbidden, len(is.forbidden) == 0)

	before, after := alsoIn(was.arrivals, is.arrivals), alsoIn(is.arrivals, was.arrivals)
	note("QoS", withOtherQoS(before, after), withOtherQoS(after, before), false)

	// Messages with different QoS take different paths through a node, so their order in the previous release may be luck.
	for qos := range byte(3) {
		path := slices.DeleteFunc(slices.Clone(before), func(a arrival) bool { return a.qos != qos })
		note("order", names(path), names(alsoIn(after, path)), false)
	}
	return changes
}

func sorted(names []string) []string { return slices.Sorted(slices.Values(names)) }

// onlyAdds reports whether nothing is lost, and nothing comes twice.
func onlyAdds(was, is []string) bool {
	hasLoss := slices.ContainsFunc(was, func(name string) bool { return !slices.Contains(is, name) })
	return !hasLoss && len(slices.Compact(sorted(is))) == len(is)
}

func names(arrivals []arrival) (all []string) {
	for _, a := range arrivals {
		all = append(all, a.name)
	}
	return all
}

// alsoIn returns the first arrival of each message that is among the others too.
func alsoIn(arrivals, others []arrival) (common []arrival) {
	for _, a := range arrivals {
		if slices.Contains(names(others), a.name) && !slices.Contains(names(common), a.name) {
			common = append(common, a)
		}
	}
	return common
}

func withOtherQoS(arrivals, others []arrival) (texts []string) {
	for _, a := range arrivals {
		if !slices.Contains(others, a) {
			texts = append(texts, a.String())
		}
	}
	return sorted(texts)
}

func TestOnlyGainsAndRacesPassTheComparison(t *testing.T) {
	a, b, c, d := arrival{"a", 0}, arrival{"b", 0}, arrival{"c", 1}, arrival{"d", 0}
	gets := func(arrivals ...arrival) outcome { return outcome{arrivals: arrivals} }
	for name, test := range map[string]struct {
		was, is outcome
		fails   string
	}{
		"a further message":    {gets(a, b), gets(a, d, b), ""},
		"a race between paths": {gets(a, c, b), gets(a, b, c), ""},
		"a further response":   {outcome{}, outcome{responses: []string{"a"}}, ""},
		"a loss beside a gain": {gets(a, b), gets(a, c, d), "messages"},
		"a duplicate":          {gets(a, b), gets(a, b, a), "messages"},
		"a swap":               {gets(a, b), gets(b, a), "order"},
		"a slower path":        {gets(a, b), gets(b, arrival{"a", 1}), "QoS order"},
		"a lost response":      {outcome{responses: []string{"a"}}, outcome{noResponders: []string{"a"}}, "responses"},
		"a leak":               {gets(), outcome{arrivals: []arrival{a}, forbidden: []string{"a"}}, "forbidden messages"},
	} {
		var aspects []string
		for _, c := range compareOutcomes(test.was, test.is) {
			if !c.isGain {
				aspects = append(aspects, c.aspect)
			}
		}
		if got := strings.Join(aspects, " "); got != test.fails {
			t.Errorf("%s fails for %q, want %q", name, got, test.fails)
		}
	}
}
