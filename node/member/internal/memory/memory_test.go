package memory

import (
	"log/slog"
	"math"
	"strings"
	"testing"
)

const mib = 1 << 20

func admissionOf(name string, memory RAM, quarantined int64) *Admission {
	a := New(name, []string{"n1", "n2", "n3"}, slog.New(slog.DiscardHandler))
	a.Measured(memory, quarantined)
	return a
}

func (a *Admission) hears(t *testing.T, from *Admission, store int64) {
	t.Helper()
	if err := a.Receive(from.self, from.Report(store), 0); err != nil {
		t.Fatal(err)
	}
}

func (a *Admission) wantLimit(t *testing.T, store int64, tick uint64, want int64) {
	t.Helper()
	if budget, _ := a.Decide(0, store, tick); budget.Limit != want {
		t.Errorf("%s admits %d MiB, want %d", a.self, budget.Limit/mib, want/mib)
	}
}

func TestTheSmallestMemoryBudgetCountsAlsoWhileItsMemberIsDown(t *testing.T) {
	large := RAM{Limit: 4096 * mib}
	n1, n2, n3 := admissionOf("n1", large, 0), admissionOf("n2", large, 0), admissionOf("n3", RAM{Limit: 512 * mib}, 0)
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
	leader := admissionOf("n1", RAM{Limit: 4096 * mib}, 3000*mib) // on a disk
	leader.hears(t, admissionOf("n2", RAM{Limit: 512 * mib, HoldsStore: true}, 10*mib), 70*mib)
	leader.wantLimit(t, 50*mib, 0, 80*mib)
	leader.wantLimit(t, 50*mib, 10*ReportTicks, 100*mib) // n2 is down, and will need the leader's store
	leader.wantLimit(t, 150*mib, 0, 0)
	if text := leader.Shortage(); !leader.ram.short || leader.ram.Within(math.MaxInt64) > 10*mib || !strings.Contains(text, "RAM disk") {
		t.Errorf("%+v: %s", leader.ram, text)
	}
}

func TestRefusalsEndWhenNoticeablyMoreMemoryIsFree(t *testing.T) {
	a := admissionOf("n1", RAM{Limit: 512 * mib}, 0)
	for _, step := range []struct {
		state    int64
		refusing bool
	}{{159 * mib, false}, {160*mib - 1000, true}, {159 * mib, true}, {157 * mib, false}} {
		budget, _ := a.Decide(step.state, 0, 0)
		if budget.Refusing != step.refusing || strings.Contains(a.Shortage(), "member n1") != step.refusing {
			t.Errorf("%d bytes: %+v, %q", step.state, budget, a.Shortage())
		}
	}
}

func TestMalformedMemoryReportsChangeNothing(t *testing.T) {
	whole := admissionOf("n2", RAM{Limit: 512 * mib}, 0).Report(0)
	for _, body := range [][]byte{nil, {reportVersion}, {2, 0}, whole[:len(whole)-1]} {
		a := admissionOf("n1", RAM{}, 0)
		if err := a.Receive("n2", body, 0); err == nil || len(a.budgets) > 0 {
			t.Errorf("%x: %v, %v", body, err, a.budgets)
		}
	}
}

func TestAStoreInRAMGetsTheCreditOfADiskOnlyWhileItIsSmall(t *testing.T) {
	for _, test := range []struct {
		inRAM                bool
		state, store, credit int64 // MiB
	}{{false, 160, 900, 40}, {true, 160, 0, 40}, {true, 32, 128, 12}, {true, 0, 160, 5}} {
		a := admissionOf("n1", RAM{Limit: 512 * mib, HoldsStore: test.inRAM}, 0)
		budget, _ := a.Decide(test.state*mib, test.store*mib, 0)
		if budget.Credit != test.credit*mib || a.ram.Within(math.MaxInt64) <= budget.Credit {
			t.Errorf("%+v: %+v, %+v", test, budget, a.ram)
		}
	}
}

func TestAShortageNamesThisMemberAmongEqualBudgets(t *testing.T) {
	a := admissionOf("n2", RAM{Limit: 512 * mib}, 0)
	a.hears(t, admissionOf("n1", RAM{Limit: 512 * mib}, 0), 0)
	a.Decide(200*mib, 0, 0)
	if text := a.Shortage(); !strings.Contains(text, "member n2") {
		t.Error(text)
	}
}

func TestAStoreInRAMDropsItsDeadEntriesBeforeAnythingIsRefused(t *testing.T) {
	a := admissionOf("n1", RAM{Limit: 512 * mib, HoldsStore: true}, 0)
	for storeMiB, isTight := range map[int64]bool{140: false, 155: true} {
		budget, _ := a.Decide(0, storeMiB*mib, 0)
		if a.RAMStores().Tight() != isTight || budget.Refusing || budget.Whole != 160*mib {
			t.Errorf("with a store of %d MiB: %+v, %+v", storeMiB, a.RAMStores(), budget)
		}
	}
}
