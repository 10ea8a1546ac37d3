package transport

import (
	"strings"
	"testing"

	"holdfast/protocol"
)

func withLevels(level, required int) func(*Options) {
	return func(o *Options) { o.Level, o.RequiredLevel = level, required }
}

func TestARequiredLevelCutsOffOnlyOlderProcesses(t *testing.T) {
	w := newTown(t, "n1", "n2", "n3")
	n1, n2, old := w.start("n1", 1, withLevels(3, 2)), w.start("n2", 1, withLevels(3, 2)), w.start("n3", 1, withLevels(2, 2))
	n1.awaitUp("n2", 1)
	n1.awaitUp("n3", 1)
	if a, b := n1.LevelOf("n2"), n1.LevelOf("n3"); a != 3 || b != protocol.BaseLevel {
		t.Fatalf("n1 sees the levels %d and %d", a, b)
	}

	n1.RequireLevel(3)
	if n1.Send("n3", 9, []byte("of level 3")) || n1.LevelOf("n3") != 0 {
		t.Error("the link to the older process is still up")
	}
	old.awaitRefusal("n3", ReasonVersion)
	old.change(func() {
		if text := old.refused[len(old.refused)-1].Error(); !strings.Contains(text, "install the release of n1 on n3") {
			t.Errorf("the refusal names no remedy: %s", text)
		}
	})
	n1.Send("n2", 9, []byte("of level 3"))
	n2.await("the frame", func() bool { return len(n2.frames["n1"]) == 1 })
	if n1.links("n2") != 1 || n1.links("n3") != 1 {
		t.Errorf("the link to n2 came up %d times, and that to n3 %d times", n1.links("n2"), n1.links("n3"))
	}

	old.Close()
	w.start("n3", 2, withLevels(3, 2))
	n1.awaitUp("n3", 2)
}

func TestAProcessThatStartsWithARequiredLevelRefusesOlderOnes(t *testing.T) {
	w := newTown(t, "n1", "n2")
	n1, old := w.start("n1", 1, withLevels(3, 3)), w.start("n2", 1, withLevels(2, 2))
	old.awaitRefusal("n2", ReasonVersion)
	if n1.links("n2")+old.links("n1") != 0 {
		t.Error("a link came up")
	}
}

func TestOnlyThePreviousReleaseIsAdmittedBeforeAFinalization(t *testing.T) {
	w := newTown(t, "n1", "n2", "n3")
	n1 := w.start("n1", 1, withLevels(7, 2))
	w.start("n2", 1, withLevels(6, 2))
	old := w.start("n3", 1, withLevels(5, 2))
	n1.awaitUp("n2", 1)
	old.awaitRefusal("n3", ReasonVersion)
	old.change(func() {
		if text := old.refused[len(old.refused)-1].Error(); !strings.Contains(text, "upgrade through each release in turn") {
			t.Errorf("the refusal names no remedy: %s", text)
		}
	})
	if n1.links("n3")+old.links("n1") != 0 {
		t.Error("a link to the older release came up")
	}
}
