package natsembed

import (
	"fmt"
	"testing"
	"time"

	"holdfast/node/serving/rights"
)

func TestReceivedRepliesEndByAgeBySizeAndWithTheirRight(t *testing.T) {
	var r receivedReplies
	router := &rights.User{Name: "router", Subscribe: []string{"ask.*"}, Publish: []string{"ask.eu"}}
	r.follow(rights.Table{router.Name: router})
	has := func(reply string, now time.Time) bool {
		isReceived, _ := r.pass(router.Name, reply, now)
		return isReceived
	}
	start := time.Unix(1, 0)
	r.add("ask.any", "first", nil, start)
	r.add("ask.eu", "first", router, start.Add(time.Minute))
	if !has("first", start.Add(replyLifetime-1)) || has("first", start.Add(replyLifetime)) {
		t.Error("a reply subject must last for its lifetime, which the user's own request does not extend")
	}
	const kept = 30_000 // as the comment of generationBytes says
	name := func(i int) string { return fmt.Sprintf("_INBOX_own.%031d", i) }
	for i := range 4 * kept {
		r.add("ask.any", name(i), nil, start)
		if !has(name(max(i-kept, 0)), start) {
			t.Fatalf("request %d has displaced a recent one", i)
		}
	}
	if has("first", start) {
		t.Error("the oldest reply subject is still kept")
	}
	r.follow(rights.Table{router.Name: {Name: router.Name, Subscribe: []string{"other"}, Publish: router.Publish}})
	if has(name(4*kept-1), start) {
		t.Error("a reply subject has outlasted the right to its request")
	}
}
