package machine

import (
	"fmt"
	"slices"
	"testing"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/internal/feature"
)

func (w *world) setSources(filters ...string) {
	w.t.Helper()
	expect(w.t, "update", w.updateStream("S", func(c *server.StreamConfig) {
		c.Sources = nil
		for _, filter := range filters {
			c.Sources = append(c.Sources, &server.StreamSource{Name: "O", FilterSubject: filter})
		}
	}), nil)
}

// offer proposes the next message of the source with that filter, and reports whether the stream has stored it.
func (w *world) offer(filter, subject string, seq uint64, identity string) bool {
	w.t.Helper()
	s, name := w.machine.Stream("S"), "O "+filter+" >"
	previous, known := s.Taken(name)
	if known != identity {
		previous = 0
	}
	line := header(server.JSStreamSource, fmt.Sprint("O ", seq, " ", filter, " > ", subject, " ", identity))
	w.batch.StoreFrom(s.Incarnation(), &Origin{Source: name, Previous: previous, Seq: seq, Identity: identity, Stamp: epoch}, []byte(subject), line, nil)
	result := w.apply().Slots[1]
	expect(w.t, "error", result.Err, nil)
	return !result.Duplicate
}

// mergeTwo merges a source of o.a at sequence 10 and a source of o.b at sequence 5.
func mergeTwo(w *world, identityOfB string) *world {
	w.stream("S")
	w.setSources("o.a", "o.b")
	w.offer("o.a", "o.a", 10, "one")
	w.offer("o.b", "o.b", 5, identityOfB)
	w.setSources("o.*")
	return w
}

func TestAnEditKeepsAPositionFromItsLevelOn(t *testing.T) {
	for level, want := range fromLevelOn[uint64](feature.SourceEdits, 0, 5) {
		w := mergeTwo(newWorldAt(t, level), "one")
		seq, _ := w.machine.Stream("S").Taken("O o.* >")
		expect(t, "position", seq, want)
		w.batch.NoteContact(w.machine.Stream("S").Incarnation(), "O o.* >", Contact{Next: 1})
		expect(t, "the command is unknown", w.refusesBatch(), level < feature.SourceEdits)
	}
}

func TestAMergedSourcePassesOverCopiedMessagesAfterARestart(t *testing.T) {
	w := mergeTwo(newWorld(t), "one")
	restored := w.restored()
	expect(t, "digest", restored.Digest(), w.machine.Digest())
	w.machine = restored
	stored := []bool{w.offer("o.*", "o.b", 6, "one"), w.offer("o.*", "o.a", 10, "one"), w.offer("o.*", "o.a", 11, "one")}
	expect(t, "stored", fmt.Sprint(stored), "[true false true]")
}

// The source of o.a has not noticed that the origin was recreated.
func TestAPositionOfAnotherHistorySkipsNothing(t *testing.T) {
	w := mergeTwo(newWorld(t), "two")
	_, identity := w.machine.Stream("S").Taken("O o.* >")
	expect(t, "the identity to ask for", identity, "one")
	stored := []bool{w.offer("o.*", "o.a", 1, "two"), w.offer("o.*", "o.b", 5, "two"), w.offer("o.*", "o.a", 6, "two")}
	expect(t, "stored", fmt.Sprint(stored), "[true false true]")
}

func TestARemovedSourceRemembersItsStartAfterARestart(t *testing.T) {
	for start, want := range map[uint64]uint64{1: 10, 2: 0} {
		w := newWorld(t)
		startingAt := func(seq uint64) func(*server.StreamConfig) {
			return func(c *server.StreamConfig) {
				c.Sources = []*server.StreamSource{{Name: "O", FilterSubject: "o.a", OptStartSeq: seq}}
			}
		}
		w.stream("S", startingAt(1))
		w.offer("o.a", "o.a", 10, "one")
		w.setSources()
		w.machine = w.restored()
		expect(t, "update", w.updateStream("S", startingAt(start)), nil)
		seq, _ := w.machine.Stream("S").Taken("O o.a >")
		expect(t, "position", seq, want)
	}
}

// everyEditFormat returns the command about a first contact, and the state of a stream with edited sources.
func everyEditFormat(t *testing.T) []byte {
	w := mergeTwo(formatWorld(t, feature.SourceEdits), "one")
	w.setSources("o.*", "p.a", "p.*")
	w.setSources("o.*", "p.a")
	s, contact := w.machine.Stream("S"), Contact{Next: 7, Identity: "one"}
	w.batch.NoteContact(s.Incarnation(), "O p.a >", contact)
	written := slices.Clone(w.batch.Bytes())
	w.apply()
	restored := w.restored()
	expect(t, "restored contact", restored.Stream("S").FirstContact("O p.a >"), contact)
	expect(t, "digest", restored.Digest(), w.machine.Digest())
	return s.appendState(written)
}
