package bus

import (
	"bufio"
	"fmt"
	"net"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"

	"holdfast/test/wait"
)

// answering is a node whose link answers each request on the stream's subject
// with its own name, on a goroutine of its own.
type answering struct {
	node
	*owner
	fence atomic.Uint64
	seen  []int // how often each request arrived; owner's goroutine
}

func answeringCluster(t *testing.T, requests int) []*answering {
	t.Helper()
	var answerers []*answering
	for i, n := range clustered(t) {
		a := &answering{node: *n, seen: make([]int, requests)}
		name := fmt.Appendf(nil, "n%d", i+1)
		chunks := make(chan *Chunk, 1<<12)
		a.link.options.Handler = func(c *Chunk) { chunks <- c } // nothing is subscribed yet
		a.owner = own(t, chunks, a.link, func(c *Chunk) {
			for _, m := range c.Messages {
				if id, err := strconv.Atoi(string(m.Payload)); err == nil {
					a.seen[id]++
					a.link.Publish(m.Reply, nil, nil, name)
				}
			}
			if c.Fence > 0 {
				a.fence.Store(c.Fence)
			}
		})
		answerers = append(answerers, a)
	}
	return answerers
}

// takeOver subscribes and waits until every server of the cluster knows.
func (a *answering) takeOver(t *testing.T, all []*answering, round int) {
	a.do(func() {
		a.link.SetRank(1)
		a.link.Subscribe("orders.>", "ingest")
	})
	a.known(t, all, fmt.Sprintf("takes.%d", round))
}

// leave waits until every server has finished what it was about to do, unsubscribes,
// and waits until nothing more can arrive.
func (a *answering) leave(t *testing.T, all []*answering, round int, finished func()) {
	a.known(t, all, fmt.Sprintf("leaves.%d", round))
	finished()
	var fence uint64
	a.do(func() {
		a.link.Unsubscribe("orders.>", "ingest")
		fence = a.link.Fence()
	})
	wait.Until(t, patience, "the fence", func() bool { return a.fence.Load() >= fence })
}

// known waits until every server knows what the link has subscribed to so far:
// a marker takes the same way behind it.
func (a *answering) known(t *testing.T, all []*answering, marker string) {
	a.do(func() { a.link.Subscribe(marker, "") })
	for _, other := range all {
		other.interested(marker)
	}
	a.do(func() { a.link.Unsubscribe(marker, "") })
}

// TestAHandOverLosesNothing moves a subscription from link to link while
// clients on all servers publish: (1) the old leader yields, (2) the new leader
// subscribes, (3) every server knows, (4) the old leader unsubscribes (5) and drains.
// Each request is answered, without being repeated by the client, and arrives exactly once.
//
// Between (3) and (4) a server may still be busy with messages for which it
// picked the old leader before it knew. In operation time has to pass; here
// every client gets two answers, the second to a request that came later.
func TestAHandOverLosesNothing(t *testing.T) {
	const (
		requests  = 6000
		clients   = 6
		handOvers = 12
	)
	nodes := answeringCluster(t, requests)
	nodes[0].takeOver(t, nodes, 0)

	var next atomic.Int64
	var answered [clients]atomic.Int64
	finished := func() {
		for i := range answered {
			enough := answered[i].Load() + 2
			wait.Until(t, patience, "answers to every client", func() bool { return answered[i].Load() >= enough || next.Load() > requests })
		}
	}
	var publishers sync.WaitGroup
	for i := range clients {
		nc := nodes[i%len(nodes)].client()
		publishers.Go(func() {
			for {
				id := next.Add(1) - 1
				if id >= requests {
					return
				}
				_, err := nc.RequestMsg(&nats.Msg{Subject: "orders.new", Data: strconv.AppendInt(nil, id, 10)}, patience)
				if err != nil {
					t.Errorf("request %d: %v", id, err)
				}
				answered[i].Add(1)
			}
		})
	}
	leader := nodes[0]
	for round := 1; round <= handOvers; round++ {
		due := int64(round) * requests / (handOvers + 1)
		wait.Until(t, patience, "publishing goes on", func() bool { return next.Load() >= due })
		heir := nodes[round%len(nodes)]
		leader.do(func() { leader.link.Yield("orders.>", "ingest") })
		heir.takeOver(t, nodes, round)
		leader.leave(t, nodes, round, finished)
		leader = heir
	}
	publishers.Wait()
	for id := range requests {
		arrived := 0
		for _, n := range nodes {
			n.do(func() { arrived += n.seen[id] })
		}
		if arrived != 1 {
			t.Errorf("request %d arrived %d times", id, arrived)
		}
	}
}

// TestTheHigherRankIsPicked has two links in one queue group, one of which might
// as well be gone: what clients send goes to the other, from each server, and
// both share again when the ranks are equal again.
func TestTheHigherRankIsPicked(t *testing.T) {
	const each = 100
	nodes := answeringCluster(t, 3*3*each)
	gone, present := nodes[0], nodes[1]
	next := 0
	// share publishes through every server and returns how many messages the
	// first of the two got.
	share := func() int {
		first := next
		for _, n := range nodes {
			nc := n.client()
			for range each {
				if _, err := nc.Request("orders.new", strconv.AppendInt(nil, int64(next), 10), patience); err != nil {
					t.Fatal(err)
				}
				next++
			}
		}
		got := 0
		gone.do(func() {
			for id := first; id < next; id++ {
				got += gone.seen[id]
			}
		})
		return got
	}
	rank := func(rank int) {
		present.do(func() { present.link.SetRank(rank) })
		present.known(t, nodes, fmt.Sprintf("rank.%d", rank))
	}
	gone.takeOver(t, nodes, 0)
	gone.do(func() { gone.link.SetRank(0) })
	present.takeOver(t, nodes, 1)
	if got := share(); got > 0 { // one in a million
		t.Errorf("the lower rank got %d of %d messages", got, 3*each)
	}
	gone.do(func() { gone.link.SetRank(1) })
	rank(MaxRank)
	if got := share(); got > 10 { // one in a thousand
		t.Errorf("the middle rank got %d of %d messages", got, 3*each)
	}
	gone.do(func() { gone.link.SetRank(0) })
	rank(0)
	if got := share(); got < each/2 || got > 3*each-each/2 {
		t.Errorf("of equal ranks one got %d of %d messages", got, 3*each)
	}
}

// TestAttachedServersGetSmallWeights attaches a leaf node like those of before
// nats-server 2.15, which keep an entry for each unit of weight in every cached match.
func TestAttachedServersGetSmallWeights(t *testing.T) {
	const most = 1 << 14
	_, handler := inbox()
	link := listen(t, handler, func(o *Options) { o.LeafNodes = true })
	options := serverOptions(link)
	options.LeafNode.Host, options.LeafNode.Port = "127.0.0.1", server.RANDOM_PORT
	limits, err := run(t, options, link).Varz(nil)
	if err != nil {
		t.Fatal(err)
	}
	leaf, err := net.Dial("tcp", fmt.Sprintf("127.0.0.1:%d", limits.LeafNode.Port))
	if err != nil {
		t.Fatal(err)
	}
	defer leaf.Close()
	_ = leaf.SetDeadline(time.Now().Add(patience))
	fmt.Fprint(leaf, "CONNECT {\"name\":\"old\"}\r\nPING\r\n")
	lines := bufio.NewScanner(leaf)
	for lines.Scan() && lines.Text() != "PONG" {
	}
	link.Subscribe("orders.>", "ingest")
	for rank := range MaxRank + 1 {
		link.SetRank(rank)
		link.Flush()
	}
	link.Subscribe("end", "")
	link.Flush()
	seen := 0
	for lines.Scan() && lines.Text() != "LS+ end" {
		if told, is := strings.CutPrefix(lines.Text(), "LS+ orders.> ingest "); is {
			seen++
			if weight, err := strconv.Atoi(told); err != nil || weight > most {
				t.Errorf("a weight of %s, want at most %d", told, most)
			}
		}
	}
	if seen != MaxRank+1 {
		t.Errorf("%d weights were announced", seen)
	}
}
