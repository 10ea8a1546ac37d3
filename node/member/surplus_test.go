package member

import (
	"testing"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/node/machine"
	"holdfast/node/member/internal/membertest"
)

func TestSurplusSurvivesARestart(t *testing.T) {
	const entries, size = 40, 20_000
	log := membertest.NewLog(t, machine.Options{})
	kept, purged := log.CreateStream("K"), log.CreateStream("P")
	for range entries {
		log.Apply(func(b *machine.Batch) { b.Publish(kept, []byte("K.a"), nil, make([]byte, size)) })
		log.Apply(func(b *machine.Batch) { b.Publish(purged, []byte("P.a"), nil, make([]byte, size)) })
	}
	expect := func(when string, m *machine.Machine, dead int64) {
		t.Helper()
		if got := m.Surplus(); got < dead*size || got > (dead+1)*size {
			t.Errorf("%s the surplus is %d, want about %d", when, got, dead*size)
		}
	}
	expect("with live messages", log.Machine, 0)
	middle := log.Index - entries
	log.Apply(func(b *machine.Batch) { b.PurgeStream(purged, server.JSApiStreamPurgeRequest{}) })
	log.Checkpoint() // its horizon is zero
	restored, err := restoreMachine(log.Store, 0, func() {})
	if err != nil {
		t.Fatal(err)
	}
	for _, m := range []*machine.Machine{log.Machine, restored} {
		expect("after the purge", m, entries)
		m.Dead(middle)
		expect("with the horizon in the middle", m, entries/2)
		m.Dead(log.Index)
		expect("with the horizon at the end", m, 0)
	}
}
