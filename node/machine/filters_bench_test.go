package machine

import (
	"fmt"
	"strings"
	"testing"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/node/machine/internal/validate"
	"holdfast/node/machine/internal/wildcard"
)

// manyFilters are as many as a consumer may have, and begin with a wildcard.
func manyFilters() []string {
	filters := make([]string, validate.MaxSubjects)
	for i := range filters {
		filters[i] = fmt.Sprintf("*.a%d", i)
	}
	return filters
}

// BenchmarkNewSubject publishes to one new subject after the other, beside consumers of as
// many filters as there may be.
func BenchmarkNewSubject(b *testing.B) {
	for _, consumers := range []int{0, 1, 1000} {
		b.Run(fmt.Sprintf("consumers=%d", consumers), func(b *testing.B) {
			w, s := benchStream(b, 1, func(c *server.StreamConfig) { c.MaxMsgs = 1000 })
			unlimitConsumers(w.machine)
			w.batch.Reset(w.now)
			for i := range consumers {
				w.consumer(s, server.ConsumerConfig{Durable: fmt.Sprint("c", i), FilterSubjects: manyFilters()})
			}
			w.entries = nil
			b.ResetTimer()
			for i := range b.N {
				w.batch.Reset(w.now)
				w.batch.Publish(s.Incarnation(), fmt.Appendf(nil, "bench.b%d", i), nil, nil)
				w.applyAgain()
			}
		})
	}
}

// BenchmarkCheckFilters checks the filters of a consumer: short ones, and long ones that
// differ at the end only, behind wildcards at all kinds of places.
func BenchmarkCheckFilters(b *testing.B) {
	long := make([]string, validate.MaxSubjects)
	for i := range long {
		tokens := strings.Split(strings.Repeat("a", 28), "")
		for bit := range 10 {
			if i>>bit&1 == 1 {
				tokens[bit] = wildcard.AnyToken
			}
		}
		long[i] = strings.Join(tokens, ".") + fmt.Sprintf(".%d", i)
	}
	for name, filters := range map[string][]string{"short": manyFilters(), "long": long} {
		b.Run(name, func(b *testing.B) {
			for range b.N {
				if _, err := NormalizeConsumer(&server.ConsumerConfig{FilterSubjects: filters}, streamConfig("S"), Limits{}, false); err != nil {
					b.Fatal(err)
				}
			}
		})
	}
}

// BenchmarkSeek looks at 8192 messages that none of many filters covers.
func BenchmarkSeek(b *testing.B) {
	w, s := benchStream(b, 400)
	for range 8192 / benchBatch {
		w.applyAgain()
	}
	wanted, _ := Covering(manyFilters())
	b.ResetTimer()
	for range b.N {
		if _, found, _ := s.Seek(1, wanted, 8192); found {
			b.Fatal("found")
		}
	}
}
