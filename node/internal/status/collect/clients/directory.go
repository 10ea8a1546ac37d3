package clients

import (
	"context"
	"encoding/json"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/node/internal/embedding/mqttport"
	"holdfast/node/internal/serving/broker"
	"holdfast/node/internal/status/collect/streamstats"
	"holdfast/node/internal/status/events"
	"holdfast/node/internal/status/findings"
	"holdfast/node/internal/status/nodestatus"
)

// FrameKind is the kind of the mesh frames that carry a question or its response.
const FrameKind byte = 0x82

const (
	// responseTimeout is how long a member waits for the others.
	responseTimeout = 5 * time.Second
	// maxQuestions bounds those of other members that a member works on. It drops further ones.
	maxQuestions = 16
)

// Server is this member's NATS server.
type Server interface {
	// Clients returns the open and the last closed connections. Only a failed login may lack its account.
	Clients() []*server.ConnInfo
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
	Broker     func(account string) *broker.Broker
	Accounts   func() []string // with a broker, as the state machine names them
	HasGateway func() bool     // the NATS server serves MQTT
}

// Directory is safe for concurrent use.
type Directory struct {
	Options
	working chan struct{} // has a token for each question of another member
	waiting sync.Map      // the number of a question gives the chan *frame for its response
	sampler sampler
}

// New returns the Directory of a member.
func New(options Options) *Directory {
	return &Directory{Options: options, working: make(chan struct{}, maxQuestions)}
}

// frame is a question, or without a Query the response to that Number. The number is random, so that the response to an
// earlier process fits no question. A member of 1.0 ignores the fields that it does not know.
type frame struct {
	Number     uint64
	Query      *Query    `json:",omitempty"`
	Disconnect bool      `json:",omitempty"`
	Clients    []*Client `json:",omitempty"`
	Closed     int       `json:",omitempty"`
	Failed     bool      `json:",omitempty"`

	// AsksUntaken asks for Untaken instead of Clients.
	AsksUntaken bool                      `json:",omitempty"`
	Untaken     []nodestatus.UntakenTopic `json:",omitempty"`

	// Watch asks for Watched instead of Clients.
	Watch   *WatchQuery `json:",omitempty"`
	Watched *Watched    `json:",omitempty"`

	// Filter asks for a Ranking instead of Clients.
	Filter  *nodestatus.ClientFilter `json:",omitempty"`
	Ranking *nodestatus.ClientList   `json:",omitempty"`

	// EventQuery asks for Events instead of Clients.
	EventQuery *events.Query `json:",omitempty"`
	Events     *events.List  `json:",omitempty"`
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
	sessions, err := d.sessionsOf(q)
	if err != nil {
		return Page{}, err
	}
	q.WithTraffic = true
	if q.State == "" {
		return d.merge(ctx, q, sessions), nil
	}
	// No member knows the state of a client by itself, so this searches merged pages.
	const searchedClients = 500
	page, search := Page{Items: []*Client{}}, q
	search.Limit = searchedClients
	for {
		part := d.merge(ctx, search, sessions)
		page.Items = append(page.Items, slices.DeleteFunc(part.Items, func(c *Client) bool { return c.state() != q.State })...)
		page.Missing = slices.Compact(slices.Sorted(slices.Values(append(page.Missing, part.Missing...))))
		if part.Next == "" || len(page.Items) > q.Limit || ctx.Err() != nil {
			return page.cut(q.Limit), ctx.Err()
		}
		search.After = part.Next
	}
}

// merge returns a page of the sessions and of the connections at all members, in any state.
func (d *Directory) merge(ctx context.Context, q Query, sessions []nodestatus.Session) Page {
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
			l.merge(part)
		}
	}
	return Page{Items: l.first(), Missing: missing}.cut(q.Limit)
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
	if q.ID == "" {
		return source.List(q.Account)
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

// askAll returns the responses of the members, including this one, and the names of those without one.
func (d *Directory) askAll(ctx context.Context, question frame) (responses []*frame, missing []string) {
	return d.askEach(ctx, question, d.ask)
}

// askEach is askAll with another way to ask a member.
func (d *Directory) askEach(ctx context.Context, question frame, ask func(context.Context, string, frame) *frame) (responses []*frame, missing []string) {
	ctx, cancel := context.WithTimeout(ctx, responseTimeout)
	defer cancel()
	others := slices.DeleteFunc(slices.Clone(d.Status().Members), func(m nodestatus.MemberStatus) bool { return m.Name == d.Name })
	got := make([]*frame, len(others))
	var asking sync.WaitGroup
	for i, m := range others {
		if m.Connected {
			asking.Go(func() { got[i] = ask(ctx, m.Name, question) })
		}
	}
	note := func(name string, response *frame) {
		if response == nil || response.Failed {
			missing = append(missing, name)
		} else {
			responses = append(responses, response)
		}
	}
	note(d.Name, d.respond(&question))
	asking.Wait()
	for i, m := range others {
		note(m.Name, got[i])
	}
	return responses, missing
}

// ask returns nil if the member does not respond.
func (d *Directory) ask(ctx context.Context, member string, question frame) *frame {
	question.Number = rand.Uint64()
	response := make(chan *frame, 1)
	d.waiting.Store(question.Number, response)
	defer d.waiting.Delete(question.Number)
	d.send(member, &question)
	select {
	case f := <-response:
		return f
	case <-ctx.Done():
		return nil
	}
}

func (d *Directory) send(to string, f *frame) {
	if body, err := json.Marshal(f); err == nil { // it fails for a year beyond 9999
		d.Send(to, body)
	}
}

func (d *Directory) respond(question *frame) *frame {
	response := &frame{Number: question.Number}
	var err error
	switch {
	case question.EventQuery != nil:
		response.Events = new(d.OwnEvents(*question.EventQuery))
	case question.AsksUntaken:
		response.Untaken, err = d.untakenHere(question.Query.Account)
	case question.Watch != nil:
		response.Watched, err = d.watchHere(question.Query.Account, question.Watch)
	case question.Filter != nil:
		response.Ranking, err = d.rankHere(question.Filter)
	case question.Disconnect:
		response.Closed, err = d.disconnectHere(*question.Query)
	default:
		response.Clients, err = d.listHere(*question.Query)
	}
	response.Failed = err != nil
	return response
}

// Receive takes a frame of another member, and does not wait. It ignores a frame that it cannot decode.
func (d *Directory) Receive(from string, body []byte) {
	f := &frame{}
	if json.Unmarshal(body, f) != nil || slices.Contains(f.Clients, nil) {
		return
	}
	if f.Query == nil {
		if response, waits := d.waiting.LoadAndDelete(f.Number); waits {
			response.(chan *frame) <- f
		}
		return
	}
	f.Query.Limit = max(f.Query.Limit, 0)
	select {
	case d.working <- struct{}{}:
		go func() {
			defer func() { <-d.working }()
			d.send(from, d.respond(f))
		}()
	default:
	}
}
