package journal

import (
	"fmt"
	"testing"
	"time"

	"holdfast/node/status/events"
)

func BenchmarkDistinctEvents(b *testing.B) {
	for _, count := range []int{2 * maxLines, 20 * maxLines} {
		b.Run(fmt.Sprint(count), func(b *testing.B) {
			for b.Loop() {
				book := newBook()
				book.advance(Reading{BootID: 1, Up: time.Hour, Date: time.Now()})
				for i := range count {
					book.add(book.occurrence(keyOf(events.StreamDeleted, "", "$G", fmt.Sprint("S", i)), "deleted a stream"))
				}
			}
		})
	}
}
