package clients

import (
	"context"
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/node/internal/serving/broker"
	"holdfast/node/internal/status/nodestatus"
	"holdfast/node/machine"
)

// oneWorker is a NATS server with one client.
type oneWorker struct{ Server }

func (oneWorker) Clients() []*server.ConnInfo {
	return []*server.ConnInfo{{Cid: 1, Account: "A", Name: "worker", AuthorizedUser: "app", IP: "192.0.2.1", Port: 1, InMsgs: 7}}
}
func (oneWorker) AccountNames() []string                  { return []string{"A", "B"} }
func (oneWorker) ThrottleOf(uint64) (int, uint64, uint64) { return 0, 0, 0 }
func (oneWorker) UserOf(login string) string              { return login }

func TestAMemberOf10HasUnknownCountersAndASilentOneIsNamed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var d *Directory
		d = New(Options{
			Name: "new", Server: oneWorker{}, Clock: func() (int64, int64) { return 0, 0 },
			Loop:     func(_ context.Context, read func(*machine.Machine)) error { read(nil); return nil },
			Accounts: func() []string { return nil }, HasGateway: func() bool { return false },
			Status: func() *nodestatus.Status {
				return &nodestatus.Status{Members: []nodestatus.MemberStatus{{Name: "new"}, {Name: "old", Connected: true}, {Name: "silent", Connected: true}}}
			},
			Send: func(to string, body []byte) {
				var question frame
				if json.Unmarshal(body, &question) != nil || to != "old" {
					return
				}
				response := map[string]any{"Number": question.Number}
				if question.Query.Account == "B" {
					response["Clients"] = json.RawMessage(`[{"id":"00","protocol":"mqtt","name":"pump","connection_count":1,"connections":[{"member":"old"}]}]`)
				}
				body, _ = json.Marshal(response)
				d.Receive(to, body)
			},
		})
		list, err := d.Rank(t.Context(), &nodestatus.ClientFilter{})
		if err != nil {
			t.Fatal(err)
		}
		list.Clients[0].Traffic.Add(&nodestatus.Traffic{RateLimit: 0.5, Slowed: 3, Dropped: 4})
		const want = `ACCOUNT NAME PROTOCOL USER MEMBER ADDRESS IN/S OUT/S IN OUT LAST MESSAGE LIMIT SLOWED DROPPED
			A worker nats app new 192.0.2.1:1 0 0 7 0 - 0.5/s 3 4
			B pump mqtt - old ? ? ? ? ? ? ? ?
			? is unknown, because that member runs 1.0
			there is no response from silent, so the clients there are not listed`
		words := func(text string) string { return strings.Join(strings.Fields(text), " ") }
		if got := list.Table(time.Now()); words(got) != words(want) {
			t.Errorf("got\n%s", got)
		}
	})
}

func TestAWatchNamesTheMembersThatDoNotWatch(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var d *Directory
		d = New(Options{
			Name: "new", Broker: func(string) *broker.Broker { return nil },
			Loop: func(_ context.Context, read func(*machine.Machine)) error { read(nil); return nil },
			Status: func() *nodestatus.Status {
				return &nodestatus.Status{Members: []nodestatus.MemberStatus{{Name: "new"}, {Name: "old", Connected: true}, {Name: "silent", Connected: true}}}
			},
			Send: func(to string, body []byte) {
				var question frame
				if json.Unmarshal(body, &question) == nil && to == "old" {
					d.Receive(to, fmt.Appendf(nil, `{"Number":%d}`, question.Number))
				}
			},
		})
		got, _ := json.Marshal(d.Watch(t.Context(), "A", WatchQuery{}))
		if string(got) != `{"items":[],"missing":["silent"],"older":["old"]}` {
			t.Errorf("got %s", got)
		}
	})
}

func TestASumIsUnknownWithAnOpenConnectionAtAMemberOf10(t *testing.T) {
	known := &Client{ConnectionCount: 1, Traffic: &nodestatus.Traffic{In: nodestatus.Flow{Messages: 7}}}
	openAtOld, endedAtOld := &Client{ConnectionCount: 1}, &Client{}
	for i, c := range []struct {
		parts []*Client
		want  uint64 // 0 for unknown
	}{
		{[]*Client{known, known}, 14}, {[]*Client{known, endedAtOld}, 7}, {[]*Client{endedAtOld, known}, 7},
		{[]*Client{known, openAtOld}, 0}, {[]*Client{openAtOld, known}, 0}, {[]*Client{endedAtOld}, 0},
	} {
		l := newListing(Query{})
		for _, part := range c.parts {
			l.merge(part)
		}
		if got := l.first()[0].Traffic; (got == nil) != (c.want == 0) || got != nil && got.In.Messages != c.want {
			t.Errorf("case %d: got %+v, want %d", i, got, c.want)
		}
	}
}
