package httpapi_test

import "testing"

func TestListsRefuseParametersThatTheyWouldIgnore(t *testing.T) {
	t.Parallel()
	r := start(t, listens, "")
	r.connect("").stream("S", "s.>")
	c := r.as("")
	for _, list := range []string{
		"findings", "streams", "streams/S/subjects", "streams/S/messages", "streams/S/consumers", "kv/b", "history/b/k", "objects/o",
		"topics", "topics/live", "topics/untaken", "topics/streams", "streams/S/plot", "clients", "events", "busiest", "sites",
	} {
		contains(t, c.expect(400, "GET /v1/"+list+"?from=1", "").body, `the parameter \"from\" is unknown here; this request takes `)
	}
	contains(t, c.expect(400, "GET /v1/streams/S/subjects?topic=s/a", "").body, "takes offset, limit, match, subject")
	contains(t, c.expect(400, "GET /v1/clients?offset=50", "").body, "after")
	contains(t, c.expect(400, "GET /v1/streams?match=a&match=b", "").body, "give it once")
	c.expect(200, "GET /v1/events?known=a&known=b", "")
}
