package regression

import (
	"fmt"
	"sync"
	"testing"

	"holdfast/test/tier"
)

// trial is one program from a product of choices. Its name lists the choices, with commas between them.
type trial interface {
	fmt.Stringer
	run(*fixture) outcome
}

func TestEverySenderReachesEveryReceiverAsBefore(t *testing.T) {
	tier.Long(t)
	older := startSharedNode(t, build(t, *previous))
	newer := startSharedNode(t, build(t, *next))
	trials := append(flows(), workers()...)

	// A trial mostly waits for commits, and concurrent trials share them.
	slots := make(chan struct{}, 32)
	changes := make([][]change, len(trials))
	var running sync.WaitGroup
	for i, trial := range trials {
		slots <- struct{}{}
		if t.Failed() { // a wedged node would let each further trial wait for its timeout
			break
		}
		running.Go(func() {
			defer func() { <-slots }()
			t.Run(trial.String(), func(t *testing.T) {
				was := trial.run(newFixture(t, older, i))
				t.Log("previous:", was)
				is := trial.run(newFixture(t, newer, i))
				t.Log("next:    ", is)
				changes[i] = compareOutcomes(was, is)
			})
		})
	}
	running.Wait()

	v := newVerdict(t, inProduct)
	unlisted := summary{}
	for i, trial := range trials {
		for _, c := range changes[i] {
			if v.explains(fact{trial.String(), c.aspect}, c.is) {
				v.noteShown(fact{trial.String(), c.aspect}, c.is)
				continue
			}
			unlisted[c] = append(unlisted[c], trial.String())
		}
	}
	unlisted.report(t)
	v.checkAllShown()
}
