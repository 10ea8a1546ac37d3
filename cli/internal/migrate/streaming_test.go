package migrate_test

import (
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nuid"
	"github.com/nats-io/stan.go/pb"

	"holdfast/cli/internal/migrate/streaming"
	"holdfast/test/servers"
	"holdfast/test/servers/inprocess"
	"holdfast/test/tier"
	"holdfast/test/wait"
)

// stanClient is an application of NATS Streaming.
type stanClient struct {
	t          *testing.T
	conn       *nats.Conn
	id         string
	subjects   pb.ConnectResponse
	heartbeats *nats.Subscription
}

func (c *stanClient) call(subject string, in interface{ Marshal() ([]byte, error) }, out interface{ Unmarshal([]byte) error }, failure *string) error {
	m, err := c.conn.Request(subject, must(in.Marshal()), patience)
	if err == nil {
		err = out.Unmarshal(m.Data)
	}
	if err == nil && *failure != "" {
		err = errors.New(*failure)
	}
	return err
}

func connectStan(t *testing.T, conn *nats.Conn, id string) *stanClient {
	c := &stanClient{t: t, conn: conn, id: id, heartbeats: must(conn.Subscribe(conn.NewInbox(), func(m *nats.Msg) { m.Respond(nil) }))}
	wait.For(t, patience, id+" connects", func() error {
		c.subjects.Reset()
		return c.call("_STAN.discover.prod", &pb.ConnectRequest{ClientID: id, HeartbeatInbox: c.heartbeats.Subject}, &c.subjects, &c.subjects.Error)
	})
	return c
}

func (c *stanClient) close() {
	var out pb.CloseResponse
	check(c.t, c.call(c.subjects.CloseRequests, &pb.CloseRequest{ClientID: c.id}, &out, &out.Error))
}

func (c *stanClient) publish(channel string, count int) {
	for i := range count {
		var out pb.PubAck
		in := &pb.PubMsg{ClientID: c.id, Guid: nuid.Next(), Subject: channel, Data: fmt.Append(nil, "message ", i), Reply: []string{"", "reply to"}[i%2]}
		check(c.t, c.call(c.subjects.PubPrefix+"."+channel, in, &out, &out.Error))
	}
}

// receive subscribes from the first message, takes a window of them, and acknowledges none.
func (c *stanClient) receive(channel, group, durable string, window int) (ackInbox string, messages []pb.MsgProto) {
	c.t.Helper()
	inbox := must(c.conn.SubscribeSync(c.conn.NewInbox()))
	var out pb.SubscriptionResponse
	check(c.t, c.call(c.subjects.SubRequests, &pb.SubscriptionRequest{
		ClientID: c.id, Subject: channel, QGroup: group, DurableName: durable, Inbox: inbox.Subject,
		MaxInFlight: int32(window), AckWaitInSecs: 300, StartPosition: pb.StartPosition_First,
	}, &out, &out.Error))
	messages = make([]pb.MsgProto, window)
	for i := range messages {
		m, err := inbox.NextMsg(patience)
		check(c.t, err)
		check(c.t, messages[i].Unmarshal(m.Data))
	}
	return out.AckInbox, messages
}

func (c *stanClient) ack(ackInbox, channel string, seqs ...uint64) {
	for _, seq := range seqs {
		check(c.t, c.conn.Publish(ackInbox, must((&pb.Ack{Subject: channel, Sequence: seq}).Marshal())))
	}
}

// resume returns the sequences of a durable's next messages.
func (c *stanClient) resume(channel, group, durable string, window int) (seqs []uint64) {
	c.t.Helper()
	_, messages := c.receive(channel, group, durable, window)
	for _, m := range messages {
		seqs = append(seqs, m.Sequence)
	}
	slices.Sort(seqs)
	return seqs
}

func TestNATSStreamingIsMigrated(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	program, err := servers.StreamingServer()
	if err != nil {
		tier.Missing(t, "nats-streaming-server")
	}
	address, monitor, directory := must(servers.FreeAddress()), must(servers.FreeAddress()), t.TempDir()
	host, port, _ := net.SplitHostPort(address)
	_, monitorPort, _ := net.SplitHostPort(monitor)
	monitor = net.JoinHostPort(host, monitorPort)
	process := must(servers.Here().Start(directory, filepath.Join(directory, "log"), program, "-cid", "prod", "-a", host, "-p", port, "-m", monitorPort, "-mm", "20"))
	t.Cleanup(process.Kill)
	var from *nats.Conn
	wait.For(t, patience, "NATS Streaming listens", func() (err error) { from, err = nats.Connect(address); return err })
	t.Cleanup(from.Close)
	to := startStreamingTarget(t)
	open := func() *streaming.Source {
		source, err := streaming.Open(t.Context(), streaming.Options{From: from, Target: to.conn, ClusterID: "prod", DiscoverPrefix: "_STAN.discover", Monitors: []string{monitor}})
		check(t, err)
		t.Cleanup(func() { check(t, source.Close()) })
		return source
	}

	publisher, worker, leaver := connectStan(t, from, "publisher"), connectStan(t, from, "worker"), connectStan(t, from, "leaver")
	publisher.publish("orders.new", 6)
	publisher.publish("orders_new", 15) // its stream would have the same name
	acks, _ := worker.receive("orders.new", "", "d", 6)
	leaving, _ := leaver.receive("orders.new", "", "d", 6)
	leaver.ack(leaving, "orders.new", 1, 2, 3, 4, 5, 6)
	to.failToMigrate(open(), `durable "d" of the client "worker"`, "must be stopped")
	publisher.publish("orders_new", 15)

	// The running worker was not disturbed. It stops, and a member of a group dies.
	worker.ack(acks, "orders.new", 1, 3, 6)
	worker.close()
	var out pb.SubscriptionResponse
	check(t, leaver.call(leaver.subjects.UnsubRequests, &pb.UnsubscribeRequest{ClientID: "leaver", Subject: "orders.new", Inbox: leaving}, &out, &out.Error))
	member := connectStan(t, from, "member")
	acks, _ = member.receive("orders.new", "g", "d", 6)
	member.ack(acks, "orders.new", 1, 2, 3, 5)
	check(t, member.heartbeats.Unsubscribe())
	to.migrate(open(), 15)
	publisher.publish("orders.new", 2)
	to.migrate(open(), 2)
	to.migrate(open(), 0)

	for name, conn := range map[string]*nats.Conn{"source": from, "target": to.conn} {
		equal(t, "durable at the "+name, connectStan(t, conn, "worker").resume("orders.new", "", "d", 4), "[2 4 5 7]")
		equal(t, "group at the "+name, connectStan(t, conn, "member").resume("orders.new", "g", "d", 3), "[4 6 7]")
	}
	equal(t, "unsubscribed durable", connectStan(t, to.conn, "leaver").resume("orders.new", "", "d", 1), "[1]")
	_, want := publisher.receive("orders_new", "", "", 20)
	_, got := connectStan(t, to.conn, "reader").receive("orders_new", "", "", 20)
	equal(t, "messages", got, want)
	equal(t, "subject of a private channel", must(to.js.StreamInfo("orders_new")).Config.Subjects, "[_STAN.channel.orders.new]")
	equal(t, "subject of its messages", must(to.js.GetMsg("orders_new", 1)).Subject, "_STAN.channel.orders.new")
}

// startStreamingTarget starts a node with the [stan] table that docs/operate/moving.md shows.
func startStreamingTarget(t *testing.T) *side {
	_, table, _ := strings.Cut(string(must(os.ReadFile("../../../docs/operate/moving.md"))), "[stan]\n")
	table, _, _ = strings.Cut(table, "```")
	const accounts = "accounts { APP { jetstream: enabled, users: [{user: shop}] } }\nno_auth_user: shop\n"
	to := connect(t, inprocess.Start(t, servers.Cluster{Include: accounts, Streaming: true, Tables: table}).ClientURL())
	connectStan(t, to.conn, "probe").close()
	return to
}
