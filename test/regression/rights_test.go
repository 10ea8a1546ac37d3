package regression

import (
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/nats-io/nats.go"
	"golang.org/x/crypto/bcrypt"

	"holdfast/test/tier"
	"holdfast/test/wait"
)

const (
	rightsUsers    = 40
	rightsRequests = 1000
	refused        = "refused"
)

var (
	rightsStreams = []string{"A", "B", "KV_c"}
	// Of these, "pull" and "push" are declared, a table may name "w1" in one stream and "any" in all, and nothing protects "free".
	rightsConsumers = []string{"pull", "push", "w1", "any", "free"}
	rightsSubjects  = []string{"A.x", "B.x", "push.A", "push.B", "push.other", "_REPLY.u0.x", "_REPLY.u1.x.y", "_INBOX.x", "$KV.c.k"}
)

const rightsDefinitions = `
[[stream]]
name = "%[1]s"
subjects = ["%[1]s.>"]
[[stream.consumer]]
name = "pull"
[[stream.consumer]]
name = "push"
deliver_subject = "push.%[1]s"
`

// A permissions violation and error 403 are the same refusal.
func TestUsersMayDoWhatThePreviousReleaseAllowed(t *testing.T) {
	tier.Long(t)
	older, newer := build(t, *previous), build(t, *next)
	for seed := range *seeds {
		t.Run(fmt.Sprint("seed ", seed+1), func(t *testing.T) {
			was, is := tryRights(t, older, seed+1), tryRights(t, newer, seed+1)
			for i := range was {
				if was[i] != is[i] {
					t.Fatalf("request %d:\nwas %s\nis  %s", i, was[i], is[i])
				}
			}
			refusals := len(slices.DeleteFunc(was, func(outcome string) bool { return !strings.HasSuffix(outcome, refused) }))
			if refusals < rightsRequests/10 || refusals > rightsRequests*9/10 {
				t.Errorf("%d of %d requests were refused, so they show too little", refusals, rightsRequests)
			}
		})
	}
}

func pick[T any](random *rand.Rand, choices ...T) T { return choices[random.IntN(len(choices))] }

// randomTable returns the rights of a user that `holdfast check` accepts.
func randomTable(random *rand.Rand) string {
	list := func(choices ...string) string {
		random.Shuffle(len(choices), func(i, j int) { choices[i], choices[j] = choices[j], choices[i] })
		text, _ := json.Marshal(choices[:random.IntN(3)])
		return string(text)
	}
	read, subscribe := list("A", "B", "*"), list("A.>", "push.>", "push.*", "push.A")
	if strings.Contains(read, "*") {
		subscribe = list(">", "*.*", "*.A", "_REPLY.>", "_REPLY.*.x", "push.>")
	}
	return fmt.Sprintf("read = %s\nsubscribe = %s\nconsume = %s\npublish = %s\n%s = %s\n", read, subscribe,
		list("A/pull", "A/push", "A/w1", "B/push", "B/w1", "B/*", "*/any", "KV_c/w1"),
		list("A.>", "B.x", "push.other", "$JS.API.INFO", "$JS.API.CONSUMER.INFO.>", "$JS.API.CONSUMER.DELETE.A.*", "$JS.API.CONSUMER.>"),
		pick(random, "read_buckets", "write_buckets"), list("c", "d", "*"))
}

// tryRights returns each request of a seed with its outcome.
func tryRights(t *testing.T, binary string, seed uint64) (outcomes []string) {
	random := rand.New(rand.NewPCG(seed, 0))
	s := newEmptySite(t, binary, 3-2*int(seed%2))
	var err error
	s.hash, err = bcrypt.GenerateFromPassword([]byte(password), bcrypt.MinCost)
	check(t, err)
	s.addUser("admin", "admin = true")
	for i := range rightsUsers {
		s.addUser(fmt.Sprint("u", i), randomTable(random))
	}
	s.cluster.Tables += fmt.Sprintf(rightsDefinitions, "A") + fmt.Sprintf(rightsDefinitions, "B")
	s.start()
	r := newRun(s, program{}, "", random)
	defer r.disconnect()
	r.awaitConsumer("B", "push")
	_, err = r.as("admin").js.CreateKeyValue(&nats.KeyValueConfig{Bucket: "c"})
	check(t, err)
	for range rightsRequests {
		user := fmt.Sprint("u", random.IntN(rightsUsers))
		outcomes = append(outcomes, user+": "+r.tryRandomRequest(r.as(user)))
	}
	return outcomes
}

func (r *run) awaitConsumer(stream, name string) {
	wait.Until(r.t, timeout, "the definitions apply", func() bool {
		_, err := r.as("admin").js.ConsumerInfo(stream, name)
		return err == nil
	})
}

func (r *run) tryRandomRequest(c *client) string {
	stream, name := pick(r.random, rightsStreams...), pick(r.random, rightsConsumers...)
	const api = "$JS.API.CONSUMER."
	consumer := stream + "." + name
	creations := []string{"CREATE." + consumer, "CREATE." + consumer + ".x", "DURABLE.CREATE." + consumer, "CREATE." + stream}
	if name == "any" { // the changelog lists two changes for */NAME
		if stream == "B" {
			return "skipped"
		}
		creations = creations[:3]
	}
	config := fmt.Sprintf(`{"stream_name": %q, "config": {"durable_name": %q, "ack_policy": "explicit"}}`, stream, name)
	switch r.random.IntN(8) {
	case 0:
		subject := pick(r.random, rightsSubjects...)
		return "publish " + subject + ": " + r.outcomeOf(c, func() error { return c.Publish(subject, nil) })
	case 1:
		return r.trySubscription(c, pick(r.random, append([]string{">", "*.*", "push.*", "_REPLY.>"}, rightsSubjects...)...))
	case 2:
		return r.tryRequest(c, api+"MSG.NEXT."+consumer, `{"batch": 1, "no_wait": true}`)
	case 3:
		return r.tryRequest(c, api+pick(r.random, "INFO.", "UNPIN.", "PAUSE.")+consumer, "")
	case 4:
		return r.tryRequest(c, api+"DELETE."+stream+"."+pick(r.random, name, "free"), "")
	}
	return r.tryRequest(c, api+pick(r.random, creations...), config)
}

// outcomeOf reports whether the server's permissions have refused a step.
func (r *run) outcomeOf(c *client, step func() error) string {
	before := c.LastError()
	check(r.t, step())
	check(r.t, c.FlushTimeout(timeout))
	if c.LastError() != before { //nolint:errorlint // each violation is a new value
		return refused
	}
	return "allowed"
}

func (r *run) tryRequest(c *client, subject, body string) string {
	responses, err := c.SubscribeSync(c.NewInbox())
	check(r.t, err)
	defer func() { check(r.t, responses.Unsubscribe()) }()
	if r.outcomeOf(c, func() error { return c.PublishRequest(subject, responses.Subject, []byte(body)) }) == refused {
		return subject + ": " + refused
	}
	m, err := responses.NextMsg(timeout)
	if errors.Is(err, nats.ErrNoResponders) { // a pull from a consumer that does not exist
		return subject + ": no responders"
	}
	check(r.t, err)
	var response struct{ Error nats.APIError }
	_ = json.Unmarshal(m.Data, &response) // a pull gets no JSON
	if response.Error.Code == 403 || m.Header.Get("Status") == "403" {
		return subject + ": " + refused
	}
	return fmt.Sprint(subject, ": ", response.Error.ErrorCode)
}

// trySubscription names the subjects that arrive, because a denial can hide a part of a filter.
func (r *run) trySubscription(c *client, filter string) string {
	var sub *nats.Subscription
	outcome := r.outcomeOf(c, func() (err error) {
		sub, err = c.SubscribeSync(filter)
		return err
	})
	defer func() { check(r.t, sub.Unsubscribe()) }()
	if outcome == refused {
		return "subscribe " + filter + ": " + refused
	}
	admin, mark := r.as("admin"), nats.NewInbox()
	for _, subject := range rightsSubjects {
		check(r.t, admin.Publish(subject, []byte(mark)))
	}
	check(r.t, admin.FlushTimeout(timeout))
	check(r.t, c.FlushTimeout(timeout))
	count, _, err := sub.Pending()
	check(r.t, err)
	var arrived []string
	for range count {
		m, err := sub.NextMsg(timeout)
		check(r.t, err)
		if isDelivery := m.Reply != ""; string(m.Data) == mark && !isDelivery {
			arrived = append(arrived, m.Subject)
		}
	}
	return fmt.Sprint("subscribe ", filter, ": ", arrived)
}
