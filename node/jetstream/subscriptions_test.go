package jetstream

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/internal/feature"
	"holdfast/node/jetstream/internal/backup"
)

// globalHash is the hash of the account $G in the subjects of nats-server.
const globalHash = "szMpdrwD"

// wantSubscriptions checks the subscriptions that begin with a prefix.
func (f *fixture) wantSubscriptions(prefix string, want ...string) {
	f.Helper()
	var got []string
	for key, count := range f.bus.subscriptions {
		if subject, _, _ := strings.Cut(key, " "); count != 0 && strings.HasPrefix(subject, prefix) {
			got = append(got, subject)
		}
	}
	if slices.Sort(got); !slices.Equal(got, want) {
		f.Errorf("subscribed to %q, want %q", got, want)
	}
}

func withFlowControl(c *server.ConsumerConfig) {
	c.FlowControl, c.Heartbeat, c.MaxAckPending = true, time.Second, -1
}

func TestAConsumerSubscribesOnlyToItsOwnResponses(t *testing.T) {
	f := newFixture(t)
	f.wantSubscriptions("", "$JS.API.>", Presence(false))
	f.createStream(orders())
	f.createConsumer("ORDERS", work())
	f.createConsumer("ORDERS", pusher(withFlowControl, func(c *server.ConsumerConfig) { c.AckPolicy, c.MaxAckPending = server.AckNone, 0 }))
	acks := []string{"$JS.ACK.ORDERS.work.*.*.*.*.*", "$JS.ACK._." + globalHash + ".ORDERS.work.*.*.*.*.>"}
	f.wantSubscriptions("$JS.ACK.", acks...)
	f.wantSubscriptions("$JS.FC.", "$JS.FC.ORDERS.push.*", "$JS.FC._."+globalHash+".ORDERS.push.*")

	f.leaveLeaderless()
	f.wantSubscriptions("")
	f.lead()
	call[server.JSApiConsumerDeleteResponse](f, "CONSUMER.DELETE.ORDERS.push", nil)
	f.wantSubscriptions("$JS.ACK.", acks...)
	f.wantSubscriptions("$JS.FC.")
	call[server.JSApiStreamDeleteResponse](f, "STREAM.DELETE.ORDERS", nil)
	f.wantSubscriptions("", "$JS.API.>", Presence(false))
}

func TestBackupsAndRestoresSubscribeWhileTheyRun(t *testing.T) {
	f := withOrigin(t)
	f.bus.deaf["nobody"] = true
	call[server.JSApiStreamSnapshotResponse](f, "STREAM.SNAPSHOT.O", `{"deliver_subject":"nobody"}`)
	f.wantSubscriptions("$JS.SNAPSHOT.ACK.", f.peek("backups", "backups", "0", "acks").String()+".>")
	begun := call[server.JSApiStreamRestoreResponse](f, "STREAM.RESTORE.R", `{"config":{"name":"R","storage":"file"},"state":{}}`)
	f.wantSubscriptions("$JS.SNAPSHOT.RESTORE.", begun.DeliverSubject)
	f.wait(time.Duration(backup.AckTimeout+backup.ChunkTimeout) + time.Second)
	f.wantSubscriptions("$JS.SNAPSHOT.", Presence(false))
}

func TestRepliesGetTheirScopeWithTheLevelAndWithoutARestart(t *testing.T) {
	f := newFixture(t, atLevel(feature.ScopedReplies-1), func(o *Options) { o.Domain, o.PrefersScopedReplies = "edge", true })
	f.createStream(orders())
	f.createConsumer("ORDERS", work())
	var got []sent
	expectForm := func(prefix string) {
		t.Helper()
		f.publish("orders.a", "job")
		got = append(got, f.want(f.pull("ORDERS", "work", "1"), "job")...)
		if reply := got[len(got)-1].reply; !strings.HasPrefix(reply, prefix+"ORDERS.work.") || f.door.AckPrefix() != prefix {
			t.Errorf("the reply subject is %s and the prefix is %s, want %s", reply, f.door.AckPrefix(), prefix)
		}
	}
	expectForm("$JS.ACK.")
	f.node.level = feature.ScopedReplies
	expectForm("$JS.ACK.edge." + globalHash + ".")
	options := f.door.options
	options.PrefersScopedReplies = false
	f.door.Reconfigure(options)
	expectForm("$JS.ACK.")
	for _, delivery := range got {
		f.ack(delivery, "")
	}
	if info := f.info("ORDERS", "work"); info.AckFloor.Stream != 3 {
		t.Errorf("after the acks: %+v", info)
	}
}

func TestScopedRepliesNameTheDomainAndTheAccount(t *testing.T) {
	f := withWork(t, 3)
	short := f.want(f.pull("ORDERS", "work", "1"), "00000001")[0]
	f.reconfigure(func(o *Options) { o.Domain, o.ScopedReplies = "edge", true })
	got := f.want(f.pull("ORDERS", "work", "2"), "00000002 00000003")
	if !strings.HasPrefix(got[0].reply, "$JS.ACK.edge."+globalHash+".ORDERS.work.1.2.2.") {
		t.Fatalf("the reply subject is %s", got[0].reply)
	}
	f.ack(short, "")
	f.ack(got[0], "")
	got[1].reply = strings.Replace(got[1].reply, ".edge.", ".hub.", 1)
	f.ack(got[1], "")
	if info := f.info("ORDERS", "work"); info.AckFloor.Stream != 2 || info.NumAckPending != 1 {
		t.Errorf("after acks in both forms and one for another domain: %+v", info)
	}

	f.createConsumer("ORDERS", pusher(withFlowControl))
	for range 40 {
		f.publish("orders.a", strings.Repeat("x", 100_000))
	}
	sent := f.take("deliver.here")
	request := sent[slices.IndexFunc(sent, isFlowRequest)].reply
	if !strings.HasPrefix(request, "$JS.FC.edge."+globalHash+".ORDERS.push.") {
		t.Fatalf("the flow control subject is %s", request)
	}
	f.send(strings.Replace(request, ".edge.", ".hub.", 1), "", "", "")
	f.run()
	f.want("deliver.here", "")
	f.send(request, "", "", "")
	f.run()
	if len(f.take("deliver.here")) == 0 {
		t.Error("no messages after the flow control response")
	}
}

func isFlowRequest(s sent) bool { return s.status() == "100 FlowControl Request" }
