package httpapi_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
)

func TestAPageAtAnyMemberHasWhatWasAcknowledged(t *testing.T) {
	t.Parallel()
	nodes := startThree(t)
	js, random := nodes[0].connect(""), rand.New(rand.NewPCG(1, 142))
	stream := js.stream("S", "s.>")
	var stored []uint64
	for step, last := 0, uint64(0); step < 60; step++ {
		if len(stored) < 4 || random.IntN(2) == 0 {
			js.fill("s.a")
			last++
			stored = append(stored, last)
		} else {
			at := random.IntN(len(stored))
			must(t, stream.DeleteMsg(t.Context(), stored[at]))
			stored = slices.Delete(stored, at, at+1)
		}
		order := []string{"oldest", "newest"}[random.IntN(2)]
		var got []uint64
		for _, m := range get[list](nodes[step%3].as(""), "/v1/streams/S/messages?limit=100&order="+order).Items {
			got = append(got, m.Seq)
		}
		if order == "newest" {
			slices.Reverse(got)
		}
		equal(t, fmt.Sprint("the page at step ", step), fmt.Sprint(got), fmt.Sprint(stored))
	}
}

func TestAPageShowsTheStreamToWhichTheRequestsForMessagesLead(t *testing.T) {
	t.Parallel()
	r := start(t, listens, `accounts {
		OWNER { jetstream: enabled, users: [{user: owner, password: p}], exports: [{service: "$JS.API.STREAM.MSG.GET.S"}] }
		GUEST {
			jetstream: enabled, users: [{user: guest, password: p}], mappings: {"$JS.API.STREAM.MSG.GET.S": "owner.get"}
			imports: [{service: {account: OWNER, subject: "$JS.API.STREAM.MSG.GET.S"}, to: "owner.get"}]
		}
	}`)
	for _, name := range []string{"owner", "guest"} {
		js := r.connect(name)
		js.stream("S", "s.>")
		js.fill("s."+name, "s."+name)
	}
	page := r.as("guest").expect(200, "GET /v1/streams/S/messages", "").body
	equal(t, "the owner's messages in "+page, strings.Count(page, `"s.owner"`), 2)
}

func BenchmarkPageOfMessages(b *testing.B) {
	r := start(b, listens, "")
	js := r.connect("")
	js.stream("S", "s.>")
	js.fill(slices.Repeat([]string{"s.a", "s.b"}, 1000)...)
	for _, order := range []string{"oldest", "newest"} {
		for _, limit := range []int{100, 1000} {
			b.Run(fmt.Sprintf("%s/limit=%d", order, limit), func(b *testing.B) {
				c := r.as("")
				c.t = b
				for b.Loop() {
					c.expect(200, fmt.Sprintf("GET /v1/streams/S/messages?order=%s&limit=%d", order, limit), "")
				}
			})
		}
	}
}
