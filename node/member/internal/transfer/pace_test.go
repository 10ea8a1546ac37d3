package transfer

import (
	"math"
	"testing"
)

func TestPace(t *testing.T) {
	var p pace
	p.tick(1, 100)
	p.read(10 * snapshotTickBytes)
	if !p.allows(1) {
		t.Fatal("slowed down without a load")
	}
	p.tick(2, 100+busyTickBytes)
	p.read(snapshotTickBytes / 2)
	if !p.allows(2) {
		t.Fatal("it may read more")
	}
	p.read(snapshotTickBytes)
	if p.allows(2) {
		t.Fatal("not slowed down by a load")
	}
	p.tick(3, 100+busyTickBytes)
	if !p.allows(3) {
		t.Fatal("a new tick allows nothing")
	}
	p.read(snapshotTickBytes)
	if p.allows(1+busyTicks) || !p.allows(2+busyTicks) {
		t.Fatal("the load ends too early or too late")
	}
	p.tick(4, 5) // another term counts anew
	if p.applied != 5 {
		t.Fatal("not counted anew")
	}
}

// A copy gets the same share beside any load: it is never starved, and what a load
// costs it does not depend on how large the load is.
func TestPaceIsAFloorAndACeiling(t *testing.T) {
	const ticks, piece, most = 1000, 512 << 10, 12
	for _, c := range []struct {
		load, want int64 // bytes applied, and read, in a tick
	}{
		{0, most * piece},
		{busyTickBytes - 1, most * piece},
		{busyTickBytes, snapshotTickBytes},
		{1 << 20, snapshotTickBytes},
		{64 << 20, snapshotTickBytes},
	} {
		var p pace
		var read int64
		for now := int64(1); now <= ticks; now++ {
			p.tick(uint64(now), now*c.load)
			for n := 0; n < most && p.allows(uint64(now)); n++ {
				p.read(piece)
				read += piece
			}
		}
		if read != ticks*c.want {
			t.Errorf("beside %d bytes in a tick %d were read, want %d", c.load, read/ticks, c.want)
		}
	}
}

// What the log got during a copy comes faster than new entries do, or its receiver would never
// have all, and beside a small load as fast as a copy.
func TestLearnersCatchUp(t *testing.T) {
	for load, want := range map[int64]int{0: math.MaxInt, busyTickBytes - 1: math.MaxInt, busyTickBytes: snapshotTickBytes, 4 << 20: 6 << 20} {
		var p pace
		p.tick(1, load)
		if got := p.log(1, load); got != want {
			t.Errorf("beside %d bytes in a tick %d, want %d", load, got, want)
		}
	}
}
