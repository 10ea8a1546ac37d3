package jetstream_test

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"holdfast/test/servers"
	"holdfast/test/servers/natsserver"
	"holdfast/test/wait"
)

// hub is a nats-server with JetStream in the domain "hub", to which leaf nodes
// connect.
func hub(t testing.TB) (*server.Server, jetstream.JetStream) {
	options := &server.Options{ServerName: "hub", JetStream: true, JetStreamDomain: "hub"}
	options.LeafNode.Host, options.LeafNode.Port = "127.0.0.1", server.RANDOM_PORT
	srv := natsserver.StartOptions(t, options)
	client := must[*nats.Conn](t)(nats.Connect(srv.ClientURL()))
	t.Cleanup(client.Close)
	return srv, must[jetstream.JetStream](t)(jetstream.New(client))
}

// Streams of a nats-server in another domain, fetched through a leaf node
// connection.
func TestMirrorsAndSourcesOfANATSServer(t *testing.T) {
	remote, theirs := hub(t)
	client := connect(t, leafOf(t, remote))
	ours := must[jetstream.JetStream](t)(jetstream.New(client))
	ctx := t.Context()
	must[jetstream.Stream](t)(theirs.CreateStream(ctx, jetstream.StreamConfig{Name: "O", Subjects: []string{"o.>"}, AllowDirect: true}))
	publish := func(from, to int) {
		for i := from; i <= to; i++ {
			must[*jetstream.PubAck](t)(theirs.Publish(ctx, "o.a", fmt.Appendf(nil, "%d", i)))
		}
	}
	publish(1, 300)
	at := &jetstream.ExternalStream{APIPrefix: "$JS.hub.API"}
	mirror := must[jetstream.Stream](t)(ours.CreateStream(ctx, jetstream.StreamConfig{
		Name: "M", Mirror: &jetstream.StreamSource{Name: "O", External: at}, MirrorDirect: true,
	}))
	sourced := must[jetstream.Stream](t)(ours.CreateStream(ctx, jetstream.StreamConfig{
		Name: "S", Subjects: []string{"s"}, Sources: []*jetstream.StreamSource{{Name: "O", External: at, FilterSubject: "o.a", OptStartSeq: 101}},
	}))
	has := func(s jetstream.Stream, msgs, last uint64) func() bool {
		return func() bool {
			state := must[*jetstream.StreamInfo](t)(s.Info(ctx)).State
			return state.Msgs == msgs && state.LastSeq == last
		}
	}
	wait.Until(t, servers.Timeout, "mirrored", has(mirror, 300, 300))
	wait.Until(t, servers.Timeout, "sourced", has(sourced, 200, 200))
	publish(301, 350)
	wait.Until(t, servers.Timeout, "mirrored on", has(mirror, 350, 350))
	wait.Until(t, servers.Timeout, "sourced on", has(sourced, 250, 250))

	first := must[*jetstream.RawStreamMsg](t)(sourced.GetMsg(ctx, 1))
	if source := first.Header.Get("Nats-Stream-Source"); string(first.Data) != "101" || !strings.HasPrefix(source, "O:") || len(strings.Fields(source)) != 6 {
		t.Errorf("%s with source %q", first.Data, source)
	}
	info := must[*jetstream.StreamInfo](t)(sourced.Info(ctx)).Sources
	if len(info) != 1 || info[0].Lag != 0 || info[0].Active < 0 || info[0].External == nil || info[0].External.APIPrefix != at.APIPrefix {
		t.Errorf("sources %+v", info)
	}
	origin := must[jetstream.Stream](t)(theirs.Stream(ctx, "O"))
	theirCopy := must[*jetstream.RawStreamMsg](t)(origin.GetMsg(ctx, 200))
	ourCopy := must[*jetstream.RawStreamMsg](t)(mirror.GetMsg(ctx, 200))
	if !ourCopy.Time.Equal(theirCopy.Time) || string(ourCopy.Data) != "200" {
		t.Errorf("mirrored %s at %v, want %v", ourCopy.Data, ourCopy.Time, theirCopy.Time)
	}
}

// leafOf makes a server a leaf node of another one.
func leafOf(t testing.TB, remote *server.Server) func(*server.Options) {
	to := must[*url.URL](t)(url.Parse("nats-leaf://" + leafAddress(t, remote)))
	return func(o *server.Options) {
		o.LeafNode.Remotes = append(o.LeafNode.Remotes, &server.RemoteLeafOpts{URLs: []*url.URL{to}})
		o.LeafNode.ReconnectInterval = 50 * time.Millisecond
	}
}

// leafAddress is where a server listens for leaf nodes.
func leafAddress(t testing.TB, srv *server.Server) string {
	t.Helper()
	info := must[*server.Varz](t)(srv.Varz(nil))
	return fmt.Sprintf("127.0.0.1:%d", info.LeafNode.Port)
}

// TestAcksAndRestoresInAnotherDomain: what goes to a nats-server beyond a leaf node is
// left to it, and what nobody takes is still told of at once.
func TestAcksAndRestoresInAnotherDomain(t *testing.T) {
	remote, theirs := hub(t)
	client := connect(t, leafOf(t, remote))
	ctx := t.Context()
	stream := must[jetstream.Stream](t)(theirs.CreateStream(ctx, jetstream.StreamConfig{Name: "O", Subjects: []string{"o"}}))
	must[jetstream.Consumer](t)(stream.CreateConsumer(ctx, jetstream.ConsumerConfig{Durable: "C", AckPolicy: jetstream.AckExplicitPolicy}))
	through := must[jetstream.JetStream](t)(jetstream.NewWithDomain(client, "hub"))
	wait.Until(t, servers.Timeout, "the hub is in reach", func() bool { _, err := through.AccountInfo(ctx); return err == nil })
	for i := range 40 { // the wrong answer may be the second one
		js := []jetstream.JetStream{through, theirs}[i%2]
		must[*jetstream.PubAck](t)(theirs.Publish(ctx, "o", nil))
		m := must[jetstream.Msg](t)(must[jetstream.Consumer](t)(js.Consumer(ctx, "O", "C")).Next())
		if err := m.DoubleAck(ctx); err != nil {
			t.Fatalf("acknowledgement %d to the hub: %v", i, err)
		}
	}
	const restore = `{"config":{"name":"R","subjects":["r"],"retention":"limits","storage":"file","num_replicas":1},"state":{}}`
	answer := must[*nats.Msg](t)(client.Request("$JS.hub.API.STREAM.RESTORE.R", []byte(restore), servers.Timeout))
	var begun server.JSApiStreamRestoreResponse
	check(t, json.Unmarshal(answer.Data, &begun))
	if begun.Error != nil {
		t.Fatal(begun.Error)
	}
	if _, err := client.Request(begun.DeliverSubject, nil, servers.Timeout); err != nil { // ends it
		t.Errorf("end a restore into the hub: %v", err)
	}
	for _, gone := range []string{"$JS.ACK.O.D.1.1.1.1.0", "$JS.SNAPSHOT.RESTORE.R.x"} {
		if _, err := client.Request(gone, nil, servers.Timeout); !errors.Is(err, nats.ErrNoResponders) {
			t.Errorf("%s: %v, want no responders", gone, err)
		}
	}
}
