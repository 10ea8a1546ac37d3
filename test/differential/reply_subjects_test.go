package differential

import (
	"fmt"
	"regexp"
	"testing"

	"github.com/nats-io/nats.go"

	"holdfast/test/servers"
	"holdfast/test/tier"
)

// TestASiteUsesScopedReplySubjects gives a site js_api_reply_v2, and a hub that permits no other responses.
func TestASiteUsesScopedReplySubjects(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	if theirs, ours := scopedReplies(t, startNATSStation), scopedReplies(t, startHoldfastStation); theirs != ours {
		t.Errorf("nats-server uses %s, and Holdfast %s", theirs, ours)
	}
}

// scopedReplies returns the reply subjects with which a mirror asks for its consumer, and deletes it.
func scopedReplies(t *testing.T, startSite startStation) (subjects string) {
	leafs := servers.Address(t)
	hub := startNATSStation(t, fmt.Sprintf(`jetstream { domain: hub }
		leafnodes { listen: %q }
		accounts { A { jetstream: enabled, users: [{ user: office, password: p }, { user: gw, password: p, permissions: {
			publish: ["$JS.hub.API.>", "$JS.API.>", "$JS.FC.>"], subscribe: ["$JSC.R.gw.>", "$JS.M.>"] } }] } }`, leafs))
	site := startSite(t, fmt.Sprintf(`jetstream { domain: gw }
		feature_flags { js_api_reply_v2: true }
		leafnodes { remotes: [{ url: "nats://gw:p@%s" }] }`, leafs))
	connect := func(url string) *nats.Conn {
		conn, err := nats.Connect(url)
		must(t, err)
		t.Cleanup(conn.Close)
		return conn
	}
	office, local := connect("nats://office:p@"+hub.addresses[0]), connect(site.addresses[0])
	ask := func(conn *nats.Conn, subject, body, want string) {
		must(t, await(subject, func() error {
			m, err := conn.Request(subject, []byte(body), answerLimit)
			if err == nil && !regexp.MustCompile(want).Match(m.Data) {
				return fmt.Errorf("the response is %s", m.Data)
			}
			return err
		}))
	}
	requests, err := office.SubscribeSync("$JS.API.CONSUMER.>")
	must(t, err)
	ask(office, "$JS.API.STREAM.CREATE.O", `{"name":"O","subjects":["o"]}`, "did_create")
	for range 20 {
		ask(office, "o", "x", "seq")
	}
	ask(local, "$JS.API.STREAM.CREATE.M", `{"name":"M","mirror":{"name":"O","external":{"api":"$JS.hub.API"}}}`, "did_create")
	ask(local, "$JS.API.STREAM.INFO.M", "", `"messages":20,`)
	ask(local, "$JS.API.STREAM.DELETE.M", "", "success")
	last, random := "", regexp.MustCompile(`\.\w{8}$`)
	for deletes := false; !deletes; {
		m, err := requests.NextMsg(answerLimit)
		must(t, err)
		deletes = regexp.MustCompile(`\.DELETE\.`).MatchString(m.Subject)
		if request := m.Subject + " " + random.ReplaceAllString(m.Reply, ".*") + "; "; request != last { // it may be repeated
			subjects, last = subjects+request, request
		}
	}
	return subjects
}
