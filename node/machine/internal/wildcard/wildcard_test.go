package wildcard

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/nats-io/nats-server/v2/server"
)

// An index of patterns answers like a look at each of them.
func TestAnIndexOfPatternsCoversWhatTheyCover(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 1))
	subject := func() string {
		tokens := make([]string, 1+random.IntN(4))
		for i := range tokens {
			tokens[i] = []string{"a", "b", "c", "*", ">", ""}[random.IntN(6)]
		}
		return strings.Join(tokens, ".")
	}
	for range 20_000 {
		var index Index[int]
		patterns := make([]string, 1+random.IntN(2+2*fewShapes))
		for i := range patterns {
			patterns[i] = subject()
			index.Set(patterns[i], nil)
		}
		covering, _ := Covering(patterns)
		if name := subject(); index.Covers(name) != CoversAny(patterns, name) || covering(name) != CoversAny(patterns, name) {
			t.Fatalf("%q and %q: %v, %v", patterns, name, index.Covers(name), covering(name))
		}
	}
}

func TestAMatcherCoversWhatItsPatternCovers(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 1))
	subject := func() string {
		tokens := make([]string, 1+random.IntN(3))
		for i := range tokens {
			tokens[i] = []string{"a", "aa", "*", ">", "a*", "*a", ">a", ""}[random.IntN(8)]
		}
		return strings.Join(tokens, ".")
	}
	for range 300_000 {
		if pattern, name := subject(), subject(); Matcher(pattern)(name) != Covers(pattern, name) {
			t.Fatalf("%q covers %q: %v", pattern, name, Covers(pattern, name))
		}
	}
}

// Subjects are related as a look at each pair of them says. The empty one is a source's
// transform of every subject.
func TestRelatedSubjects(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 1))
	for range 20_000 {
		subjects := make([]string, random.IntN(6))
		for i := range subjects {
			if random.IntN(10) > 0 {
				subjects[i] = randomFilter(random)
			}
		}
		for kind, are := range map[Relation]func(subject, other string) bool{
			Covered: func(subject, other string) bool { return Covers(other, subject) }, Overlapping: server.SubjectsCollide,
		} {
			want := make([]int, len(subjects))
			for i, subject := range subjects {
				want[i] = -1
				for j, other := range slices.Backward(subjects) {
					if i != j && are(subject, other) {
						want[i] = j
					}
				}
			}
			expect(t, fmt.Sprintf("%d %q", kind, subjects), fmt.Sprint(Related(subjects, kind)), fmt.Sprint(want))
			if len(subjects) > 0 {
				subject, others := subjects[0], subjects[1:]
				expect(t, fmt.Sprintf("%d %q in %q", kind, subject, others), NewTable(others).Has(subject, kind), want[0] >= 0)
			}
		}
	}
}

// randomFilter returns a valid subject that may have wildcards.
func randomFilter(random *rand.Rand) string {
	tokens := make([]string, 1+random.IntN(4))
	for i := range tokens {
		tokens[i] = []string{"a", "b", "c", "*"}[random.IntN(4)]
	}
	if random.IntN(4) == 0 {
		tokens[len(tokens)-1] = AnyTail
	}
	return strings.Join(tokens, ".")
}

func expect[T comparable](t *testing.T, what string, got, want T) {
	t.Helper()
	if got != want {
		t.Fatalf("%s\n got  %v\n want %v", what, got, want)
	}
}
