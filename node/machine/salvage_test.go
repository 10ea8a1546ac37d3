package machine

import (
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/node/machine/internal/checkpoint"
	"holdfast/node/machine/internal/command"
)

// TestSalvageReadsWhatBatchesSay: messages and streams are found without the state.
func TestSalvageReadsWhatBatchesSay(t *testing.T) {
	var b Batch
	b.Reset(1000)
	b.CreateStream(&server.StreamConfig{Name: "A", Subjects: []string{"a"}, Storage: server.FileStorage})
	b.Publish(command.NewIncarnation(7, 0), []byte("a"), []byte("NATS/1.0\r\nX: y\r\n\r\n"), []byte("one"))
	b.Publish(command.NewIncarnation(7, 0), []byte("a"), nil, []byte("two"))
	var said []string
	var stamps []int64
	err := EachPublish(7, b.Bytes(), func(_ uint64, stamp int64, m Message) {
		said, stamps = append(said, string(m.Subject)+string(m.Header)+string(m.Payload)), append(stamps, stamp)
	})
	if err != nil || len(said) != 2 || said[0] != "aNATS/1.0\r\nX: y\r\n\r\none" || said[1] != "atwo" || stamps[0] != 1001 || stamps[1] != 1002 {
		t.Fatalf("%q at %d: %v", said, stamps, err)
	}
	streams := 0
	err = EachCreate(7, b.Bytes(), func(stream Incarnation, account string, config *server.StreamConfig) {
		if streams++; stream != command.NewIncarnation(7, 0) || account != DefaultAccount || config.Name != "A" {
			t.Errorf("%v %q %+v", stream, account, config)
		}
	})
	if err != nil || streams != 1 {
		t.Fatalf("%d streams: %v", streams, err)
	}
}

// TestSalvageOfARestoredStream: it is found, and its messages have the times that they are
// stored with. By these, exports of several stores become one.
func TestSalvageOfARestoredStream(t *testing.T) {
	w := newWorld(t)
	w.batch.BeginIntake(w.normalStream(streamConfig("R")), 1)
	s := w.one().Stream
	streams := 0
	err := EachCreate(w.index, w.entries[w.index], func(stream Incarnation, account string, config *server.StreamConfig) {
		if streams++; stream != s.Incarnation() || account != DefaultAccount || config.Name != "R" {
			t.Errorf("%v %q %+v", stream, account, config)
		}
	})
	if err != nil || streams != 1 {
		t.Errorf("%d streams: %v", streams, err)
	}

	for i, ahead := range []time.Duration{-time.Hour, time.Hour} { // the second is from the future
		w.batch.StoreFrom(s.Incarnation(), &Origin{Previous: uint64(i), Seq: uint64(i) + 1, Stamp: epoch + int64(ahead)}, []byte("r.a"), nil, nil)
	}
	w.apply()
	seq := uint64(0)
	err = EachPublish(w.index, w.entries[w.index], func(_ uint64, stamp int64, _ Message) {
		seq++
		stored, _ := s.Message(seq)
		expect(t, "time", stamp, stored.Stamp)
	})
	if err != nil || seq != 2 {
		t.Errorf("%d messages: %v", seq, err)
	}
}

// TestSourceOfAnyName: the name of a stream may have blanks other than the one behind it.
func TestSourceOfAnyName(t *testing.T) {
	name, seq := SourceOf(header(server.JSStreamSource, "north\u00a0sea 7 > > a"))
	expect(t, "name", name, "north\u00a0sea")
	expect(t, "sequence", seq, 7)
}

func FuzzSalvageBatch(f *testing.F) {
	var b Batch
	b.Reset(1000)
	b.CreateStream(&server.StreamConfig{Name: "A", Subjects: []string{"a"}, Storage: server.FileStorage})
	b.Publish(command.NewIncarnation(7, 0), []byte("a"), []byte("NATS/1.0\r\n\r\n"), []byte("one"))
	f.Add(b.Bytes())
	f.Fuzz(func(t *testing.T, data []byte) {
		published := 0
		EachPublish(1, data, func(_ uint64, _ int64, m Message) {
			if published += len(m.Subject) + len(m.Header) + len(m.Payload); published > len(data) {
				t.Fatalf("%d bytes of messages in %d", published, len(data))
			}
		})
		EachCreate(1, data, func(_ Incarnation, _ string, config *server.StreamConfig) {
			if config == nil {
				t.Fatal("no configuration")
			}
		})
		StreamOf(keyOf(checkpoint.KeyStream, uint64(command.NewIncarnation(1, 0))), data)
	})
}
