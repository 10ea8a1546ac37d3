package clients

import (
	"context"
	"iter"
	"slices"
	"sync"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/node/mqtt/broker"
	"holdfast/node/mqtt/mqttport"
	"holdfast/node/status/collect/streamstats"
	"holdfast/node/status/events"
	"holdfast/node/status/findings"
	"holdfast/node/status/nodestatus"
)

// Server is this member's NATS server.
type Server interface {
	// Clients yields the open connections of NATS clients, and then the last closed ones of any client. Only a failed login may
	// lack its account.
	Clients() iter.Seq[server.ConnInfo]
	AccountNames() []string
	HasOtherAccounts(account string) bool
	RefusedLogins(account string) []mqttport.RefusedLogin
	SubscriptionsOf(id uint64) []string
	ThrottleOf(id uint64) (perSecond int, slowed, dropped uint64)
	DisconnectClient(id uint64) (wasOpen bool)
	UserOf(login string) string
}

// Options connect a Directory to its node.
type Options struct {
	Name   string // of the member
	Loop   streamstats.Loop
	Clock  streamstats.Clock
	Server Server
	Status func() *nodestatus.Status // never returns nil
	// OwnEvents returns the events of this member.
	OwnEvents func(events.Query) events.List
	// Send queues a frame for a member. It may get lost.
	Send func(to string, body []byte)

	// Only the loop calls these three. Broker takes an account as the NATS server names it, and may return nil.
	Broker   func(account string) *broker.Broker
	Accounts func() []string // with a broker, as the state machine names them
}

// Directory is safe for concurrent use.
type Directory struct {
	Options
	working chan struct{} // has a token for each question of another member
	waiting sync.Map      // the number of a question gives the chan *frame for its response
	// sampler gives the present rates, and averager those of up to averageWindow.
	sampler, averager sampler
}

// New returns the Directory of a member.
func New(options Options) *Directory {
	return &Directory{Options: options, working: make(chan struct{}, maxQuestions), averager: sampler{keep: averageWindow}}
}

// Page is a part of the list of clients.
type Page struct {
	Items []*Client `json:"items"`
	Next  string    `json:"next,omitempty"`
	// Missing names the members whose connections are not known.
	Missing []string `json:"missing,omitempty"`
}

// List returns a page. It fails if the loop is blocked or has ended.
func (d *Directory) List(ctx context.Context, q Query) (Page, error) {
	q.WithTraffic = true
	if q.State == "" {
		return d.merge(ctx, q)
	}
	// No member knows the state of a client by itself, so this searches merged pages.
	const searchedClients = 500
	page, search := Page{Items: []*Client{}}, q
	search.Limit = searchedClients
	for {
		part, err := d.merge(ctx, search)
		if err != nil {
			return Page{}, err
		}
		page.Items = append(page.Items, slices.DeleteFunc(part.Items, func(c *Client) bool { return c.state() != q.State })...)
		page.Missing = slices.Compact(slices.Sorted(slices.Values(append(page.Missing, part.Missing...))))
		if part.Next == "" || len(page.Items) > q.Limit || ctx.Err() != nil {
			return page.cut(q.Limit), ctx.Err()
		}
		search.After = part.Next
	}
}

// merge returns a page of the sessions and of the connections at all members, in any state.
func (d *Directory) merge(ctx context.Context, q Query) (Page, error) {
	sessions, err := d.sessionsOf(q)
	if err != nil {
		return Page{}, err
	}
	responses, missing := d.askAll(ctx, frame{Query: &q})
	l := newListing(q)
	for i := range sessions {
		s := &sessions[i]
		s.User = d.Server.UserOf(s.User)
		if q.User != "" { // another user may have had the client ID, and a refusal names its topic
			s.Losses = slices.DeleteFunc(s.Losses, func(loss findings.MQTTLoss) bool { return d.Server.UserOf(loss.User) != q.User })
		}
		l.addSession(s)
	}
	for _, response := range responses {
		for _, part := range response.Clients {
			if q.ID != "" && len(sessions) > 0 { // a connection has the filters of the session that it continues
				part.hideFilters(sessions[0].HiddenFilters)
			}
			l.merge(part)
		}
	}
	return Page{Items: l.first(), Missing: missing}.cut(q.Limit), nil
}

func (p Page) cut(limit int) Page {
	if len(p.Items) > limit {
		p.Items = p.Items[:limit]
		p.Next = p.Items[limit-1].ID
	}
	return p
}

func (d *Directory) sessionsOf(q Query) ([]nodestatus.Session, error) {
	source := streamstats.Sessions{Loop: d.Loop, Clock: d.Clock}
	if q.User != "" {
		source.IsViewer = func(login string) bool { return d.Server.UserOf(login) == q.User }
	}
	if q.ID == "" {
		page := selection{Query: q}
		return source.ListSome(q.Account, page.firstName(), func(clientID, login string) (isWanted, goesOn bool) {
			return page.admits(MQTT, clientID, &Connection{User: d.Server.UserOf(login)}), !page.endsBefore(clientID)
		})
	}
	if clientID, isMQTT := clientIDOf(q.ID); isMQTT {
		return source.Find(q.Account, clientID)
	}
	return nil, nil
}

// Disconnect closes the connections of a client at all members, and returns their number. The client may still be connected
// to the missing members.
func (d *Directory) Disconnect(ctx context.Context, account, id string) (closed int, missing []string) {
	responses, missing := d.askAll(ctx, frame{Query: &Query{Account: account, ID: id}, Disconnect: true})
	for _, response := range responses {
		closed += response.Closed
	}
	return closed, missing
}
