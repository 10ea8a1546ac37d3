package member

import (
	"log/slog"
	"strings"
	"testing"
)

const mib = 1 << 20

func admissionOf(name string, memory Memory, quarantined int64) *memoryAdmission {
	a := newMemoryAdmission(&Options{Name: name, Members: []string{"n1", "n2", "n3"}, Logger: slog.New(slog.DiscardHandler)})
	a.measured(memory, quarantined)
	return &a
}

func (a *memoryAdmission) hears(t *testing.T, from *memoryAdmission, store int64) {
	t.Helper()
	if err := a.heard(from.self, from.encode(store), 0); err != nil {
		t.Fatal(err)
	}
}

func (a *memoryAdmission) wantLimit(t *testing.T, store int64, tick uint64, want int64) {
	t.Helper()
	if budget, _ := a.decide(0, store, tick); budget.Limit != want {
		t.Errorf("%s admits %d MiB, want %d", a.self, budget.Limit/mib, want/mib)
	}
}

func TestTheSmallestMemoryBudgetCountsAlsoWhileItsMemberIsDown(t *testing.T) {
	large := Memory{Limit: 4096 * mib}
	n1, n2, n3 := admissionOf("n1", large, 0), admissionOf("n2", large, 0), admissionOf("n3", Memory{Limit: 512 * mib}, 0)
	n1.wantLimit(t, 0, 0, 1952*mib)
	n2.hears(t, n3, 0)
	n2.wantLimit(t, 0, 1<<20, 160*mib)
	n1.hears(t, n2, 0) // n1 has restarted, and n3 is down
	n1.wantLimit(t, 0, 0, 160*mib)

	n1.hears(t, admissionOf("n3", large, 0), 0) // it is back with more
	n1.hears(t, n2, 0)                          // which n2 does not know yet
	n1.wantLimit(t, 0, 0, 1952*mib)
}

func TestAStoreInRAMCountsAgainstTheMemoryBudget(t *testing.T) {
	leader := admissionOf("n1", Memory{Limit: 4096 * mib}, 3000*mib) // on a disk
	leader.hears(t, admissionOf("n2", Memory{Limit: 512 * mib, HoldsStore: true}, 10*mib), 70*mib)
	leader.wantLimit(t, 50*mib, 0, 80*mib)
	leader.wantLimit(t, 50*mib, 10*memoryTicks, 100*mib) // n2 is down, and will need the leader's store
	leader.wantLimit(t, 150*mib, 0, 0)
	if text := leader.shortage(); !leader.ram.short || leader.ram.within(plenty) > 10*mib || !strings.Contains(text, "RAM disk") {
		t.Errorf("%+v: %s", leader.ram, text)
	}
}

func TestRefusalsEndWhenNoticeablyMoreMemoryIsFree(t *testing.T) {
	a := admissionOf("n1", Memory{Limit: 512 * mib}, 0)
	for _, step := range []struct {
		state    int64
		refusing bool
	}{{159 * mib, false}, {160*mib - 1000, true}, {159 * mib, true}, {157 * mib, false}} {
		budget, _ := a.decide(step.state, 0, 0)
		if budget.Refusing != step.refusing || strings.Contains(a.shortage(), "member n1") != step.refusing {
			t.Errorf("%d bytes: %+v, %q", step.state, budget, a.shortage())
		}
	}
}

func TestMalformedMemoryReportsChangeNothing(t *testing.T) {
	whole := admissionOf("n2", Memory{Limit: 512 * mib}, 0).encode(0)
	for _, body := range [][]byte{nil, {memoryVersion}, {2, 0}, whole[:len(whole)-1]} {
		a := admissionOf("n1", Memory{}, 0)
		if err := a.heard("n2", body, 0); err == nil || len(a.budgets) > 0 {
			t.Errorf("%x: %v, %v", body, err, a.budgets)
		}
	}
}
