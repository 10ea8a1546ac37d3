package machine

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/node/machine/internal/wildcard"
)

// randomFilter is a valid subject that may have wildcards.
func randomFilter(random *rand.Rand) string {
	tokens := make([]string, 1+random.IntN(4))
	for i := range tokens {
		tokens[i] = []string{"a", "b", "c", "*"}[random.IntN(4)]
	}
	if random.IntN(4) == 0 {
		tokens[len(tokens)-1] = wildcard.AnyTail
	}
	return strings.Join(tokens, ".")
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
			a.router.Add(subject, a.streams[fmt.Sprint("S", i)])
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
