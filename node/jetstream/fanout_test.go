package jetstream

import (
	"fmt"
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/internal/mqtt/mqttlog"
)

func TestAtomicBatchesKeepToTheBoundOnFanout(t *testing.T) {
	const sessions, batches, batchMessages = 1000, 10, 50 // five times the bound
	f := newFixture(t)
	f.createStream(server.StreamConfig{Name: "S", Subjects: []string{"s"}, AllowAtomicPublish: true})
	f.addAbsentSession("s")
	for i := range uint64(sessions) {
		from, batch := mqttlog.Connection{Host: 1, Number: 2 + i}, f.door.env.Batcher.Builder()
		batch.MQTT(&mqttlog.Command{Kind: mqttlog.Connect, From: from, ClientID: fmt.Sprint(i), Expiry: mqttlog.NeverExpires, Window: 1})
		batch.MQTT(&mqttlog.Command{Kind: mqttlog.Subscribe, From: from, Subscription: mqttlog.Subscription{Pattern: "s", QoS: 1}})
	}
	f.wait(time.Second)
	if visits := f.door.env.Account.MQTT().Fanout([]byte("s")); visits < sessions {
		t.Fatalf("a message visits only %d queues", visits)
	}
	before := len(f.node.entries)
	for batch := range batches {
		for seq := 1; seq <= batchMessages; seq++ {
			header := fmt.Sprintf("NATS/1.0\r\nNats-Batch-Id: b%d\r\nNats-Batch-Sequence: %d\r\n", batch, seq)
			if seq == batchMessages {
				header += "Nats-Batch-Commit: 1\r\n"
			}
			f.send("s", "", header+"\r\n", "x")
		}
	}
	f.run()
	if stored, entries := f.machine.Stream("S").LastSeq(), len(f.node.entries)-before; stored != batches*batchMessages || entries < 5 {
		t.Errorf("%d messages are in %d entries", stored, entries)
	}
}
