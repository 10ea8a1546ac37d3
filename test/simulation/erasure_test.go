package simulation

import (
	"bytes"
	"fmt"
	"slices"
	"testing"
	"time"

	"holdfast/node/member"
	"holdfast/wal"
)

// erasingWorld makes no checkpoints by itself.
type erasingWorld struct {
	*rotWorld
	erased [][]byte
}

func newErasingWorld(t *testing.T, seed uint64) *erasingWorld {
	return &erasingWorld{rotWorld: newRotWorld(t, seed, func(p *plan) { p.checkpointBytes, p.checkpointInterval = 1<<30, time.Hour })}
}

func (e *erasingWorld) eraseAny() {
	all := e.sequences()
	seq := all[e.random.IntN(len(all))]
	e.erased = append(e.erased, e.payloads[seq])
	delete(e.payloads, seq)
	e.request("$JS.API.STREAM.MSG.DELETE.R", fmt.Sprintf(`{"seq":%d}`, seq))
}

// countErased returns the number of erased messages in the backup of a host, and whether that backup admits to any.
func (e *erasingWorld) countErased(h *host, finishesErasures bool) (count int, warns bool) {
	var export *wal.Export
	b := &member.Backup{FinishesErasures: finishesErasures, Failed: e.must, Ready: func(x *wal.Export, _ uint64) { export = x }}
	h.process.member.BeginBackup(b)
	defer h.process.member.EndBackup(b)
	e.await("snapshot", func() bool { return export != nil })
	var content []byte
	for done := false; !done; {
		chunk, isLast, err := export.Next(1 << 20)
		e.must(err)
		content, done = append(content, chunk...), isLast
	}
	for _, payload := range e.erased { // one half may span two pieces
		if bytes.Contains(content, payload[:len(payload)/2]) || bytes.Contains(content, payload[len(payload)/2:]) {
			count++
		}
	}
	return count, b.Erasures.Finished < b.Erasures.Due
}

// The rule: a backup of any member of a whole cluster lacks every message that was erased before, and the others stay.
func TestBackupsLackErasedMessages(t *testing.T) {
	t.Parallel()
	for seed := uint64(1); seed <= 3; seed++ {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			defer reportViolation(t)
			e := newErasingWorld(t, seed)
			for round := range 6 {
				e.publish(slices.Repeat([]int{100}, 4+e.random.IntN(8))...)
				e.publish(100)
				for range 1 + e.random.IntN(4) {
					e.eraseAny()
				}
				if h := e.hosts[e.random.IntN(len(e.hosts))]; e.random.IntN(2) == 0 {
					h.crash()
					h.restart(second)
					e.awaitWhole(t)
					e.pass(5 * second)
				}
				if count, warns := e.countErased(e.hosts[e.random.IntN(len(e.hosts))], true); count > 0 || warns {
					t.Fatalf("round %d: the backup has %d erased messages; it warns: %v", round, count, warns)
				}
			}
			e.getAll(true)
		})
	}
}

func TestErasuresWaitForAnAbsentMemberAndThenFinishByThemselves(t *testing.T) {
	t.Parallel()
	defer reportViolation(t)
	e := newErasingWorld(t, 1)
	absent := e.follower()
	store := absent.identity()
	absent.crash()
	e.publish(100, 100, 100, 100)
	e.eraseAny()
	e.eraseAny()
	if count, warns := e.countErased(e.leader().host, true); count == 0 || !warns {
		t.Errorf("the backup has %d erased messages; it warns: %v", count, warns)
	}
	absent.restart(0)
	e.pass(130 * second)
	if absent.identity() != store {
		t.Error("the absent member has needed a snapshot")
	}
	for _, h := range e.hosts {
		if count, _ := e.countErased(h, false); count > 0 {
			t.Errorf("%s has %d erased messages", h.name, count)
		}
	}
}
