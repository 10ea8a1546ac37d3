package clients

import (
	"context"
	"encoding/json"
	"fmt"
	"iter"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/node/machine"
	"holdfast/node/mqtt/broker"
	"holdfast/node/status/nodestatus"
)

// oneWorker is a NATS server with one client.
type oneWorker struct{ Server }

func (oneWorker) Clients() iter.Seq[server.ConnInfo] {
	return slices.Values([]server.ConnInfo{{Cid: 1, Account: "A", Name: "worker", AuthorizedUser: "app", IP: "192.0.2.1", Port: 1, InMsgs: 7}})
}
func (oneWorker) AccountNames() []string                  { return []string{"A", "B"} }
func (oneWorker) ThrottleOf(uint64) (int, uint64, uint64) { return 0, 0, 0 }
func (oneWorker) UserOf(login string) string              { return login }

func TestTheRankingHasTheRowsOfAllMembersAndNamesASilentOne(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var d *Directory
		d = New(Options{
			Name: "own", Server: oneWorker{}, Clock: func() (int64, int64) { return 0, 0 },
			Loop:     func(_ context.Context, read func(*machine.Machine)) error { read(nil); return nil },
			Accounts: func() []string { return nil },
			Status: func() *nodestatus.Status {
				return &nodestatus.Status{Members: []nodestatus.MemberStatus{{Name: "own"}, {Name: "other", Connected: true}, {Name: "silent", Connected: true}}}
			},
			Send: func(to string, body []byte) {
				var question frame
				if json.Unmarshal(body, &question) != nil || to != "other" {
					return
				}
				pump := nodestatus.ClientRow{Account: "B", ID: "zz", Protocol: MQTT, Name: "pump", Member: to, Address: "192.0.2.2:1", ConnectionCount: 1}
				body, _ = json.Marshal(frame{Number: question.Number, Ranking: &nodestatus.ClientList{Clients: []nodestatus.ClientRow{pump}}})
				d.Receive(to, body)
			},
		})
		list, err := d.Rank(t.Context(), &nodestatus.ClientFilter{})
		if err != nil {
			t.Fatal(err)
		}
		list.Clients[0].Traffic.Add(&nodestatus.Traffic{RateLimit: 0.5, Slowed: 3, Dropped: 4})
		const want = `ACCOUNT NAME PROTOCOL USER MEMBER ADDRESS IN/S OUT/S IN OUT LAST MESSAGE LIMIT SLOWED DROPPED
			A worker nats app own 192.0.2.1:1 0 0 7 0 - 0.5/s 3 4
			B pump mqtt - other 192.0.2.2:1 0 0 0 0 - - 0 0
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
			Name: "own", Broker: func(string) *broker.Broker { return nil },
			Loop: func(_ context.Context, read func(*machine.Machine)) error { read(nil); return nil },
			Status: func() *nodestatus.Status {
				return &nodestatus.Status{Members: []nodestatus.MemberStatus{{Name: "own"}, {Name: "other", Connected: true}, {Name: "silent", Connected: true}}}
			},
			Send: func(to string, body []byte) {
				var question frame
				if json.Unmarshal(body, &question) == nil && to == "other" {
					d.Receive(to, fmt.Appendf(nil, `{"Number":%d,"Watched":{"busy":["other"]}}`, question.Number))
				}
			},
		})
		got, _ := json.Marshal(d.Watch(t.Context(), "A", WatchQuery{}))
		if string(got) != `{"items":[],"missing":["silent"],"busy":["other"]}` {
			t.Errorf("got %s", got)
		}
	})
}

func TestTheTrafficOfAClientIsTheSumOfAllMembers(t *testing.T) {
	connected := &Client{ConnectionCount: 1, Traffic: &nodestatus.Traffic{In: nodestatus.Flow{Messages: 7}}}
	onlySession := &Client{}
	for i, c := range []struct {
		parts []*Client
		want  uint64 // 0 for no traffic
	}{
		{[]*Client{connected, connected}, 14}, {[]*Client{connected, onlySession}, 7}, {[]*Client{onlySession, connected}, 7}, {[]*Client{onlySession}, 0},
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
