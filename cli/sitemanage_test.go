package cli

import (
	"bytes"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"holdfast/internal/sites/sitelink"
	"holdfast/node/config"
	"holdfast/test/tier"
	"holdfast/test/wait"
)

// testLargeOperations runs what the manual lets the hub's administrators do at a site. The backup exceeds its window.
func (f *invitedFleet) testLargeOperations(t *testing.T) {
	const messages, size = 8, 300 << 10
	for name, local := range map[string]client{"north": f.atNorth, "south": f.atSouth} {
		ctx, manager := t.Context(), f.hub.connect("admin", nats.CustomInboxPrefix(sitelink.InboxPrefix(name)))
		js := sure(jetstream.NewWithDomain(manager.Conn, name, jetstream.WithDefaultTimeout(generous)))
		call := func(request string, body, response any) {
			f.must(t, json.Unmarshal(sure(manager.Request("$JS."+name+".API."+request, sure(json.Marshal(body)), generous)).Data, response))
		}
		stream := sure(js.CreateStream(ctx, jetstream.StreamConfig{Name: "BIG", Subjects: []string{"big"}, AllowDirect: true}))
		payload := make([]byte, size)
		for range messages {
			rand.Read(payload)
			local.store("big", string(payload))
		}

		chunks := sure(manager.SubscribeSync(manager.NewInbox()))
		var snapshot server.JSApiStreamSnapshotResponse
		call("STREAM.SNAPSHOT.BIG", server.JSApiStreamSnapshotRequest{DeliverSubject: chunks.Subject, WindowSize: 256 << 10}, &snapshot)
		var backup []byte
		for {
			m := sure(chunks.NextMsg(generous))
			if len(m.Data) == 0 {
				equal(t, "the status of the backup of "+name, m.Header.Get("Status"), "204")
				break
			}
			equal(t, "a chunk fits a slow line", len(m.Data) <= 16<<10, true)
			backup = append(backup, m.Data...)
			if m.Reply != "" {
				f.must(t, m.Respond(nil))
			}
		}
		f.must(t, js.DeleteStream(ctx, "BIG"))

		var restore server.JSApiStreamRestoreResponse
		call("STREAM.RESTORE.BIG", server.JSApiStreamRestoreRequest{Config: *snapshot.Config, State: *snapshot.State}, &restore)
		if name == "north" {
			time.Sleep(6 * time.Second) // a chunk on a slow line; a client at the site has 5 s
		}
		for _, chunk := range append(slices.Collect(slices.Chunk(backup, 128<<10)), nil) {
			_, err := manager.Request(restore.DeliverSubject, chunk, generous)
			f.must(t, err)
		}
		equal(t, "the restored messages", sure(stream.Info(ctx, jetstream.WithSubjectFilter(">"))).State.Subjects["big"], messages)
		equal(t, "the last message", bytes.Equal(sure(stream.GetLastMsgForSubject(ctx, "big")).Data, payload), true)

		got := 0
		for range sure(sure(stream.OrderedConsumer(ctx, jetstream.OrderedConsumerConfig{})).Fetch(messages, jetstream.FetchMaxWait(generous))).Messages() {
			got++
		}
		equal(t, "the messages of an ordered consumer", got, messages)
		sure(stream.CreateConsumer(ctx, jetstream.ConsumerConfig{Durable: "worker"}))
		sure(stream.PauseConsumer(ctx, "worker", time.Now().Add(time.Hour)))
		sure(js.UpdateStream(ctx, jetstream.StreamConfig{Name: "BIG", Subjects: []string{"big"}, Description: "changed"}))
		f.must(t, stream.DeleteConsumer(ctx, "worker"), stream.DeleteMsg(ctx, 1), stream.Purge(ctx), js.DeleteStream(ctx, "BIG"))
	}
}

func TestASiteThatDialsAnotherMemberReplacesItsUplink(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	hub := newHub(t, 3)
	hub.start("ALL")
	invitation, office := sure(config.PeekHub(hub.invitation("north"))).Hub, hub.connect("admin")
	var old *rawSite
	for member := range 3 {
		next := &rawSite{t: t, hub: invitation}
		next.dial(member, false)
		next.send("LS+ $JS.north.API.> _sys_ 1")
		equal(t, "the new connection is open", next.sync(), true)
		if old != nil {
			select {
			case <-old.pong:
			case <-time.After(generous):
				t.Fatal("the hub keeps the old connection")
			}
		}
		// Every member must know the claim, as it does long before a real line changes.
		for i, url := range hub.clientURLs() {
			at, probe := hub.connectAt(url, "admin"), fmt.Sprint("$JS.north.API.probe", i)
			wait.For(t, generous, "the site is reached from "+url, func() error {
				err := at.Publish(probe, nil)
				if !slices.Contains(next.copyOf(&next.received), probe+" \r\n") {
					err = errors.Join(err, errors.New("nothing has arrived"))
				}
				return err
			})
		}
		for i := range 40 {
			office.Publish("$JS.north.API.$KV.a.b", fmt.Append(nil, i))
		}
		for i := range 40 {
			wait.Until(t, generous, "a publish arrives", func() bool {
				return slices.Contains(next.copyOf(&next.received), fmt.Sprint("$JS.north.API.$KV.a.b ", i, "\r\n"))
			})
		}
		old = next
	}
}
