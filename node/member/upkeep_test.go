package member

import (
	"testing"

	"holdfast/node/machine"
	"holdfast/node/member/internal/tick"
)

// No tick passes during the burst, as if the machine were infinitely fast.
func TestUpkeepKeepsPaceWithABurst(t *testing.T) {
	m := openAlone(t, nil)
	m.runUntil("a second as the leader", func() bool {
		return m.Serving() && m.session.ticks.Since(m.session.tenure.Since) > tick.PerSecond
	})
	s := m.session
	commit := func(data []byte) {
		if _, err := s.Propose(data); err != nil {
			t.Fatal(err)
		}
		m.Settle()
		m.environment.run(m.Member)
		m.Settle()
	}
	commit(createStream(t, s.machine.Stamp(), "S"))
	stream, payload := s.machine.Streams()[0].Incarnation(), make([]byte, 16<<10)
	const entries, perEntry = 512, 16 // 128 MiB
	for range entries {
		var batch machine.Batch
		batch.Reset(s.machine.Stamp())
		batch.Publish(stream, []byte("S"), nil, payload)
		for range perEntry - 1 { // these are dead at once, because their stream does not exist
			batch.Publish(stream+1, []byte("T"), nil, payload)
		}
		commit(batch.Bytes())
	}
	live := s.machine.LiveBytes()
	if live < entries*int64(len(payload)) {
		t.Fatalf("only %d bytes are live", live)
	}
	if taken, limit := s.store.Size(), live*3/2+64<<20; taken > limit {
		t.Errorf("the store takes %d bytes for %d live bytes, want at most %d", taken, live, limit)
	}
}
