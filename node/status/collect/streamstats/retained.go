package streamstats

import (
	"iter"

	"holdfast/node/machine"
)

// retainedPerStep makes a turn of the loop take some hundred microseconds.
const retainedPerStep = 8

// VisitRetained visits the subjects of an account's retained messages until visit returns false. It takes many short turns
// of the loop, in which visit runs. A subject is valid only during its visit. After an error, the loop may still call visit.
func VisitRetained(loop Loop, account string, visit func(r *machine.MQTTRegistry, retained *machine.Stream, subject []byte) (goesOn bool)) error {
	steps := func(m *machine.Machine) iter.Seq[struct{}] {
		return func(yield func(struct{}) bool) {
			visits := 0
			for _, r := range RegistriesOf(m, account) {
				for subject := range eachRetained(r) {
					visits++
					if !visit(r, m.StreamOf(r.RetainedStream), subject) || (visits%retainedPerStep == 0 && !yield(struct{}{})) {
						return
					}
				}
			}
		}
	}
	_, err := Gather(loop, steps, func(step struct{}) struct{} { return step })
	return err
}

func eachRetained(r *machine.MQTTRegistry) iter.Seq[[]byte] {
	return func(yield func([]byte) bool) {
		for first := range r.RetainedChildren("", "") {
			if _, exists := r.RetainedAt(first); exists && !yield([]byte(first)) {
				return
			}
			for subject := range r.RetainedBelow(first) {
				if !yield(subject) {
					return
				}
			}
		}
	}
}
