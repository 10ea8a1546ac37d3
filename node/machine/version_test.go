package machine

import (
	"errors"
	"testing"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/node/machine/internal/checkpoint"
	"holdfast/node/machine/internal/command"
	"holdfast/protocol"
)

// A log or a checkpoint that a newer release went on with, or one too old for this release, is
// told from damage.
func TestNewerVersionsAreTold(t *testing.T) {
	var out Results
	batch := make([]byte, command.HeaderSize)
	for version, want := range map[byte]error{command.Version: nil, command.Version + 1: protocol.ErrUnknownFormat, command.OldestVersion: nil, command.OldestVersion - 1: protocol.ErrUnknownFormat} {
		batch[0] = version
		if err := New(Options{}).Apply(1, batch, &out); !errors.Is(err, want) {
			t.Errorf("a batch of version %d: %v, want %v", version, err, want)
		}
	}
	key := make([]byte, 9)
	for version, want := range map[byte]error{checkpoint.Version: nil, checkpoint.Version + 1: protocol.ErrUnknownFormat, checkpoint.OldestVersion: nil, checkpoint.OldestVersion - 1: protocol.ErrUnknownFormat} {
		value := valueOfVersion(version, key, nil)
		if _, err := checkpoint.CheckValue(key, value); !errors.Is(err, want) {
			t.Errorf("a value of version %d: %v, want %v", version, err, want)
		}
	}
}

// nats-server 2.15.2 took the token "*a" for a wildcard and refused this stream, and so do
// entries of version 1. nats-server 2.15.3 and version 2 accept it.
func TestOldEntriesKeepTheirMeaning(t *testing.T) {
	config := streamConfig("S", func(c *server.StreamConfig) {
		c.Storage = server.FileStorage
		c.Sources = []*server.StreamSource{{Name: "O"}, {Name: "X", External: &server.ExternalStream{DeliverPrefix: "o"}}}
	})
	for name, add := range map[string]func(w *world){
		"create":  func(w *world) { w.batch.CreateStream(config) },
		"update":  func(w *world) { w.stream("S"); w.batch.UpdateStream(config) },
		"restore": func(w *world) { w.batch.BeginIntake(config, 0) },
	} {
		for version, refused := range map[byte]bool{1: true, 2: false, protocol.MaxLevel: false} {
			w := newWorldAt(t, protocol.BaseLevel)
			w.stream("O", func(c *server.StreamConfig) { c.Subjects = []string{"o.*a.>"} })
			add(w)
			w.level = version
			if err := w.one().Err; (err != nil) != refused || refused && !server.IsNatsErr(err, server.JSStreamExternalDelPrefixOverlapsErrF) {
				t.Errorf("%s in an entry of version %d: %v", name, version, err)
			}
		}
	}
}

func TestMoveOfTheOldestVersionIsAMove(t *testing.T) {
	var b Batch
	b.BeginMove()
	b.Bytes()[0] = command.OldestVersion
	expect(t, "is a move", command.IsMove(b.Bytes()), true)
}

func TestTheLevelRisesWithTheFirstBatchOfItsVersionAndNeverFalls(t *testing.T) {
	w := newWorldAt(t, protocol.BaseLevel)
	saved := map[string][]byte{}
	restored := func(wantVersion byte) *Machine {
		t.Helper()
		puts, _ := w.machine.Checkpoint()
		for _, p := range puts {
			expect(t, "the version of a value", p.Value[len(p.Value)-checkpoint.TrailerSize], wantVersion)
			saved[string(p.Key)] = p.Value
		}
		m, err := Restore(Options{}, w.machine.Applied(), 0, w.machine.Stamp(), func(yield func(key, value []byte) error) (err error) {
			for key, value := range saved {
				err = errors.Join(err, yield([]byte(key), value))
			}
			return err
		})
		if err != nil {
			t.Fatal(err)
		}
		expect(t, "the digest after a restore", m.Digest(), w.machine.Digest())
		return m
	}
	s := w.stream("S")
	expect(t, "the level at first", restored(checkpoint.BaseVersion).Level(), protocol.BaseLevel)

	w.reachLevel(protocol.MaxLevel)
	expect(t, "the level after the finalization", restored(checkpoint.Version).Level(), protocol.MaxLevel)

	w.level = protocol.BaseLevel
	w.publish(s, "S.a")
	w.machine = restored(checkpoint.Version)
	expect(t, "the level after an older batch", w.machine.Level(), protocol.MaxLevel)
	w.stream("T")
	restored(checkpoint.Version)
}
