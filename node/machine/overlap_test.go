package machine

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/nats-io/nats-server/v2/server"
)

// randomFilter is a valid subject that may have wildcards.
func randomFilter(random *rand.Rand) string {
	tokens := make([]string, 1+random.IntN(4))
	for i := range tokens {
		tokens[i] = []string{"a", "b", "c", "*"}[random.IntN(4)]
	}
	if random.IntN(4) == 0 {
		tokens[len(tokens)-1] = anyTail
	}
	return strings.Join(tokens, ".")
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
		for kind, are := range map[relation]func(subject, other string) bool{
			covered: func(subject, other string) bool { return covers(other, subject) }, meeting: server.SubjectsCollide,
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
			expect(t, fmt.Sprintf("%d %q", kind, subjects), fmt.Sprint(related(subjects, kind)), fmt.Sprint(want))
			if len(subjects) > 0 {
				subject, others := subjects[0], subjects[1:]
				expect(t, fmt.Sprintf("%d %q in %q", kind, subject, others), newTokenTable(others).has(subject, kind), want[0] >= 0)
			}
		}
	}
}

// Streams may not have subjects that collide, however many they have.
func TestStreamsDoNotShareSubjects(t *testing.T) {
	random := rand.New(rand.NewPCG(2, 1))
	for range 2000 {
		w := newWorld(t)
		a := w.machine.Account(DefaultAccount)
		var taken []string
		for i := range 1 + random.IntN(3) {
			subject := randomFilter(random)
			taken = append(taken, subject)
			a.streams[fmt.Sprint("S", i)] = &Stream{config: &server.StreamConfig{Subjects: []string{subject}}}
			a.router.add(subject, a.streams[fmt.Sprint("S", i)])
		}
		subjects := make([]string, 1+random.IntN(3*fewWild))
		for i := range subjects {
			subjects[i] = randomFilter(random)
		}
		want := slices.ContainsFunc(subjects, func(subject string) bool {
			return slices.ContainsFunc(taken, func(other string) bool { return server.SubjectsCollide(subject, other) })
		})
		expect(t, fmt.Sprintf("%q beside %q", subjects, taken), a.overlaps(subjects, nil), want)
	}
}

// Such tokens are literals, so these subjects and filters do not overlap.
func TestTokensThatBeginLikeAWildcard(t *testing.T) {
	if _, err := NormalizeStream(&server.StreamConfig{Name: "S", Subjects: []string{"a.*x.*", "a.b.*"}}, Limits{}, false); err != nil {
		t.Error(err)
	}
	if _, err := NormalizeConsumer(&server.ConsumerConfig{FilterSubjects: []string{"*x", "b"}}, streamConfig("S"), Limits{}, false); err != nil {
		t.Error(err)
	}
}

// A source that leads back to its stream is refused if it takes some of its subjects.
func TestASourceOfItsOwnStream(t *testing.T) {
	for filter, refused := range map[string]bool{"": true, "*.x": true, "s.>": true, "s.2": true, "s.3": false, "t.*": false} {
		_, err := NormalizeStream(&server.StreamConfig{
			Name: "S", Subjects: []string{"s.1", "s.2", "u.*.y", "u.x"},
			Sources: []*server.StreamSource{{Name: "S", FilterSubject: "t.1"}, {Name: "S", FilterSubject: filter}},
		}, Limits{}, false)
		if (err != nil) != refused {
			t.Errorf("filter %q: %v", filter, err)
		}
	}
}
