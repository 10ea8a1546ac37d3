package machine

import (
	"fmt"
	"strings"
	"testing"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/node/machine/internal/wildcard"
)

// Each message is compared with the filters of all consumers, and with the subjects of all
// streams, once for each kind of wildcards that they have. There are only so many kinds.
func TestWildcardsAreAtSoManyPlaces(t *testing.T) {
	wild := func(from, to int) (subjects []string) {
		for i := from; i < to; i++ {
			tokens := []string{fmt.Sprint("x", i)}
			for bit := range 9 {
				tokens = append(tokens, []string{"a", wildcard.AnyToken}[i>>bit&1])
			}
			subjects = append(subjects, strings.Join(tokens, "."))
		}
		return subjects
	}
	const most = wildcard.MaxShapeTokens / 10
	w := newWorld(t)
	s := w.stream("S")
	other := w.stream("T", func(c *server.StreamConfig) { c.Subjects = wild(0, most-1) }) // with that of S
	w.batch.CreateStream(w.normalStream(streamConfig("U", func(c *server.StreamConfig) { c.Subjects = wild(most, most+1) })))
	expectError(t, w.one().Err, server.JSStreamInvalidConfigF)
	w.stream("U", func(c *server.StreamConfig) { c.Subjects = wild(512, 512+10) }) // like some of T

	w.consumer(s, server.ConsumerConfig{Durable: "a", FilterSubjects: wild(0, most/2)})
	w.consumer(s, server.ConsumerConfig{Durable: "b", FilterSubjects: wild(most/2, most)})
	more := server.ConsumerConfig{Durable: "c", FilterSubjects: wild(most, most+1)}
	expectError(t, w.tryConsumer(s, server.ActionCreate, more).Err, server.JSConsumerCreateErrF)
	w.consumer(s, server.ConsumerConfig{Durable: "c", FilterSubjects: wild(512, 512+10)})
	expectError(t, w.tryConsumer(s, server.ActionUpdate, more).Err, server.JSConsumerCreateErrF)

	w.batch.DeleteStream(other.incarnation)
	w.batch.DeleteConsumer(s.Consumer("a").incarnation)
	w.apply()
	w.stream("T", func(c *server.StreamConfig) { c.Subjects = wild(most, most+1) })
	w.consumer(s, server.ConsumerConfig{Durable: "d", FilterSubjects: more.FilterSubjects})
}

// Streams with several sources from the same stream each are visited once, not once for
// every way that leads to them.
func TestManyWaysToAnOrigin(t *testing.T) {
	w := newWorld(t)
	for i := range 12 {
		w.stream(fmt.Sprint("S", i), func(c *server.StreamConfig) {
			for n := 0; i > 0 && n < 10; n++ {
				c.Sources = append(c.Sources, &server.StreamSource{Name: fmt.Sprint("S", i-1), FilterSubject: fmt.Sprint("x", n)})
			}
		})
	}
}
