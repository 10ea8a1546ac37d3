package jetstream

import (
	"fmt"
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/protocol"
)

// alsoAtLevel runs a test at an older level and at the newest. The test passes the option to its fixture.
func alsoAtLevel(t *testing.T, older byte, test func(t *testing.T, level func(*Options))) {
	for _, level := range []byte{older, protocol.MaxLevel} {
		t.Run(fmt.Sprint("level ", level), func(t *testing.T) { test(t, atLevel(level)) })
	}
}

// Each step makes the front end record something at the newest level. An older level refuses the command
// for that, and the fixture fails if it cannot apply an entry.
func TestEveryLevelGetsOnlyCommandsThatItKnows(t *testing.T) {
	for level := byte(protocol.BaseLevel); level <= protocol.MaxLevel; level++ {
		t.Run(fmt.Sprint("level ", level), func(t *testing.T) {
			f := newFixture(t, atLevel(level))
			f.createStream(server.StreamConfig{Name: "O", Subjects: []string{"o"}, MaxMsgs: 3})
			f.createStream(mirror(server.StreamSource{Name: "O"}))
			full := sourced(&server.StreamSource{Name: "O"})
			full.Discard, full.MaxMsgs = server.DiscardNew, 1
			f.createStream(full)
			f.createConsumer("O", server.ConsumerConfig{Durable: "idle", AckPolicy: server.AckExplicit, InactiveThreshold: time.Second})

			f.fill("o", 10)
			f.want(f.pull("O", "idle", `{"batch":1,"max_bytes":1}`), "<409 Message Size Exceeds MaxBytes>")
			f.askAsNATS("", 3, "") // this receiver has a gap
			f.send("o", "", headerOf("Nats-Expected-Stream: other"), "refused, and nobody learns of it")
			f.run()
			f.deleteMessage("S", 1) // the source finds that it has a gap
			f.wait(time.Second)
			f.door.queue.Admit(0)
			f.send("o", "", "", "no space")
			f.run()
			f.door.queue.Admit(1 << 30)
			f.wait(2 * time.Minute)

			f.wantError(server.JSConsumerNotFoundErr, "CONSUMER.INFO.O.idle", nil)
			f.wantStored("S", "2:o=00000008")
			if last := f.machine.Stream("M").LastSeq(); last != 10 || f.machine.Level() != int(level) {
				t.Errorf("the mirror has copied up to %d, at level %d", last, f.machine.Level())
			}
			f.checkpoint()
		})
	}
}
