package machine

import (
	"bytes"
	"fmt"
	"strings"
	"testing"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/internal/feature"
	"holdfast/internal/mqtt/mqttlog"
	"holdfast/node/machine/internal/command"
	"holdfast/protocol"
	"holdfast/test/tier"
)

// These are the limits of release 0.8. TestOnlyTheLargestBacklogsLoseWhenSpaceEnds has those of shared queues.
func TestAnAbsentDeviceCannotPushOutTheMessagesOfAnother(t *testing.T) {
	for name, limits := range map[string]mqttlog.Limits{
		"messages": {Messages: 40, Bytes: 1 << 20, SessionMessages: 1000, SessionBytes: 1 << 20},
		"bytes":    {Messages: 1000, Bytes: 8000, SessionMessages: 1000, SessionBytes: 1 << 20},
	} {
		t.Run(name, func(t *testing.T) {
			const published = 500
			w := openMQTT(newWorldAt(t, feature.SharedQueues-1), limits)
			valve, laptop := w.absent("valve", "cmd"), w.absent("laptop", "plant.*")
			for range 3 {
				w.devicePublish(mqttlog.Command{QoS: 1}, "cmd", "close", 0)
			}
			for range published {
				w.devicePublish(mqttlog.Command{QoS: 1}, "plant.a", strings.Repeat("x", 100), 0)
				w.apply()
				r := w.registry()
				expect(t, "the totals are kept", r.Queued() <= limits.Messages && w.machine.StreamOf(r.QueueStream).State().Bytes <= limits.Bytes, true)
			}
			expect(t, "the messages of the valve", valve.Messages(), 3)
			counts := w.registry().Counts()
			expect(t, "the clients with losses", len(counts), 1)
			expect(t, "the client", counts[0].ClientID, "laptop")
			expect(t, "its lost and its queued messages", counts[0].Messages+laptop.Messages(), published)
		})
	}
}

// The index of the retained messages follows from their stream at a restore, so a stray message would make members differ.
func TestOnlyDevicesWriteToTheStreamsOfMQTT(t *testing.T) {
	w := newMQTTWorld(t, wideLimits)
	for _, stream := range []Incarnation{w.registry().QueueStream, w.registry().RetainedStream} {
		w.batch.Publish(stream, []byte("1.a"), nil, []byte("x"))
		w.apply()
		expect(t, "the messages of the stream", w.machine.StreamOf(stream).State().Msgs, 0)
	}
}

func TestACommandBetweenTheCopiesOfAPublishEndsIt(t *testing.T) {
	w := newMQTTWorld(t, wideLimits)
	r := w.registry()
	from := w.connect(mqttlog.Command{ClientID: "a", Expiry: 9})
	w.batch.SetAccount("APP")
	w.open(wideLimits)
	w.batch.SetAccount("")
	w.batch.MQTT(&mqttlog.Command{Kind: mqttlog.Publish, Flags: mqttlog.FromSession | mqttlog.QueueCopy, From: from, QoS: 2})
	w.batch.Reassign(&Reassignment{To: "APP", Streams: []Incarnation{r.QueueStream, r.RetainedStream}})
	w.batch.Reassign(&Reassignment{From: "APP", Streams: []Incarnation{r.QueueStream, r.RetainedStream}})
	w.batch.Publish(r.QueueStream, []byte("a"), nil, nil)
	w.apply()
	expect(t, "the packet ID is taken", r.Session("a").IsUnreleased(0), false)
}

func TestMQTTCommandsThatNoClientReliesOn(t *testing.T) {
	for _, one := range []struct {
		command               mqttlog.Command
		bookkeeping, onlyAcks bool
	}{
		{mqttlog.Command{Kind: mqttlog.Open}, true, false},
		{mqttlog.Command{Kind: mqttlog.EndHost}, true, false},
		{mqttlog.Command{Kind: mqttlog.EndSession, Flags: mqttlog.Expired}, true, false},
		{mqttlog.Command{Kind: mqttlog.EndSession}, false, false},
		{mqttlog.Command{Kind: mqttlog.Acks, Acks: []mqttlog.Ack{{}}}, false, true},
		{mqttlog.Command{Kind: mqttlog.Connect}, false, false},
	} {
		var b Batch
		b.Reset(epoch)
		b.MQTT(&one.command)
		if IsBookkeeping(b.Bytes()) != one.bookkeeping || OnlyAcks(b.Bytes()) != one.onlyAcks {
			t.Errorf("%+v: bookkeeping %v, only acks %v", one.command, IsBookkeeping(b.Bytes()), OnlyAcks(b.Bytes()))
		}
	}
}

// mqttFuzzLevels has a level for each kind of queue: those of single sessions, and shared ones.
var mqttFuzzLevels = []byte{feature.SharedQueues - 1, protocol.MaxLevel}

// applyToMQTT applies arbitrary bytes. They are refused, or their state can be restored.
func applyToMQTT(t *testing.T, level byte, data []byte) {
	w := openSmallMQTT(newWorldAt(t, level))
	if w.machine.Apply(w.index+1, data, &w.results) == nil {
		checkRestore(t, w.machine)
	}
}

func mqttFuzzBatch(t testing.TB, level byte) []byte {
	w := openSmallMQTT(newWorldAt(t, level))
	w.addEveryMQTTCommand()
	w.batch.PurgeStream(w.registry().RetainedStream, server.JSApiStreamPurgeRequest{Subject: "0.*"})
	return bytes.Clone(w.entry())
}

func FuzzApplyMQTT(f *testing.F) {
	for _, level := range mqttFuzzLevels {
		f.Add(mqttFuzzBatch(f, level))
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		for _, level := range mqttFuzzLevels {
			applyToMQTT(t, level, data)
		}
	})
}

func TestNoChangedByteOfMQTTCommandsBreaksTheMachine(t *testing.T) {
	tier.Long(t)
	for _, level := range mqttFuzzLevels {
		valid := mqttFuzzBatch(t, level)
		for at := command.HeaderSize; at < len(valid); at++ {
			for _, bit := range []byte{1, 2, 4} {
				changed := bytes.Clone(valid)
				changed[at] ^= bit
				t.Run(fmt.Sprint("level ", level, "/", at, "^", bit), func(t *testing.T) { applyToMQTT(t, level, changed) })
			}
		}
	}
}
