package httpapi_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"holdfast/test/wait"
)

func TestSilentSubjectsAreListedForThoseWhoMaySeeTheStream(t *testing.T) {
	t.Parallel()
	r := start(t, "findings_after = '1s'\n"+listens, `accounts {
		A { jetstream: enabled, users [{user: a, password: p}, {user: narrow, password: p, permissions: {publish: "r.>"}}] }
		B { jetstream: enabled, users [{user: b, password: p}] }
	}`)
	for _, name := range []string{"a", "b"} {
		r.connect(name).create(jetstream.StreamConfig{
			Name: "R", Subjects: []string{"r.>"}, Metadata: map[string]string{"holdfast.expect_every": "1s", "holdfast.expect_except": "r.*.alarm"},
		})
	}
	js := r.connect("a")
	js.stream("PLAIN", "plain")
	for _, subject := range []string{"r.1.alarm", "r.1", "r.2", "r.3"} {
		js.fill(subject)
	}
	wait.Until(t, timeout, "three subjects are silent", func() bool { return r.Status().SilentSubjects == 3 })
	type silent struct {
		Items []struct {
			Subject string
			Last    time.Time
		}
		Next, Count int
	}
	list := func(user, query string) (text string) {
		page := get[silent](r.as(user), "/v1/streams/R/silent"+query)
		for _, row := range page.Items {
			text += row.Subject + " "
		}
		return fmt.Sprint(text, "next ", page.Next, " of ", page.Count)
	}
	equal(t, "the first page", list("a", "?limit=2"), "r.3 r.2 next 2 of 3")
	equal(t, "the second page", list("a", "?limit=2&offset=2"), "r.1 next 0 of 3")
	equal(t, "a search", list("a", "?match=.2"), "r.2 next 0 of 3")
	equal(t, "another account", list("b", ""), "next 0 of 0")
	message := get[struct{ Time time.Time }](r.as("a"), "/v1/streams/R/messages/4")
	equal(t, "the last time", get[silent](r.as("a"), "/v1/streams/R/silent").Items[0].Last.UnixNano(), message.Time.UnixNano())
	r.as("narrow").expect(403, "GET /v1/streams/R/silent", "")
	r.as("a").expect(400, "GET /v1/streams/R/silent?subject=r.1", "")
	r.as("a").expect(404, "GET /v1/streams/NONE/silent", "")
	r.as("a").expect(409, "GET /v1/streams/PLAIN/silent", "")
}
