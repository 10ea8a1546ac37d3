package main

import "testing"

func TestTheCheckerSeesAMissingAndASecondOutput(t *testing.T) {
	a, b := stored{id: "a"}, stored{id: "b"}
	for name, c := range map[string]struct {
		inputs, outputs []stored
		lost, twice     bool
	}{
		"one output each": {inputs: []stored{a, b}, outputs: []stored{b, a}},
		"no output":       {inputs: []stored{a, b}, outputs: []stored{a}, lost: true},
		"no input":        {inputs: []stored{b}, outputs: []stored{b}, lost: true},
		"two outputs":     {inputs: []stored{a}, outputs: []stored{a, a}, twice: true},
	} {
		var v verdict
		v.checkPipeline([]string{"a"}, c.inputs, c.outputs)
		if (v.counts[nothingLost] > 0) != c.lost || (v.counts[nothingTwice] > 0) != c.twice {
			t.Errorf("%s: the checker says %q", name, v.examples)
		}
	}
}
