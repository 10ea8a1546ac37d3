package cli

import (
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/nats-io/nats.go"
	"golang.org/x/crypto/bcrypt"

	"holdfast/test/tier"
)

// The rule: a connection that has lived through reloads can do exactly what a new one can.
//
// Each user keeps one connection while reloads give it random tables. After each reload a new connection makes the same
// subscriptions. Both must then get the same messages, and reach the same subjects. The old connection subscribes again only
// if its table has changed, because a new subscription makes the server rebuild its filters.
func TestAReloadedConnectionEqualsANewOne(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	siteShapes(t, func(t *testing.T, s *secureSite) {
		const seed, users, reloads = 1, 4, 6
		random := rand.New(rand.NewPCG(seed, 0))
		base := string(sure(os.ReadFile(s.shared())))
		hash := sure(bcrypt.GenerateFromPassword([]byte("password"), bcrypt.MinCost))
		s.start("ORDERS")
		url := s.clientURLs()[0]
		admin := newProbe(s.connectAt(url, "admin"))
		connect := func(user int) *probe {
			return newProbe(s.connectAt(url, "admin", nats.UserInfo(fmt.Sprint("u", user), "password")))
		}
		tables, old := make([]string, users), make([]*probe, users)
		for round := range reloads {
			earlier := slices.Clone(tables)
			text := base + fmt.Sprintf("[[user]]\nname = \"unrelated%d\"\npassword_hash = %q\npublish = [\"x\"]\n", round, hash)
			for i := range tables {
				if round == 0 || random.IntN(3) == 0 {
					tables[i] = fmt.Sprintf("read = [\"*\"]\nsubscribe = [%q]\npublish = [%q]\n", pick(random, probeFilters), pick(random, probeSubjects[:2]))
				}
				text += fmt.Sprintf("[[user]]\nname = \"u%d\"\npassword_hash = %q\n%s", i, hash, tables[i])
			}
			writeFile(t, s.shared(), text)
			s.reload()
			for i := range tables {
				if old[i] == nil {
					old[i] = connect(i)
				} else if tables[i] != earlier[i] {
					old[i].subscribe()
				}
				fresh := connect(i)
				equal(t, "what arrives with "+tables[i], old[i].getsFrom(t, admin), fresh.getsFrom(t, admin))
				equal(t, "what is sent with "+tables[i], admin.getsFrom(t, old[i]), admin.getsFrom(t, fresh))
				fresh.Close()
			}
		}
	})
}

var (
	probeFilters  = []string{">", "*.>", "_REPLY.>", "alarms.*"}
	probeSubjects = []string{"alarms.fire", "service", "_REPLY.app.1", "_REPLY.u0.1", "_INBOX.1", "$JS.API.INFO"}
)

// probe is a connection that tries to subscribe to all probeFilters.
type probe struct {
	client
	subs     []*nats.Subscription
	received chan *nats.Msg
}

func newProbe(c client) *probe {
	c.SetErrorHandler(func(*nats.Conn, *nats.Subscription, error) {}) // refusals show as missing messages
	p := &probe{client: c, received: make(chan *nats.Msg, 1<<14)}
	p.subscribe()
	return p
}

func (p *probe) subscribe() {
	for _, sub := range p.subs {
		_ = sub.Unsubscribe() // a refusal may have ended it
	}
	p.subs = nil
	for _, filter := range probeFilters {
		p.subs = append(p.subs, sure(p.ChanSubscribe(filter, p.received)))
	}
}

// getsFrom lists the probeSubjects that arrive from another connection of the same node, with their subscriptions.
func (p *probe) getsFrom(t *testing.T, sender *probe) string {
	mark := nats.NewInbox()
	equal(t, "subscribing", p.FlushTimeout(generous), nil)
	for _, subject := range probeSubjects {
		equal(t, "publishing", sender.Publish(subject, []byte(mark)), nil)
	}
	equal(t, "sending", sender.FlushTimeout(generous), nil)
	equal(t, "receiving", p.FlushTimeout(generous), nil)
	var got []string
	for len(p.received) > 0 {
		if m := <-p.received; string(m.Data) == mark {
			got = append(got, m.Subject+" by "+m.Sub.Subject)
		}
	}
	slices.Sort(got)
	return strings.Join(got, ", ")
}
