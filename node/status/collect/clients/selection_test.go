package clients

import (
	"context"
	"fmt"
	"iter"
	"math/rand/v2"
	"reflect"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/node/machine"
	"holdfast/node/mqtt/mqttport"
)

// crowd is a NATS server whose connection with the number n sends n messages a second.
type crowd struct {
	oneWorker
	connections []server.ConnInfo
}

func (c crowd) Clients() iter.Seq[server.ConnInfo] {
	return func(yield func(server.ConnInfo) bool) {
		now := time.Now()
		for _, info := range c.connections {
			if info.InMsgs = int64(info.Cid) * now.Sub(info.Start).Milliseconds() / 1000; !yield(info) {
				return
			}
		}
	}
}
func (crowd) HasOtherAccounts(string) bool                 { return true }
func (crowd) RefusedLogins(string) []mqttport.RefusedLogin { return nil }

func newCrowd(random *rand.Rand, size int) *Directory {
	var c crowd
	for i := range size {
		c.connections = append(c.connections, server.ConnInfo{
			Cid: uint64(i + 1), Account: []string{"A", "A", "B"}[random.IntN(3)], Name: fmt.Sprint("w", random.IntN(size/2)),
			AuthorizedUser: fmt.Sprint("u", random.IntN(2)), IP: "192.0.2.1", Port: i + 1, Start: time.Now().Add(-time.Duration(i) * time.Second),
		})
	}
	return New(Options{
		Name: "own", Server: c, Clock: func() (int64, int64) { return 0, 0 }, Accounts: func() []string { return nil },
		Loop: func(_ context.Context, read func(*machine.Machine)) error { read(nil); return nil },
	})
}

// The rule: the pages add up to the one page that has all clients, with the same connections and rates.
func TestPagesAddUpToTheWholeList(t *testing.T) {
	for seed := range uint64(50) {
		synctest.Test(t, func(t *testing.T) {
			random := rand.New(rand.NewPCG(seed, 0))
			d := newCrowd(random, 200)
			q := Query{Account: "A", User: []string{"", "u0"}[random.IntN(2)], Match: []string{"", "w1"}[random.IntN(2)], WithTraffic: true}
			var paged []*Client
			for hasMore := true; hasMore; {
				q.Limit = 1 + random.IntN(10)
				items, _ := d.listHere(q)
				page := Page{Items: items}.cut(q.Limit)
				paged = slices.Concat(paged, page.Items)
				q.After, hasMore = page.Next, page.Next != ""
			}
			q.Limit = 1000
			if whole, _ := d.listHere(q); len(whole) == 0 || !reflect.DeepEqual(paged, whole) {
				t.Errorf("seed %d: the pages have %d clients, and differ from the list of %d", seed, len(paged), len(whole))
			}
			for _, c := range paged {
				if c.Traffic.In.MessagesPerS == 0 {
					t.Errorf("seed %d: %s has no rate", seed, c.Name)
				}
			}
		})
	}
}

func BenchmarkPage(b *testing.B) {
	for _, size := range []int{500, 5000} {
		b.Run(fmt.Sprint(size), func(b *testing.B) {
			d := newCrowd(rand.New(rand.NewPCG(1, 0)), size)
			q := Query{Account: "A", Limit: 50, WithTraffic: true}
			_, _ = d.listHere(q) // it waits for the first rates
			b.ReportAllocs()
			for b.Loop() {
				if _, err := d.listHere(q); err != nil {
					b.Fatal(err)
				}
			}
		})
	}
}
